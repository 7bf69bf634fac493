package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.ha.IscsiHeadGroupMembership;
import io.mirrorctl.ha.RealMember;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class TargetChangeLockTest {
  private static final int CHANGES = 3;

  /** The number of changes made so far. */
  private final AtomicInteger changed = new AtomicInteger();

  /** A node that records the changes that it has applied. */
  private final class Follower implements AutoCloseable {
    private final RealMember member;
    private final TargetChangeLock changeLock;
    private volatile int appliedChanges;

    Follower(EmbeddedZooKeeper server, int number) throws IOException {
      member = new RealMember(server, "/turns", number);
      Lockspace heads =
          IscsiHeadGroupMembership.join(member.node(), member.membership(), Map.of()).lockspace();
      changeLock = new TargetChangeLock(heads, () -> appliedChanges = changed.get(), Env.system());
      changeLock.register();
    }

    @Override
    public void close() {
      changeLock.stopFollowing();
      member.close();
    }
  }

  /** A lock whose grant arrives just after its owner has stopped waiting. */
  private static final class LateLock implements Lock {
    private final CompletableFuture<LockOutcome> conversion = new CompletableFuture<>();

    @Override
    public String resource() {
      return "late";
    }

    @Override
    public Optional<LockMode> granted() {
      return Optional.of(conversion.isDone() ? LockMode.EX : LockMode.NL);
    }

    @Override
    public CompletableFuture<LockOutcome> convert(LockRequest request) {
      return conversion;
    }

    @Override
    public void convert(LockRequest request, Consumer<LockOutcome> done) {
      throw new UnsupportedOperationException();
    }

    @Override
    public void cancel() {
      conversion.complete(
          new LockOutcome.Granted(new Grant(LockMode.EX, ValueBlock.ZERO, 1, 1, Map.of())));
    }

    @Override
    public CompletableFuture<ValueBlock> read() {
      throw new UnsupportedOperationException();
    }

    @Override
    public CompletableFuture<LockOutcome> unlock() {
      throw new UnsupportedOperationException();
    }

    @Override
    public CompletableFuture<LockOutcome> unlock(Bytes value) {
      throw new UnsupportedOperationException();
    }
  }

  @Test
  void aGrantThatArrivesDuringCancellationIsNotLost() throws IOException {
    var lock = new LateLock();
    Thread.currentThread().interrupt(); // The wait is abandoned immediately.
    try {
      // The call succeeds, so the caller releases the lock.
      TargetChangeLock.convertAndWait(lock, LockMode.EX, LockMode.NL, "waiting");
    } finally {
      assertThat(Thread.interrupted()).isTrue();
    }
    assertThat(lock.granted()).contains(LockMode.EX);
  }

  @Test
  void aChangeCompletesOnceAllThreeHeadsKnowOfIt(@TempDir Path directory) throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var a = new Follower(server, 1);
        var b = new Follower(server, 2);
        var c = new Follower(server, 3)) {
      for (int i = 0; i < CHANGES; i++) {
        int now =
            a.changeLock.runExclusively(() -> {
              int next = changed.incrementAndGet();
              a.changeLock.awaitAllHeads();
              return next;
            });
        assertThat(b.appliedChanges).isEqualTo(now);
        assertThat(c.appliedChanges).isEqualTo(now);
      }
    }
  }
}

package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.node.IscsiHosts.Host;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.IscsiHeadsStatus;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests two heads that cannot reach each other, with an arbiter that chooses which of them keeps
 * running.
 */
@Tag("slow")
class HeadsWithArbiterTest {
  @TempDir private Path directory;

  /** An initiator that increments a counter in its own block until its head stops responding. */
  private static final class Counter {
    private final int block;
    private final CompletableFuture<IOException> end;
    private volatile int acknowledged;

    Counter(Host host, int block) throws IOException {
      this.block = block;
      PlainInitiator initiator = PlainInitiator.loginWithRetries(host.awaitPortal());
      end =
          CompletableFuture.supplyAsync(() -> {
            try (initiator) {
              while (true) {
                int next = acknowledged % 100 + 1;
                initiator.write(block, next);
                acknowledged = next;
              }
            } catch (IOException e) {
              return e;
            }
          });
    }

    /** The last write may have taken effect even though it was not acknowledged. */
    void check(PlainInitiator other) throws IOException {
      assertThat(other.read(block)).isIn(acknowledged, acknowledged % 100 + 1);
    }
  }

  private static Optional<String> master(Host observer) throws IOException {
    IscsiHeadsStatus status = observer.node.execute(new NodeRequest.Heads());
    return status.luns().getFirst().master();
  }

  private static void reportUnreachable(Host by, String other) {
    try {
      var _ = by.node.execute(new NodeRequest.Unreachable(other));
    } catch (IOException e) {
      // This head has already lost.
    }
  }

  @Test
  void theHeadThatTheArbiterChoosesKeepsServingWithAllAcknowledgedWrites() throws Exception {
    Files.createFile(directory.resolve("may-b"));
    String arbiterCommand = "test -e '%s'$MIRRORCTL_BY".formatted(directory.resolve("may-"));
    try (var hosts = new IscsiHosts(directory, true).withArbiter(arbiterCommand)) {
      Host a = hosts.startWithTarget(Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE));
      Host b = hosts.start("b");
      var byA = new Counter(a, 3);
      var byB = new Counter(b, 4);
      await().atMost(TestTimeout.AFTER).until(() -> master(b).equals(Optional.of("a")));
      await().atMost(TestTimeout.AFTER).until(() -> byA.acknowledged > 0 && byB.acknowledged > 0);

      var reported = CompletableFuture.runAsync(() -> reportUnreachable(a, "b"));
      reportUnreachable(b, "a");
      reported.join();

      await().atMost(TestTimeout.AFTER).until(() -> byA.end.isDone() || byB.end.isDone());
      await().atMost(TestTimeout.AFTER).until(() -> master(b).equals(Optional.of("b")));
      assertThat(byB.end).as("the other head keeps running").isNotDone();
      await("this head admits no commands")
          .atMost(TestTimeout.AFTER)
          .until(() -> a.node.iscsiAddresses().isEmpty());
      assertThat(byA.end).isDone();
      int seen = byB.acknowledged;
      await().atMost(TestTimeout.AFTER).until(() -> byB.acknowledged != seen);
      try (PlainInitiator late = PlainInitiator.loginWithRetries(b.awaitPortal())) {
        byA.check(late);
        var _ = byB.end.join(); // This initiator has the same name, so it must end first.
        byB.check(late);
        late.write(3, 101);
        Files.createFile(directory.resolve("may-a"));
        try (PlainInitiator again = PlainInitiator.loginWithRetries(a.awaitPortal())) {
          assertThat(again.read(3)).isEqualTo(101);
        }
      }
    }
  }
}

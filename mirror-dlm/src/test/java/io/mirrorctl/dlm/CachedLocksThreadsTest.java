package io.mirrorctl.dlm;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockOutcome.Granted;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.nio.file.Path;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests cached locks with real threads, nodes and servers. The locks are acquired outside the event
 * loop.
 */
class CachedLocksThreadsTest {
  private static final int HAND_OVERS = 20;

  /** How often one node acquires the lock before the other node requests it. */
  private static final int REACQUISITIONS = 300;

  @TempDir private Path directory;

  private final AtomicReference<Lock> holder = new AtomicReference<>();
  private final AtomicLong highest = new AtomicLong(-1);
  private final Semaphore acquisitions = new Semaphore(0);

  private void use(Lock lock) {
    LockOutcome outcome = lock.convert(LockMode.EX).join();
    assertThat(outcome).isInstanceOf(Granted.class);
    assertThat(holder.compareAndSet(null, lock)).as("no other thread holds the lock").isTrue();
    long number = ((Granted) outcome).grant().version();
    assertThat(highest.getAndSet(number)).isLessThan(number);
    acquisitions.release();
    holder.set(null);
    assertThat(lock.convert(LockMode.NL).join()).isInstanceOf(Granted.class);
  }

  @Tag("slow")
  @Test
  void aNodeThatConstantlyTakesALockNeverHoldsItTogetherWithAnotherNode() throws Exception {
    try (var servers = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        ExecutorService threads = Executors.newSingleThreadExecutor()) {
      var options = ZooKeeperOptions.of(servers.connectString(), "/kept");
      try (LockManager a = LockManager.join(options, 1);
          LockManager b = LockManager.join(options, 2)) {
        Lock ours = a.lockspace("space").lock("r");
        Lock theirs = b.lockspace("space").lock("r");
        Future<?> other =
            threads.submit(() -> {
              for (int i = 0; i < HAND_OVERS; i++) {
                acquisitions.drainPermits();
                acquisitions.acquireUninterruptibly(REACQUISITIONS);
                use(theirs);
              }
            });
        while (!other.isDone()) {
          use(ours);
        }
        other.get();
      }
    }
  }
}

package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Timeouts;
import java.time.Duration;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(TestTimeout.SECONDS)
class ShutdownAnnouncerTest {
  private static final Duration REBUILD_WAIT = Duration.ofMinutes(1);

  private final AtomicLong nanos = new AtomicLong();
  private final ShutdownAnnouncer announcer =
      new ShutdownAnnouncer(
          new Ticker() {
            @Override
            public long read() {
              return nanos.get();
            }
          });
  private final FutureTask<Void> shutdown =
      new FutureTask<>(() -> {
        announcer.announce(REBUILD_WAIT);
        return null;
      });

  /** Announces the shutdown to one node, which repeats its vote for the given time. */
  private void vote(Vote vote, Duration time) throws InterruptedException {
    announcer.close(); // Polls return without delay from now on.
    assertThat(announcer.poll("node", vote)).isFalse();
    Thread thread = Thread.ofPlatform().daemon().start(shutdown);
    Awaitility.await().until(() -> thread.getState() == Thread.State.TIMED_WAITING);
    for (int second = 0; second < time.toSeconds(); second++) {
      nanos.addAndGet(TimeUnit.SECONDS.toNanos(1));
      assertThat(announcer.poll("node", vote)).isTrue();
    }
  }

  @Test
  void aRebuildDelaysTheShutdownUntilTheNodeAgrees() throws Exception {
    vote(Vote.REBUILDING, REBUILD_WAIT.minusSeconds(1));
    assertThat(Await.completesWithin(shutdown, Duration.ofMillis(300))).isFalse();

    assertThat(announcer.poll("node", Vote.PROCEED)).isTrue();
    shutdown.get();
  }

  @Test
  void theWaitForARebuildIsLimited() throws Exception {
    vote(Vote.REBUILDING, REBUILD_WAIT);
    shutdown.get();
  }

  @Test
  void aNodeThatCannotReleaseTheDiskCausesOnlyAShortDelay() throws Exception {
    vote(Vote.IN_USE, Timeouts.DISK_RELEASE);
    shutdown.get();
  }

  @Test
  void theVoteOfADeadNodeExpires() throws Exception {
    vote(Vote.REBUILDING, Duration.ZERO);
    nanos.addAndGet(TimeUnit.SECONDS.toNanos(5));
    shutdown.get();
  }

  @Test
  void theVoteOfAStoppedNodeIsDiscarded() throws Exception {
    vote(Vote.REBUILDING, Duration.ZERO);
    announcer.onDisconnected("node");
    shutdown.get();
  }
}

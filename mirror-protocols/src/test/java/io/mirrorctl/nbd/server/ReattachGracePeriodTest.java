package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

class ReattachGracePeriodTest {
  private static final ExclusiveClientAttachLock.Client H1 =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");

  private final ReattachGracePeriod gracePeriod = new ReattachGracePeriod();
  private final List<Runnable> later = new ArrayList<>();
  private long now = Long.MAX_VALUE - 5; // A ticker may overflow.

  private final Env env =
      new Env(
          new Ticker() {
            @Override
            public long read() {
              return now;
            }
          },
          Env.system().wallClock(),
          Env.system().random(),
          Env.system().io(),
          new ScheduledThreadPoolExecutor(0) {
            @Override
            public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
              later.add(task);
              return null;
            }
          });

  private void advanceSeconds(int seconds) {
    for (int i = 0; i < seconds; i++) {
      jumpSeconds(1);
    }
  }

  /** Advances the clock in one jump, as a paused process would observe it. */
  private void jumpSeconds(long seconds) {
    now += TimeUnit.SECONDS.toNanos(seconds);
    List<Runnable> due = List.copyOf(later);
    later.clear();
    due.forEach(Runnable::run);
  }

  @Test
  void aHostHasAMinuteToReconnectAfterItsAbsenceIsDetected() {
    ExclusiveClientAttachLock.Claim claim = ExclusiveClientAttachLock.Claim.NONE.next(H1);

    assertThat(gracePeriod.refusalReason(claim, env))
        .hasValueSatisfying(why -> assertThat(why).contains("h1").endsWith("in 60 s"));
    advanceSeconds(41);
    assertThat(gracePeriod.refusalReason(claim, env))
        .hasValueSatisfying(why -> assertThat(why).endsWith("in 20 s"));
    advanceSeconds(18);
    assertThat(gracePeriod.refusalReason(claim, env)).isPresent();
    advanceSeconds(1);
    assertThat(gracePeriod.refusalReason(claim, env)).isEmpty();
    assertThat(later).isEmpty();
  }

  @Test
  void aHostThatReconnectedMeanwhileGetsAnotherMinute() {
    ExclusiveClientAttachLock.Claim claim = ExclusiveClientAttachLock.Claim.NONE.next(H1);
    assertThat(gracePeriod.refusalReason(claim, env)).isPresent();
    ExclusiveClientAttachLock.Claim next = claim.next(H1);

    advanceSeconds(60);
    assertThat(gracePeriod.refusalReason(next, env)).isPresent();
    advanceSeconds(59);
    assertThat(gracePeriod.refusalReason(next, env)).isPresent();
    advanceSeconds(1);
    assertThat(gracePeriod.refusalReason(next, env)).isEmpty();
  }

  /**
   * Otherwise another host that asks first after the pause would get the array, although the
   * attached host had no chance to reconnect.
   */
  @Test
  void theGracePeriodPausesWhileTheNodeIsPaused() {
    ExclusiveClientAttachLock.Claim claim = ExclusiveClientAttachLock.Claim.NONE.next(H1);
    assertThat(gracePeriod.refusalReason(claim, env)).isPresent();

    jumpSeconds(600);
    assertThat(gracePeriod.refusalReason(claim, env))
        .hasValueSatisfying(why -> assertThat(why).endsWith("in 60 s"));
    advanceSeconds(58);
    assertThat(gracePeriod.refusalReason(claim, env)).isEmpty();
  }
}

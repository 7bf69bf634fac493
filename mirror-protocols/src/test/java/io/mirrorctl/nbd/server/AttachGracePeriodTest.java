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

class AttachGracePeriodTest {
  private static final ExclusiveClientAttachLock.Client H1 =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");

  private final AttachGracePeriod place = new AttachGracePeriod();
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

  private void pass(int seconds) {
    for (int i = 0; i < seconds; i++) {
      passAtOnce(1);
    }
  }

  /** Advances the clock in one jump, as a paused process would observe it. */
  private void passAtOnce(long seconds) {
    now += TimeUnit.SECONDS.toNanos(seconds);
    List<Runnable> due = List.copyOf(later);
    later.clear();
    due.forEach(Runnable::run);
  }

  @Test
  void aHostHasAMinuteToComeBackFromWhenItWasFirstMissed() {
    ExclusiveClientAttachLock.Claim claim = ExclusiveClientAttachLock.Claim.NONE.next(H1);

    assertThat(place.refusalReason(claim, env))
        .hasValueSatisfying(why -> assertThat(why).contains("h1").endsWith("in 60 s"));
    pass(41);
    assertThat(place.refusalReason(claim, env))
        .hasValueSatisfying(why -> assertThat(why).endsWith("in 20 s"));
    pass(18);
    assertThat(place.refusalReason(claim, env)).isPresent();
    pass(1);
    assertThat(place.refusalReason(claim, env)).isEmpty();
    assertThat(later).isEmpty();
  }

  @Test
  void aHostThatReconnectedMeanwhileGetsAnotherMinute() {
    ExclusiveClientAttachLock.Claim claim = ExclusiveClientAttachLock.Claim.NONE.next(H1);
    assertThat(place.refusalReason(claim, env)).isPresent();
    ExclusiveClientAttachLock.Claim next = claim.next(H1);

    pass(60);
    assertThat(place.refusalReason(next, env)).isPresent();
    pass(59);
    assertThat(place.refusalReason(next, env)).isPresent();
    pass(1);
    assertThat(place.refusalReason(next, env)).isEmpty();
  }

  /**
   * Otherwise another host that asks first after the pause would get the array, although the
   * attached host had no chance to reconnect.
   */
  @Test
  void theGracePeriodPausesWhileTheNodeIsPaused() {
    ExclusiveClientAttachLock.Claim claim = ExclusiveClientAttachLock.Claim.NONE.next(H1);
    assertThat(place.refusalReason(claim, env)).isPresent();

    passAtOnce(600);
    assertThat(place.refusalReason(claim, env))
        .hasValueSatisfying(why -> assertThat(why).endsWith("in 60 s"));
    pass(58);
    assertThat(place.refusalReason(claim, env)).isEmpty();
  }
}

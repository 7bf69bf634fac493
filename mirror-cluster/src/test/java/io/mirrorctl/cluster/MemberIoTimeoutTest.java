package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.LongPredicate;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

class MemberIoTimeoutTest {
  private final Queue<Runnable> due = new ArrayDeque<>();
  private final List<Duration> halts = new ArrayList<>();
  private long seconds;

  private final ScheduledThreadPoolExecutor timer =
      new ScheduledThreadPoolExecutor(1) {
        @Override
        public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
          due.add(() -> {
            seconds += unit.toSeconds(delay);
            task.run();
          });
          return super.schedule(() -> {}, 1, TimeUnit.DAYS);
        }
      };

  @AfterEach
  void stopTimer() {
    timer.shutdownNow();
  }

  private MemberIoTimeout start(LongPredicate worksAtSecond) {
    Env system = Env.system();
    return new MemberIoTimeout(
        () -> worksAtSecond.test(seconds),
        halts::add,
        new Env(system.ticker(), system.wallClock(), system.random(), system.io(), timer));
  }

  private void runUntil(long second) {
    while (seconds < second && !due.isEmpty()) {
      due.remove().run();
    }
  }

  @Test
  void hungDisksHaltTheNodeInTheUsualTime() {
    var _ = start(_ -> false);
    runUntil(1000);
    assertThat(halts).containsExactly(MemberIoTimeout.LIMIT);
  }

  @Test
  void busyDisksDoNotHaltTheNode() {
    MemberIoTimeout timeout = start(second -> second % 5 != 0);
    runUntil(120);
    timeout.cancel();
    runUntil(1000);
    assertThat(halts).isEmpty();
  }

  @Test
  void disksThatStopWorkingHaltTheNode() {
    var _ = start(second -> second <= 60);
    runUntil(1000);
    assertThat(halts).containsExactly(Duration.ofSeconds(63));
  }

  @Test
  void theRequestsOfOtherTasksDoNotHideAHungStepForever() {
    var _ = start(_ -> true);
    runUntil(1000);
    assertThat(halts).containsExactly(MemberIoTimeout.BUSY_LIMIT);
  }
}

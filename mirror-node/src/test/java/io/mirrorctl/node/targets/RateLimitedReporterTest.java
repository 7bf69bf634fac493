package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.targets.TargetLoginHandler.RateLimitedReporter;
import java.time.InstantSource;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

class RateLimitedReporterTest {
  private final AtomicLong now = new AtomicLong();
  private final List<String> reported = new ArrayList<>();

  private final Ticker ticker =
      new Ticker() {
        @Override
        public long read() {
          return now.get();
        }
      };

  /** A timer without a thread, whose tasks {@link #advanceOneMinute} runs. */
  private final ScheduledThreadPoolExecutor timer = new ScheduledThreadPoolExecutor(1, _ -> null);

  private final RateLimitedReporter reporter =
      new RateLimitedReporter(
          (who, what) -> reported.add(who + " " + what),
          "logins were refused",
          new Env(ticker, InstantSource.system(), Env.seeded(1), Runnable::run, timer));

  @AfterEach
  void stop() {
    timer.shutdownNow();
  }

  private void advanceOneMinute() {
    now.addAndGet(TimeUnit.SECONDS.toNanos(61));
    List<Runnable> due = List.copyOf(timer.getQueue());
    timer.getQueue().clear();
    due.forEach(Runnable::run);
  }

  @Test
  void aRepeatedIncidentIsReportedOnceAMinute() {
    reporter.report("a", "one");
    reporter.report("a", "two");
    advanceOneMinute();
    reporter.report("a", "three");
    assertThat(reported).containsExactly("a one", "a three");
  }

  @Test
  void suppressedIncidentsAreSummarizedEvenWithoutALaterIncident() {
    for (int rest : new int[] {8, 1}) {
      for (int i = 0; i < 32 + rest; i++) {
        reporter.report("host " + i, "refused");
      }
      assertThat(reported).hasSize(32);
      reported.clear();

      advanceOneMinute();
      advanceOneMinute();

      assertThat(reported)
          .containsExactly(
              rest + " more logins were refused in the last minute, too many to list individually");
      reported.clear();
    }
  }
}

package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.cluster.DiskPathFailureDiagnoser.RetryDiagnosis;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.time.InstantSource;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

class DiskPathFailureDiagnoserTest {
  private final AtomicLong nanos = new AtomicLong();
  private final AtomicInteger probes = new AtomicInteger();

  /** Returns a prober for a disk that every probe initially finds unreachable. */
  private DiskPathFailureDiagnoser newDiagnoser() {
    var time =
        new Ticker() {
          @Override
          public long read() {
            return nanos.get();
          }
        };
    Env system = Env.system();
    var env = new Env(time, InstantSource.system(), new Random(1), system.io(), system.timer());
    var array =
        (ArrayControl)
            Proxy.newProxyInstance(
                ArrayControl.class.getClassLoader(),
                new Class<?>[] {ArrayControl.class},
                (_, method, _) ->
                    switch (method.getName()) {
                      case "receiving" -> Set.of(0);
                      case "canDoWithout" -> true;
                      case "probe" -> {
                        if (probes.getAndIncrement() % 2 == 0) {
                          throw new IOException("away");
                        }
                        yield null;
                      }
                      default -> throw new AssertionError(method);
                    });
    var handler = new ArrayMessageHandler(null, null, env, _ -> {});
    handler.open(array);
    return new DiskPathFailureDiagnoser(
        null, null, handler, new DiskPathFailureCheck(PathPolicy.LEAVE, env), env);
  }

  /**
   * Returns the result of a probe that starts after the given pause, rather than the cached result
   * of the previous probe.
   */
  private RetryDiagnosis diagnoseAfter(Duration pause, DiskPathFailureDiagnoser diagnoser) {
    nanos.addAndGet(pause.toNanos());
    int before = probes.get();
    return await()
        .atMost(TestTimeout.AFTER)
        .until(() -> diagnoser.diagnose().get(), _ -> probes.get() > before);
  }

  /** The retried request may itself be the cause. */
  @Tag("slow")
  @Test
  void aRequestIsNotRetriedForeverDuringRepeatedBriefOutages() {
    DiskPathFailureDiagnoser diagnoser = newDiagnoser();
    Duration round = Duration.ofSeconds(40);
    assertThat(diagnoseAfter(Duration.ZERO, diagnoser)).isEqualTo(RetryDiagnosis.RETRY_NOW);
    assertThat(diagnoseAfter(round, diagnoser)).isEqualTo(RetryDiagnosis.RETRY_NOW);
    assertThat(diagnoseAfter(round, diagnoser)).isEqualTo(RetryDiagnosis.NO_RETRY);
    assertThat(diagnoseAfter(round, diagnoser)).isEqualTo(RetryDiagnosis.RETRY_NOW);
  }

  @Test
  void aSeparateLaterOutageDoesNotFailARequest() {
    DiskPathFailureDiagnoser diagnoser = newDiagnoser();
    assertThat(diagnoseAfter(Duration.ZERO, diagnoser)).isEqualTo(RetryDiagnosis.RETRY_NOW);
    assertThat(diagnoseAfter(Duration.ofSeconds(70), diagnoser))
        .isEqualTo(RetryDiagnosis.RETRY_NOW);
  }
}

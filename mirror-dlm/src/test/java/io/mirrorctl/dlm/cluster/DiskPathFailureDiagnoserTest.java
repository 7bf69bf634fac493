package io.mirrorctl.dlm.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.DiskPathFailureDiagnoser.Outlook;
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
  private DiskPathFailureDiagnoser looks() {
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
    var inbox = new ArrayMessageHandler(null, null, env, _ -> {});
    inbox.open(array);
    return new DiskPathFailureDiagnoser(
        null, null, inbox, new DiskPathFailureCheck(PathPolicy.LEAVE, env), env);
  }

  /**
   * Returns the result of a probe that starts after the given pause, rather than the cached result
   * of the previous probe.
   */
  private Outlook after(Duration pause, DiskPathFailureDiagnoser looks) {
    nanos.addAndGet(pause.toNanos());
    int before = probes.get();
    return await()
        .atMost(TestTimeout.AFTER)
        .until(() -> looks.diagnose().get(), _ -> probes.get() > before);
  }

  /** The retried request may itself be the cause. */
  @Tag("slow")
  @Test
  void whatFailsWithDisksThatAreAwayForAMomentIsNotRepeatedForEver() {
    DiskPathFailureDiagnoser looks = looks();
    Duration round = Duration.ofSeconds(40);
    assertThat(after(Duration.ZERO, looks)).isEqualTo(Outlook.AGAIN);
    assertThat(after(round, looks)).isEqualTo(Outlook.AGAIN);
    assertThat(after(round, looks)).isEqualTo(Outlook.NOBODY);
    assertThat(after(round, looks)).isEqualTo(Outlook.AGAIN);
  }

  @Test
  void disksThatAreAwayForAMomentOnceMoreAreNoReasonToFailARequest() {
    DiskPathFailureDiagnoser looks = looks();
    assertThat(after(Duration.ZERO, looks)).isEqualTo(Outlook.AGAIN);
    assertThat(after(Duration.ofSeconds(70), looks)).isEqualTo(Outlook.AGAIN);
  }
}

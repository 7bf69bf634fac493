package io.mirrorctl.attach.failover;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverSettings.Health;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class HealthCheckTest {
  private static final Health HEALTH = new Health("ping", Duration.ofSeconds(60));

  private final ModelHost device = new ModelHost();

  private CompletableFuture<Optional<String>> lastRun = new CompletableFuture<>();
  private long now;
  private final HealthCheck check =
      new HealthCheck(
          _ -> lastRun = new CompletableFuture<>(),
          device,
          new Ticker() {
            @Override
            public long read() {
              return now;
            }
          });

  @Test
  void aCommandThatHangsIsAFailureAfterItsTimeout() throws IOException {
    assertThat(pollFor(60)).isEmpty();
    assertThat(pollFor(1).orElseThrow()).endsWith("60 s (it does not return)");
  }

  @Test
  void theTimeInWhichTheDeviceIsBusyDoesNotCount() throws IOException {
    assertThat(pollFor(30)).isEmpty();
    device.hasRequests = true;
    assertThat(pollFor(3600)).isEmpty();
    device.hasRequests = false;
    assertThat(pollFor(30)).isEmpty();
    assertThat(pollFor(1)).isPresent();
  }

  @Test
  void aSlowAnswerIsEnough() throws IOException {
    assertThat(pollFor(58)).isEmpty();
    lastRun.complete(Optional.empty());
    assertThat(pollFor(60)).isEmpty();
  }

  @Test
  void aPauseOfTheHostIsNoFailure() throws IOException {
    assertThat(pollFor(1)).isEmpty();
    now += Duration.ofHours(1).toNanos();
    assertThat(pollFor(1)).isEmpty();
  }

  @Test
  void theCommandHasNoPrivilegesAndItsOutputIsLimited() throws IOException {
    HostPrerequisites.requireRoot();
    assertThat(start("echo \"$(id -u) '%n'\" >&2; false").join()).contains("65534 '%n'");
    assertThat(start("seq 1000000; false").join().orElseThrow()).hasSizeBetween(290, 300);
    assertThat(start("exit 3").join()).contains("exit status 3");
    assertThat(start("seq 1000000").join()).isEmpty();
  }

  @Test
  void aResetKillsTheCommand() throws IOException {
    HostPrerequisites.requireRoot();
    var real = new HealthCheck(new HealthCommand(Env.system()), device, Ticker.systemTicker());
    var _ = real.poll(new Health("sleep 86399", Duration.ofHours(24)));
    ProcessHandle sleep =
        await()
            .atMost(Await.DEFAULT_TIMEOUT)
            .until(
                () ->
                    ProcessHandle.current()
                        .descendants()
                        .filter(one -> one.info().commandLine().orElse("").endsWith("/sleep 86399"))
                        .findFirst(),
                Optional::isPresent)
            .orElseThrow();

    real.reset();
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> sleep.info().command().isEmpty());
  }

  private static CompletableFuture<Optional<String>> start(String command) throws IOException {
    return new HealthCommand(Env.system()).start(new Health(command, Await.DEFAULT_TIMEOUT));
  }

  private Optional<String> pollFor(int seconds) throws IOException {
    Optional<GuardedServices.Fault> fault = Optional.empty();
    for (int i = 0; i < seconds && fault.isEmpty(); i++) {
      now += Duration.ofSeconds(1).toNanos();
      fault = check.poll(HEALTH);
    }
    return fault.map(GuardedServices.Fault::reason);
  }
}

package io.mirrorctl.attach.failover;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverSettings.Health;
import io.mirrorctl.node.host.HostPrograms;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

class HealthCheckTest {
  private static final Health HEALTH = new Health("ping", Duration.ofSeconds(60));

  private final ModelHost device = new ModelHost();

  /** The command succeeds once for each permit, and hangs without one. */
  private final Semaphore answers = new Semaphore(0);

  private long now;
  private final HealthCheck check =
      new HealthCheck(
          _ -> {
            answers.acquireUninterruptibly();
            return "";
          },
          device,
          new Ticker() {
            @Override
            public long read() {
              return now;
            }
          },
          Env.system());

  @AfterEach
  void endCommands() {
    answers.release(10);
  }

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
    answers.release();
    // Only a new run can take the place of the one that has answered.
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> answers.availablePermits() == 0);
    device.hasRequests = true;
    await()
        .atMost(Await.DEFAULT_TIMEOUT)
        .pollInSameThread()
        .until(() -> pollFor(20).isEmpty() && answers.hasQueuedThreads());
    device.hasRequests = false;
    assertThat(pollFor(58)).isEmpty();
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
    assertThat(run("echo \"$(id -u) '%n'\"")).isEqualTo("65534 '%n'");
    assertThat(run("head -c 1000000 /dev/zero | tr '\\0' x")).hasSize(300);
    assertThatIOException()
        .isThrownBy(() -> run("echo down >&2; exit 3"))
        .withMessageEndingWith("down");
  }

  private static String run(String command) throws IOException {
    return HostPrograms.LOCAL.run(HealthCheck.command(new Health(command, Await.DEFAULT_TIMEOUT)));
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

package io.mirrorctl.node.daemon.process;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import java.io.BufferedReader;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * The other end of the socket is a small Python program, because Java does not support Unix
 * datagram sockets.
 */
@Timeout(TestTimeout.SECONDS)
class SystemdNotifierTest {
  private static final Path PYTHON = Path.of("/usr/bin/python3");
  private static final String MANAGER =
      """
      import socket, sys
      name = sys.argv[1]
      s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
      s.bind('\\0' + name[1:] if name.startswith('@') else name)
      print('listening', flush=True)
      while True:
          print(s.recv(4096).decode().replace('\\n', '|'), flush=True)
      """;

  @TempDir Path directory;
  private Process manager;
  private BufferedReader notifications;

  @AfterEach
  void stop() {
    if (manager != null) {
      manager.destroyForcibly();
    }
  }

  private SystemdNotifier listen(String name) throws IOException {
    HostPrerequisites.require(Files.isExecutable(PYTHON), PYTHON.toString());
    manager = new ProcessBuilder(PYTHON.toString(), "-c", MANAGER, name).start();
    notifications = manager.inputReader(UTF_8);
    assertThat(notifications.readLine()).isEqualTo("listening");
    return new SystemdNotifier(Optional.of(name), Optional.of(Duration.ofMillis(30)));
  }

  @Test
  void theManagerIsNotifiedThatTheProcessIsReadyAndThatItStops() throws IOException {
    SystemdNotifier notifier = listen(directory.resolve("notify").toString());

    notifier.notifyReady("ready name=n1\nREADY=0");
    notifier.notifyStopping();

    assertThat(notifications.readLine())
        .startsWith("READY=1|STATUS=ready name=n1")
        .doesNotContain("|READY");
    assertThat(notifications.readLine()).isEqualTo("STOPPING=1|EXTEND_TIMEOUT_USEC=150000000");
  }

  @Test
  void theManagerReceivesPeriodicWatchdogNotifications() throws IOException {
    ExecutorService threads = Executors.newCachedThreadPool();
    ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor();
    Env system = Env.system();
    try {
      listen(directory.resolve("notify").toString())
          .startWatchdog(
              new Env(system.ticker(), system.wallClock(), system.random(), threads, timer));

      assertThat(notifications.readLine()).isEqualTo("WATCHDOG=1");
      assertThat(notifications.readLine()).isEqualTo("WATCHDOG=1");
    } finally {
      timer.shutdownNow();
      threads.shutdownNow();
    }
  }

  @Test
  void theStopTimeoutIsExtendedOnlyWhileTheStopAdvances() throws IOException {
    SystemdNotifier notifier = listen(directory.resolve("notify").toString());
    Env system = Env.system();
    var checks = new AtomicInteger();
    try (ScheduledExecutorService thread = Executors.newSingleThreadScheduledExecutor()) {
      var _ =
          notifier.extendStopTimeout(
              Duration.ofMillis(5),
              () -> {
                if (checks.incrementAndGet() == 5) {
                  notifier.notifyReady("fifth check");
                }
                return checks.get() <= 2;
              },
              new Env(system.ticker(), system.wallClock(), system.random(), thread, thread));

      assertThat(notifications.lines().limit(3))
          .containsExactly(
              "EXTEND_TIMEOUT_USEC=150000000",
              "EXTEND_TIMEOUT_USEC=150000000",
              "READY=1|STATUS=fifth check");
    }
  }

  @Test
  void theEnvironmentSelectsTheProcessForTheWatchdog() {
    assertThat(SystemdNotifier.watchdogTimeout(Map.of("WATCHDOG_USEC", "60000000"), 7))
        .contains(Duration.ofMinutes(1));
    assertThat(
            SystemdNotifier.watchdogTimeout(
                Map.of("WATCHDOG_USEC", "60000000", "WATCHDOG_PID", "7"), 7))
        .contains(Duration.ofMinutes(1));
    assertThat(
            SystemdNotifier.watchdogTimeout(
                Map.of("WATCHDOG_USEC", "60000000", "WATCHDOG_PID", "8"), 7))
        .isEmpty();
    assertThat(SystemdNotifier.watchdogTimeout(Map.of("WATCHDOG_USEC", "soon"), 7)).isEmpty();
    assertThat(SystemdNotifier.watchdogTimeout(Map.of(), 7)).isEmpty();
  }

  @Test
  void aSocketMayHaveAnAbstractName() throws IOException {
    listen("@mirrorctl-test-" + ProcessHandle.current().pid()).notifyStopping();

    assertThat(notifications.readLine()).isEqualTo("STOPPING=1|EXTEND_TIMEOUT_USEC=150000000");
  }

  @Test
  void anUnreachableManagerIsIgnored() {
    assertThatCode(
            () -> {
              silent(Optional.empty()).notifyReady("x");
              silent(Optional.of(directory.resolve("nobody").toString())).notifyReady("x");
              silent(Optional.of("vsock:2:1")).notifyReady("x");
              silent(Optional.of("/" + "x".repeat(200))).notifyStopping();
            })
        .doesNotThrowAnyException();
  }

  private static SystemdNotifier silent(Optional<String> socket) {
    return new SystemdNotifier(socket, Optional.empty());
  }
}

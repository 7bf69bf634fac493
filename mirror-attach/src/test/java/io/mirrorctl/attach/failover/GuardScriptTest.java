package io.mirrorctl.attach.failover;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.attach.failover.FailoverDirectory.File;
import io.mirrorctl.core.env.Await;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Runs the guard script with programs that only record their arguments. */
class GuardScriptTest {
  @TempDir Path directory;
  private final List<Process> processes = new ArrayList<>();
  private FailoverDirectory files;

  @BeforeEach
  void install() throws IOException {
    files = new FailoverDirectory(directory);
    files.installGuard();
    files.write(File.ADDRESS, "2001:db8::50/64 eth0");
    files.write(File.UNITS, "a\\x2db.service\n-x.socket");
    Files.createFile(directory.resolve("calls"));
    for (String program : List.of("ip", "systemctl", "systemd-notify")) {
      Files.writeString(
          directory.resolve(program),
          "#!/bin/sh\nprintf '%s\\n' \"${0##*/} $*\" >>calls\ntest ! -e jobs || cat jobs\n");
      Files.setPosixFilePermissions(
          directory.resolve(program), PosixFilePermissions.fromString("rwx------"));
    }
  }

  @AfterEach
  void stop() {
    processes.forEach(Process::destroyForcibly);
  }

  @Test
  void withoutAValidLeaseNothingIsConfigured() throws Exception {
    assertThat(guard("run").waitFor()).isEqualTo(1);
    setDeadline(Duration.ofSeconds(-1));
    assertThat(guard("run").waitFor()).isEqualTo(1);

    assertThat(calls()).isEmpty();
  }

  @Test
  void theAddressLivesNoLongerThanTheLease() throws Exception {
    setDeadline(Duration.ofSeconds(1000));
    Process guard = guard("run");
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> calls().size() == 2);
    assertThat(calls().getFirst())
        .matches(
            "ip address replace 2001:db8::50/64 dev eth0 valid_lft (1000|9\\d\\d) preferred_lft 0 noprefixroute nodad");
    assertThat(calls().getLast()).startsWith("systemd-notify --ready");

    setDeadline(Duration.ofSeconds(500));
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> calls().size() == 4);
    assertThat(calls().get(2)).containsPattern("valid_lft (500|4\\d\\d) ");

    setDeadline(Duration.ofMillis(300));
    assertThat(guard.waitFor()).isEqualTo(1);
  }

  @Test
  void anIpv4AddressCannotBecomeThePrimaryOneOfItsSubnet() throws Exception {
    files.write(File.ADDRESS, "192.0.2.50/24 eth0");
    setDeadline(Duration.ofSeconds(1000));
    var _ = guard("run");
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> calls().size() == 2);
    assertThat(guard("fence").waitFor()).isZero();

    assertThat(calls().getFirst()).startsWith("ip address replace 192.0.2.50/32 dev eth0 ");
    assertThat(calls()).contains("ip address delete 192.0.2.50/32 dev eth0");
  }

  @Test
  void aMissingInterfaceIsToleratedOnlyAfterTheAddressWasConfigured() throws Exception {
    setDeadline(Duration.ofSeconds(1000));
    Process guard = guard("run");
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> calls().size() == 2);
    Files.writeString(directory.resolve("ip"), "#!/bin/sh\nexit 1\n");

    setDeadline(Duration.ofSeconds(2000));
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> calls().size() == 3 || !guard.isAlive());

    assertThat(guard.isAlive()).isTrue();
    assertThat(guard("run").waitFor()).isEqualTo(1);
  }

  /** A guard that blocked SIGTERM would delay a move until systemd kills it. */
  @Test
  void aPauseThatEndsBeforeItBeginsBlocksNoSignals() throws Exception {
    // A very short pause has the same effect as a process that is descheduled for a whole pause.
    Files.writeString(
        directory.resolve("functions"), "printf() { pause=0.000001; echo pause >>calls; }\n");
    setDeadline(Duration.ofSeconds(1000));
    Process guard = guard("run");
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> calls().size() > 100);

    // Bash briefly blocks some standard signals whenever it forks, but never a real-time signal.
    assertThat(Files.readAllLines(Path.of("/proc/" + guard.pid() + "/status")))
        .anyMatch(line -> line.startsWith("SigBlk:\t00000000"));
    guard.destroy();
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> !guard.isAlive());
  }

  @Test
  void aChangedAddressReplacesTheOldOne() throws Exception {
    setDeadline(Duration.ofSeconds(1000));
    var _ = guard("run");
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> calls().size() == 2);

    files.write(File.ADDRESS, "192.0.2.51/24 eth1");
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> calls().size() == 5);
    assertThat(calls().get(2)).isEqualTo("ip address delete 2001:db8::50/64 dev eth0");
    assertThat(calls().get(3)).startsWith("ip address replace 192.0.2.51/32 dev eth1 ");

    files.delete(File.ADDRESS);
    await().atMost(Await.DEFAULT_TIMEOUT).until(() -> calls().size() == 7);
    assertThat(calls().get(5)).isEqualTo("ip address delete 192.0.2.51/32 dev eth1");
  }

  @Test
  void fencingRemovesTheAddressAndKillsTheUnits() throws Exception {
    assertThat(guard("fence").waitFor()).isZero();

    assertThat(calls())
        .containsExactly(
            "ip address delete 2001:db8::50/64 dev eth0",
            "systemctl kill --signal=KILL -- a\\x2db.service -x.socket");
  }

  @Test
  void onlyAStopJobOfTheUnitItselfIsNoted() throws Exception {
    Files.writeString(
        directory.resolve("jobs"), "7 stop.service start running\n8 db.service stop running\n");

    guard("note-stop", "stop.service").waitFor();
    guard("note-stop", "db.service").waitFor();

    assertThat(files.lastStoppedRun("stop.service")).isEmpty();
    assertThat(files.lastStoppedRun("db.service")).contains("run1");
  }

  private void setDeadline(Duration fromNow) throws IOException {
    var clock = new BootClock();
    long deadline = BootClock.toUptimeMillis(clock, clock.read() + fromNow.toNanos());
    files.write(File.DEADLINE, Long.toString(deadline));
  }

  private Process guard(String... arguments) throws IOException {
    var builder = new ProcessBuilder("bash", directory.resolve("guard").toString());
    builder.command().addAll(List.of(arguments));
    builder.environment().put("PATH", directory + ":/usr/bin:/bin");
    builder.environment().put("INVOCATION_ID", "run1");
    builder.environment().put("BASH_ENV", directory.resolve("functions").toString());
    processes.add(builder.start());
    return processes.getLast();
  }

  private List<String> calls() throws IOException {
    return Files.readAllLines(directory.resolve("calls"));
  }
}

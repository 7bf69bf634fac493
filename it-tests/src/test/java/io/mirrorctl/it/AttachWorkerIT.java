package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.attach.worker.AttachWorkerMain;
import io.mirrorctl.core.Manual;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Kills and replaces the worker process of an attached device. */
@Tag("slow")
class AttachWorkerIT {
  @TempDir static Path directory;
  private static ServedArray array;
  private static Path mountPoint;
  private Background supervisor;

  @BeforeAll
  static void startNode() throws IOException {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "mkfs.ext4", "e2fsck");
    mountPoint = Files.createDirectory(directory.resolve("mnt"));
    array =
        ServedArray.start(
            directory,
            TestArrayCreator.create(directory, 64 << 20, 2, BitmapKind.INTERNAL, 1 << 20));
  }

  @AfterAll
  static void stopNode() {
    if (array != null) {
      array.close();
    }
  }

  @BeforeEach
  void attach() throws IOException {
    install("first");
    attach(Jvm.mirrorctl());
  }

  private void attach(List<String> program) throws IOException {
    supervisor =
        Background.start(
            // The node is listed twice, so that the worker has another one to try.
            command(
                program,
                "attach",
                "v",
                "--foreground",
                "--via",
                "fuse",
                "--nbd",
                array.uri(),
                "--nbd",
                array.uri()),
            Files.createTempFile(directory, "attach", ".log"));
    supervisor.await("the device", () -> supervisor.log().contains("ready name="));
  }

  @AfterEach
  void detach() {
    if (Files.exists(file("state"))) {
      Tool.of(mirrorctl("detach", "v", "--force")).runUnchecked();
    }
    supervisor.close();
  }

  private static List<String> mirrorctl(String... arguments) {
    return command(Jvm.mirrorctl(), arguments);
  }

  private static List<String> command(List<String> program, String... arguments) {
    var command =
        new ArrayList<>(
            List.of(
                "env",
                "MIRRORCTL_RUNTIME_DIRECTORY=" + directory.resolve("run"),
                "MIRRORCTL_LAUNCHER=" + directory.resolve("launcher")));
    command.addAll(program);
    command.addAll(List.of(arguments));
    return command;
  }

  /** Installs a version that is recognizable by an additional entry in its class path. */
  private static void install(Object entry) throws IOException {
    var command = new ArrayList<>(Jvm.mirrorctl());
    int classPath = command.indexOf("-cp") + 1;
    command.set(classPath, command.get(classPath) + ":" + entry);
    command.addAll(1, AttachWorkerMain.JAVA_OPTIONS);
    installScript(
        "exec "
            + command.stream().map(ShellQuoter::quote).collect(Collectors.joining(" "))
            + " \"$@\"");
  }

  private static void installScript(String script) throws IOException {
    Path launcher = Files.writeString(directory.resolve("launcher"), "#!/bin/sh\n" + script + "\n");
    Files.setPosixFilePermissions(launcher, PosixFilePermissions.fromString("rwx------"));
  }

  private static Path file(String name) {
    return directory.resolve("run/attach/v").resolve(name);
  }

  private ProcessHandle worker() {
    return ProcessHandle.of(supervisor.pid())
        .orElseThrow()
        .children()
        .filter(child -> commandLine(child).contains(AttachWorkerMain.COMMAND))
        .findFirst()
        .orElseThrow();
  }

  /**
   * Returns the whole command line, of which {@link ProcessHandle#info} has only the first page.
   */
  private static String commandLine(ProcessHandle process) {
    return Tool.of("cat", "/proc/%d/cmdline".formatted(process.pid())).runUnchecked().out();
  }

  /**
   * Runs the reload command from the manual, with a stub systemctl that only executes the unit's
   * ExecReload line.
   */
  private void reload() {
    String systemctl =
        "systemctl() { [ $1 = reload ] && sed -n s/^ExecReload=//p ../packaging/systemd/${2%vol}.service | sh; }\n";
    Tool.of("sh", "-c", systemctl + Manual.block("mounting.md", "systemctl reload"))
        .environment("MAINPID", supervisor.pid())
        .run();
  }

  private void awaitState(String text) {
    supervisor.await(text, () -> Files.readString(file("state")).contains(text));
  }

  private static Tool write(String options) {
    return Tool.of(
        "dd",
        "if=/dev/urandom",
        "of=" + file("device"),
        "bs=4096",
        "count=1",
        "oflag=direct",
        "conv=" + options);
  }

  @Test
  void ext4SurvivesKillsAndUpgrades() throws Exception {
    killAndUpgrade(3);
  }

  @Tag("nightly")
  @Test
  void ext4SurvivesOneHundredKills() throws Exception {
    killAndUpgrade(100);
  }

  /**
   * Kills and upgrades the worker repeatedly. The node is killed together with every tenth worker.
   */
  private void killAndUpgrade(int kills) throws Exception {
    Tool.of("mkfs.ext4", "-qF", file("device")).run();
    Tool.of("mount", file("device"), mountPoint).run();
    try (var writer = new VerifyingWriter(mountPoint)) {
      for (int i = 0; i < kills; i++) {
        writer.awaitProgress();
        ProcessHandle victim = worker();
        victim.destroyForcibly();
        if (i % 10 == 1) {
          array.node().kill();
          array.node().restart();
        }
        supervisor.await("the worker's exit", () -> !victim.isAlive());
      }
      writer.awaitProgress();
      ProcessHandle old = worker();

      installScript("exit 7");
      reload();
      awaitState("exited with status 7");
      install(mountPoint.resolve("lib"));
      reload();
      awaitState("is stored on the array");
      assertThat(Tool.of(mirrorctl("attach", "--list")).run().out())
          .contains("ok, but the reload failed");
      assertThat(worker()).isEqualTo(old);

      install("second");
      reload();
      supervisor.await("the old worker's exit", () -> !old.isAlive());
      writer.awaitProgress();
      assertThat(worker().info().commandLine().orElseThrow()).contains(":second");
      awaitState("state=SERVING");
    }
    Mounts.unmount(mountPoint, file("device"));
    Tool.of("e2fsck", "-fn", file("device")).run();
    assertThat(supervisor.terminate()).isZero();
  }

  @Test
  void aReleasedSupervisorGetsTheCurrentWorker() throws Exception {
    List<String> released = ReleasedProgram.of(ReleasedProgram.LATEST).command();
    assertThat(supervisor.terminate()).isZero();
    supervisor.close();

    attach(released);
    Tool.of("mkfs.ext4", "-qF", file("device")).run();
    Tool.of("mount", file("device"), mountPoint).run();
    try (var writer = new VerifyingWriter(mountPoint)) {
      writer.awaitProgress();
      ProcessHandle old = worker();
      install("second");
      Tool.of("sh", "-c", "kill -s HUP " + supervisor.pid()).run();
      supervisor.await("the old worker's exit", () -> !old.isAlive());
      writer.awaitProgress();
      ProcessHandle victim = worker();
      assertThat(victim.info().commandLine().orElseThrow()).contains(":second");
      victim.destroyForcibly();
      supervisor.await("the worker's exit", () -> !victim.isAlive());
      writer.awaitProgress();
    }
    Mounts.unmount(mountPoint, file("device"));
    Tool.of("e2fsck", "-fn", file("device")).run();
    assertThat(supervisor.terminate()).isZero();
  }

  @Test
  void aHungWorkerIsReplacedAndLosesNoWrite() throws Exception {
    write("notrunc").run();
    ProcessHandle hung = worker();
    Tool.of("sh", "-c", "kill -s STOP " + hung.pid()).run();

    write("notrunc,fsync").run();

    assertThat(hung.isAlive()).isFalse();
    awaitState("state=SERVING");
    assertThat(supervisor.terminate()).isZero();
  }

  @Test
  void aWorkerLeavesAHungNodeBeforeItsRequestTimesOut() throws Exception {
    CompletableFuture<?> written;
    array.node().pause();
    try {
      written = Await.start(Env.system().io(), () -> write("notrunc,fsync").run());
      supervisor.await("the failover", () -> supervisor.log().contains("lost the connection"));
    } finally {
      array.node().resume();
    }

    assertThat(supervisor.log()).contains("the node does not respond");
    assertThat(written).succeedsWithin(TestTimeout.AFTER);
    assertThat(supervisor.terminate()).isZero();
  }

  @Test
  void aForcedDetachFailsRequestsThatWaitForAnOrphanedWorker() throws Exception {
    ProcessHandle orphan = worker();
    try (var device = FileChannel.open(file("device"), StandardOpenOption.WRITE)) {
      try {
        Tool.of("sh", "-c", "kill -s STOP " + orphan.pid()).run();
        supervisor.kill();
        var flush =
            Await.start(
                Env.system().io(),
                () -> {
                  device.force(true);
                  return true;
                });

        Tool.of(mirrorctl("detach", "v", "--force")).run();

        assertThat(flush)
            .failsWithin(TestTimeout.AFTER)
            .withThrowableThat()
            .withMessageContaining("Input/output error");
        assertThat(orphan.isAlive()).isTrue();
      } finally {
        orphan.destroyForcibly();
      }
    }
  }

  @Test
  void nothingIsReplayedAfterAnotherClientHasAttachedTheArray() throws Exception {
    write("notrunc").run();
    supervisor.pause();
    worker().destroyForcibly();
    // A client with this host's boot ID is admitted without the usual delay of a minute.
    UUID boot =
        UUID.fromString(Files.readString(Path.of("/proc/sys/kernel/random/boot_id")).strip());
    NbdUri uri = NbdUri.parse(array.uri());
    NbdDevice other =
        NbdDevice.attach(
            uri,
            NbdClientConfig.DEFAULT,
            new ExclusiveClientAttachLock.Client(boot, "h2"),
            false,
            StallTolerantClock.env());
    other.write(0, ByteBuffer.allocate(4096));
    other.detach();
    supervisor.resume();

    assertThat(write("fsync").runUnchecked().err()).contains("Input/output error");
    awaitState("h2 has had it attached since");
    try (var reader = NbdDevice.connect(uri, NbdClientConfig.DEFAULT, StallTolerantClock.env())) {
      ByteBuffer content = ByteBuffer.allocate(4096);
      reader.read(0, content);
      assertThat(content.array()).containsOnly(0);
    }
  }

  @Test
  void aFlushWaitsWhileNoWorkerCanReadTheLogAndFailsAfterAForcedDetach() throws Exception {
    write("notrunc").run();
    String log =
        Tool.of(
                "find",
                "/proc/%d/fd".formatted(supervisor.pid()),
                "-lname",
                "*mirrorctl-requests*",
                "-print",
                "-quit")
            .runUnchecked()
            .out()
            .strip();
    Files.writeString(Path.of(log), "mctllog9", StandardOpenOption.WRITE);
    try (var device = FileChannel.open(file("device"), StandardOpenOption.WRITE)) {
      worker().destroyForcibly();
      awaitState("unknown layout");
      var flush =
          Await.start(
              Env.system().io(),
              () -> {
                device.force(true);
                return true;
              });
      String list = Tool.of(mirrorctl("attach", "--list")).run().out();
      boolean waited = !flush.isDone();

      Tool.of(mirrorctl("detach", "v", "--force")).run();

      assertThat(list).contains("waits: the worker process failed to start");
      assertThat(waited).isTrue();
      assertThatThrownBy(() -> Await.join(flush)).hasMessageContaining("Input/output error");
    }
  }
}

package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.UUID;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Stops the processes of one host in the wrong order while a closed file is in the page cache. */
@Tag("slow")
class HostShutdownIT {
  @TempDir Path directory;
  private final byte[] content = new byte[4 << 20];
  private Path mountPoint;
  private List<Path> disks;

  @BeforeAll
  static void checkTheHost() {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "mkfs.ext4");
  }

  @BeforeEach
  void prepare() throws IOException {
    new Random(1).nextBytes(content);
    mountPoint = Files.createDirectory(directory.resolve("mnt"));
    disks = TestArrayCreator.create(directory, 32 << 20, 2, BitmapKind.INTERNAL, 1 << 20);
  }

  @AfterEach
  void forceDetach() {
    Tool.of(mirrorctl("detach", "v", "--force")).runUnchecked();
  }

  @Test
  void serversOutliveAnAttachmentThatGetsTheSameSignal() throws IOException {
    try (var a = DiskServerProcess.startWith(mirrorctl(), disks.get(0));
        var b = DiskServerProcess.startWith(mirrorctl(), disks.get(1));
        var array = ServedArray.startWith(mirrorctl(), directory, List.of(a.url(), b.url()));
        var attachment = attachAndWrite(array)) {
      Tool.of("kill", attachment.pid()).run();
      assertThat(Stream.of(a, b).parallel().map(DiskServerProcess::terminate))
          .containsExactly(0, 0);
      assertThat(attachment.terminate()).isZero();
    }
    assertFileSurvived();
  }

  @Test
  void aNodeThatStopsFirstSavesTheCachedData() throws IOException {
    try (var array = ServedArray.startWith(mirrorctl(), directory, disks);
        var attachment = attachAndWrite(array)) {
      assertThat(array.node().terminate()).isZero();
      assertThat(Mounts.isMountPoint(mountPoint)).as("a restart keeps the mount").isTrue();
      attachment.kill();
      forceDetach();
    }
    assertFileSurvived();
  }

  @Test
  void duringAHostShutdownTheNodeWaitsForTheUnmount() throws IOException {
    Path queries = Files.createFile(directory.resolve("queries"));
    Path systemctl = Files.createDirectory(directory.resolve("bin")).resolve("systemctl");
    Files.writeString(
        systemctl, "#!/bin/sh\necho >>'%s'\necho stopping\nexit 1\n".formatted(queries));
    Files.setPosixFilePermissions(systemctl, PosixFilePermissions.fromString("rwx------"));
    try (var array = ServedArray.startWith(mirrorctl(), directory, disks);
        var attachment = attachAndWrite(array)) {
      Tool.of("kill", array.node().pid()).run();
      attachment.await("repeated writeback", () -> Files.size(queries) >= 2);
      new Random(2).nextBytes(content);
      Files.write(mountPoint.resolve("file"), content);

      assertThat(attachment.terminate()).isZero();
      assertThat(array.node().terminate()).isZero();
    }
    assertFileSurvived();
  }

  @Test
  void aNodeThatSearchesForMembersCanExitWhileAnAttachmentIsStalled() throws IOException {
    Path config =
        Files.writeString(
            directory.resolve("n2.yaml"),
            """
            name: n2
            socket: %1$s/n2.sock
            nbd: ["unix:%1$s/n2.nbd"]
            disks: ["/dev/loop*"]
            arrays: [{name: missing, uuid: %2$s}]
            """
                .formatted(directory, UUID.randomUUID()));
    try (var array = ServedArray.startWith(mirrorctl(), directory, disks);
        var _ = attach(array)) {
      array.node().kill();
      // This node has another runtime directory, so it does not wait for a writeback.
      try (var node =
          NodeProcess.startIn(
              directory.resolve("n2"), directory.resolve("n2.log"), "--config", config)) {
        assertThat(node.terminate()).isZero();
      } finally {
        forceDetach();
      }
    }
  }

  @Test
  void aDeviceThatAnotherProgramDisconnectedIsForgotten() throws IOException {
    try (var array = ServedArray.startWith(mirrorctl(), directory, disks);
        var attachment = attach(array)) {
      Tool.of("losetup", "--detach", device().toRealPath()).run();

      Awaitility.await("the exit").atMost(TestTimeout.AFTER).until(() -> !attachment.isAlive());
      assertThat(Tool.of(mirrorctl("attach", "--list", "--json")).run().out())
          .contains("its process has exited", "\"device\" : null");
      assertThat(device()).doesNotExist();
      Tool.of(mirrorctl("detach", "v")).run();
    }
  }

  /** Returns a command line with the environment that another service would pass on. */
  private List<String> mirrorctl(String... arguments) {
    List<String> command =
        new ArrayList<>(
            List.of(
                "env",
                "PATH=%s/bin:%s".formatted(directory, System.getenv("PATH")),
                "RUNTIME_DIRECTORY=" + directory.resolve("another-service"),
                "MIRRORCTL_RUNTIME_DIRECTORY=" + directory.resolve("run")));
    command.addAll(Jvm.mirrorctl());
    command.addAll(List.of(arguments));
    return command;
  }

  private Path device() {
    return directory.resolve("run/attach/v/device");
  }

  private Background attach(ServedArray array) throws IOException {
    Background attachment =
        Background.start(
            mirrorctl(
                "attach",
                "v",
                "--foreground",
                "--wait",
                "--via=fuse",
                "--nbd=unix:" + array.nbdSocket()),
            Files.createTempFile(directory, "attach", ".log"));
    attachment.await("the device", () -> attachment.log().contains("ready name="));
    return attachment;
  }

  private Background attachAndWrite(ServedArray array) throws IOException {
    Background attachment = attach(array);
    Tool.of("mkfs.ext4", "-q", device()).run();
    Tool.of("mount", device(), mountPoint).run();
    Files.write(mountPoint.resolve("file"), content);
    return attachment;
  }

  private void assertFileSurvived() throws IOException {
    try (var array = ServedArray.startWith(mirrorctl(), directory, disks);
        var attachment = attach(array)) {
      Tool.of("mount", device(), mountPoint).run();
      assertThat(mountPoint.resolve("file")).hasBinaryContent(content);
      assertThat(attachment.terminate()).isZero();
    }
  }
}

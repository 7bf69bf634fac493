package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.tiers.RepetitionsAfter;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests failures on a host that has an array attached, and the recovery from them. */
@Tag("slow")
class AttachFaultsIT {
  /** A partition table entry for a Linux partition that starts at sector 2048. */
  private static final byte[] ONE_PARTITION = {
    0, 0, 0, 0, (byte) 0x83, 0, 0, 0, 0, 8, 0, 0, 0, 0x20, 0, 0
  };

  @TempDir static Path directory;
  private static ServedArray array;
  private static Path mountPoint;

  @BeforeAll
  static void start() throws IOException {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "mkfs.ext4", "fsfreeze");
    mountPoint = Files.createDirectory(directory.resolve("mnt"));
    array =
        ServedArray.start(
            directory,
            TestArrayCreator.create(directory, 32 << 20, 2, BitmapKind.INTERNAL, 1 << 20));
    attach().run();
    Tool.of("mkfs.ext4", "-q", device()).run();
    mirrorctl("detach", "v").run();
  }

  @AfterAll
  static void stop() {
    if (array != null) {
      array.close();
    }
  }

  @BeforeEach
  void attachAndMount() {
    attach("--at", mountPoint).run();
  }

  @AfterEach
  void detach() {
    mirrorctl("detach", "v", "--force").runUnchecked();
  }

  private static Tool mirrorctl(Object... arguments) {
    List<Object> command = new ArrayList<>(Jvm.mirrorctl());
    command.addAll(List.of(arguments));
    return Tool.of(command).environment("MIRRORCTL_RUNTIME_DIRECTORY", directory.resolve("run"));
  }

  private static Tool attach(Object... more) {
    List<Object> arguments =
        new ArrayList<>(
            List.of(
                "attach", "v", "--via", "fuse", "--nbd", array.node().ready().nbd().getFirst()));
    arguments.addAll(List.of(more));
    return mirrorctl(arguments.toArray());
  }

  private static Path device() {
    return directory.resolve("run/attach/v/device");
  }

  /** Returns the ID of the process that serves the device. */
  private static String servingPid() throws IOException {
    String state = Files.readString(directory.resolve("run/attach/v/state"));
    return state.replaceAll("(?s).*process=([0-9]+).*", "$1");
  }

  private static Path writeSynced(String name) throws IOException {
    return Files.writeString(
        mountPoint.resolve(name), "content", StandardOpenOption.CREATE, StandardOpenOption.SYNC);
  }

  /** Starts a {@code sleep} process that holds a file open. */
  private static Background reader(Path file) {
    var command = List.of("sh", "-c", "exec sleep 1000 <\"$0\"", file.toString());
    Background reader = Background.start(command, directory.resolve("reader.log"));
    Path name = Path.of("/proc/%d/comm".formatted(reader.pid()));
    reader.await("open file", () -> Files.readString(name).equals("sleep\n"));
    return reader;
  }

  @Test
  void anOpenFileKeepsTheArrayAttachedUnlessTheDetachIsForced() throws IOException {
    Path file = writeSynced("file");
    try (var _ = reader(file)) {
      Tool.Output refused = mirrorctl("detach", "v").runUnchecked();
      assertThat(refused.status()).isEqualTo(1);
      assertThat(refused.err()).contains("has files open in " + mountPoint);
      assertThat(file).hasContent("content");

      mirrorctl("detach", "v", "--force").run();
      assertThat(Mounts.isMountPoint(mountPoint)).isFalse();
      attach("--at", mountPoint).run();
      assertThat(file).hasContent("content");
    }
  }

  @Test
  void aProgramThatHasTheDeviceOpenKeepsItAttached() throws IOException {
    try (var _ = reader(device())) {
      Tool.Output refused = mirrorctl("detach", "v").runUnchecked();
      assertThat(refused.status()).isEqualTo(1);
      assertThat(refused.err()).contains("(sleep) has /dev/loop").contains("open; stop it first");
      assertThat(Mounts.isMountPoint(mountPoint)).isTrue();
    }
    mirrorctl("detach", "v").run();
  }

  /**
   * Containers have such mounts. Removing the disk beneath a mounted file system destroys the data
   * that the file system writes.
   */
  @Test
  void aMountInAnotherNamespaceKeepsTheArrayAttached() throws IOException {
    Tool.of("umount", mountPoint).run();
    Path marker = directory.resolve("there");
    var elsewhere =
        new ArrayList<>(
            Mounts.shellInNewNamespace("mount \"$0\" \"$1\" && touch \"$2\" && exec sleep 1000"));
    elsewhere.addAll(List.of(device().toString(), mountPoint.toString(), marker.toString()));
    try (var mount = Background.start(elsewhere, directory.resolve("mount.log"))) {
      mount.await("the mount", () -> Files.exists(marker));

      Tool.Output refused = mirrorctl("detach", "v").runUnchecked();

      assertThat(refused.status()).isEqualTo(1);
      assertThat(refused.err())
          .contains("process %d (sleep) has /dev/loop".formatted(mount.pid()))
          .contains(" mounted in a mount namespace of its own");
    }
    mirrorctl("detach", "v").run();
  }

  /**
   * By the time an attachment whose process was killed is cleaned up, its device may belong to
   * another array.
   */
  @Test
  void anAttachmentNoLongerHasADeviceWhileItWritesItsLastData() throws IOException {
    Tool.of("umount", mountPoint).run();
    String device = device().toRealPath().toString();
    // The first writes after a flush can be durable at once, but the later ones are not.
    Tool.of("dd", "if=" + device, "of=" + device, "bs=4096", "count=8", "oflag=direct").run();
    array.node().kill();
    Tool.of("kill", servingPid()).run();

    try (var poller = Background.start(List.of("sleep", "1000"), directory.resolve("look.log"))) {
      poller.await(
          "the end of the device",
          () -> mirrorctl("attach", "--list", "--json").run().out().contains("\"device\" : null"));
      array.node().restart();
      poller.await(
          "the end of the attachment",
          () -> mirrorctl("attach", "--list").run().out().contains("nothing is attached"));
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"kill -KILL $1", "umount --force $2"})
  void anArrayCanBeAttachedAgainAfterLosingItsProcessOrFile(String end) throws IOException {
    Path file = writeSynced("synced");
    Path sysfsDevice = Path.of("/sys/block").resolve(device().toRealPath().getFileName());
    Path disk = directory.resolve("run/attach/v/disk");
    Tool.of("sh", "-c", end, "sh", servingPid(), disk).runUnchecked();

    try (var poller = Background.start(List.of("sleep", "1000"), directory.resolve("look.log"))) {
      poller.await(
          "the end of the attachment",
          () -> mirrorctl("attach", "--list").run().out().contains("its process has exited"));
    }
    mirrorctl("detach", "v").run();
    assertThat(
            Tool.of("cat", sysfsDevice.resolve("loop/backing_file")).runUnchecked().out().strip())
        .isNotEqualTo("/"); // That would be a leaked loop device.
    attach("--at", mountPoint).run();

    assertThat(file).hasContent("content");
  }

  private static void freeze() {
    Tool.of("fsfreeze", "--freeze", mountPoint).run();
  }

  /** Thaws the file system at the mount point, and returns whether it was frozen. */
  private static boolean thaw() {
    return Tool.of("fsfreeze", "--unfreeze", mountPoint).runUnchecked().status() == 0;
  }

  private static void awaitExit(String pid) {
    ProcessHandle.of(Long.parseLong(pid))
        .ifPresent(process -> assertThat(process.onExit()).succeedsWithin(TestTimeout.AFTER));
  }

  private static void killAttachment() throws IOException {
    String pid = servingPid();
    Tool.of("kill", "-KILL", pid).run();
    awaitExit(pid);
  }

  /** At shutdown, systemd unmounts the file system and then sends SIGTERM. */
  @RepetitionsAfter(1)
  @ParameterizedTest
  @ValueSource(strings = {"detach", "force", "shutdown"})
  void aFrozenFileSystemDoesNotOutliveItsAttachment(String end) throws IOException {
    Path file = writeSynced("frozen");
    Path instance = Path.of("/sys/fs/ext4").resolve(device().toRealPath().getFileName());
    String identity = inode(instance);
    assertThat(identity).isNotEmpty();
    String pid = servingPid();
    freeze();

    switch (end) {
      case "detach" -> mirrorctl("detach", "v").run();
      case "force" -> mirrorctl("detach", "v", "--force").run();
      default -> {
        Tool.of("umount", mountPoint).run();
        Tool.of("kill", pid).run();
        awaitExit(pid);
      }
    }

    assertThat(inode(instance)).isNotEqualTo(identity);
    assertThat(directory.resolve("run/attach/v/state")).doesNotExist();
    attach("--at", mountPoint).run();
    assertThat(file).hasContent("content");
  }

  /** Returns the inode number of a sysfs entry, which changes when another test reuses a device. */
  private static String inode(Path entry) {
    return Tool.of("stat", "-c", "%i", entry).runUnchecked().out().strip();
  }

  @Test
  void aRefusedDetachLeavesTheFreezeOfARunningBackupInPlace() throws IOException {
    try (var _ = reader(writeSynced("file"))) {
      freeze();
      int status = mirrorctl("detach", "v").runUnchecked().status();

      assertThat(thaw()).isTrue();
      assertThat(status).isEqualTo(1);
    }
  }

  @Test
  void aFileSystemThatIsMountedOverTheArrayIsNeverUnmounted() throws IOException {
    Tool.of("mount", "-t", "tmpfs", "other", mountPoint).run();
    try {
      Path foreign = Files.createFile(mountPoint.resolve("foreign"));

      assertThat(mirrorctl("detach", "v").runUnchecked().status()).isEqualTo(1);
      assertThat(foreign).exists();
      mirrorctl("detach", "v", "--force").run();
      assertThat(foreign).exists();
    } finally {
      Tool.of("sh", "-c", "umount \"$0\"; umount \"$0\"", mountPoint).runUnchecked();
    }
  }

  /**
   * Another container has a loop device whose backing file has the same path. The attachment was
   * killed, and its record either names that device or was never written.
   */
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void cleanupReleasesOnlyItsOwnLoopDevice(boolean recorded) throws IOException {
    Tool.of("umount", mountPoint).run();
    Path own = Path.of("/sys/block").resolve(device().toRealPath().getFileName()).resolve("loop");
    String ownBinding = inode(own);
    Path state = directory.resolve("run/attach/v/state");
    Path marker = directory.resolve("other-loop-" + recorded);
    var container =
        new ArrayList<>(
            Mounts.shellInNewNamespace(
                "mount -t tmpfs other \"$0\" && truncate -s 1M \"$0/disk\""
                    + " && loop=$(losetup -f --show \"$0/disk\") && exec 3<$loop && losetup -d $loop"
                    + " && echo $loop >\"$1.new\" && mv \"$1.new\" \"$1\" && exec sleep 1000"));
    container.addAll(List.of(state.getParent().toString(), marker.toString()));
    Path calls = directory.resolve("losetup-calls-" + recorded);
    String path =
        pathWith(
            "losetup", "echo \"$*\" >>%s; PATH=${PATH#*:} exec losetup \"$@\"".formatted(calls));
    try (var other = Background.start(container, directory.resolve("container.log"))) {
      other.await("the loop device", () -> Files.exists(marker));
      String foreign = Files.readString(marker).strip();
      killAttachment();
      if (recorded) {
        Files.writeString(
            state, Files.readString(state).replaceAll("device=.*", "device=" + foreign));
      } else {
        Files.delete(state);
      }

      attach().environment("PATH", path).run();

      assertThat(Files.readAllLines(calls)).isNotEmpty().doesNotContain("--detach " + foreign);
      assertThat(inode(own)).isNotEqualTo(ownBinding);
    }
  }

  /** Returns a search path in which the named program is replaced by a script. */
  private static String pathWith(String program, String script) throws IOException {
    Path programs = Files.createDirectories(directory.resolve("instead-of-" + program));
    Path file = Files.writeString(programs.resolve(program), "#!/bin/sh\n" + script + "\n");
    Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rwxr-xr-x"));
    return programs + ":" + System.getenv("PATH");
  }

  @Test
  void anAttachThatIsStoppedWhileMountingLeavesNothingBehind() throws IOException {
    mirrorctl("detach", "v").run();
    String path = pathWith("mount", "kill $PPID; sleep 2; exec /bin/mount \"$@\"");

    Tool.Output stopped =
        attach("--at", mountPoint, "--foreground").environment("PATH", path).runUnchecked();

    assertThat(stopped.status()).as(stopped.toString()).isZero();
    assertThat(Mounts.isMountPoint(mountPoint)).isFalse();
    assertThat(Mounts.isMountPoint(directory.resolve("run/attach/v/disk"))).isFalse();
    assertThat(mirrorctl("attach", "--list").run().out()).contains("nothing is attached");
  }

  @Test
  @Tag("nightly")
  void anAttachThatFailsHalfwayLeavesNothingBehind() throws IOException {
    mirrorctl("detach", "v").run();
    String path = pathWith("losetup", "echo no loop device; exit 1");

    Tool.Output failed = attach().environment("PATH", path).runUnchecked();

    assertThat(failed.status()).isEqualTo(1);
    assertThat(failed.err()).contains("no loop device");
    assertThat(Mounts.isMountPoint(directory.resolve("run/attach/v/disk"))).isFalse();
    attach("--at", mountPoint).run();
  }

  @Test
  @Tag("nightly")
  void oneOfTwoConcurrentAttachesIsRejected() {
    mirrorctl("detach", "v").run();

    var one = CompletableFuture.supplyAsync(() -> attach().runUnchecked());
    var other = CompletableFuture.supplyAsync(() -> attach().runUnchecked());

    assertThat(List.of(one.join().status(), other.join().status())).containsExactlyInAnyOrder(0, 1);
    assertThat(one.join().err() + other.join().err()).contains("has already attached the array");
  }

  /** A user who follows the advice must not lose existing data. */
  @Test
  @Tag("nightly")
  void creatingAFileSystemOverPartitionsIsNeverAdvised() throws IOException {
    mirrorctl("detach", "v").run();
    attach().run();
    byte[] content = new byte[64 << 10];
    byte[] partitioned = new byte[content.length];
    System.arraycopy(ONE_PARTITION, 0, partitioned, 446, ONE_PARTITION.length);
    partitioned[510] = 0x55;
    partitioned[511] = (byte) 0xaa;
    try (var disk = new RandomAccessFile(device().toFile(), "rwd")) {
      disk.readFully(content);
      disk.seek(0);
      disk.write(partitioned);
    }
    mirrorctl("detach", "v").run();

    Tool.Output refused = attach("--at", mountPoint).runUnchecked();

    assertThat(refused.status()).isEqualTo(1);
    assertThat(refused.err()).contains("it has partitions").doesNotContain("mkfs");
    attach().run();
    try (var disk = new RandomAccessFile(device().toFile(), "rwd")) {
      disk.write(content);
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"--nbd", "--socket"})
  @Tag("nightly")
  void aWaitingCommandReportsWhatItWaitsFor(String option) throws IOException {
    mirrorctl("detach", "v").run();
    var command = new ArrayList<>(Jvm.mirrorctl());
    command.addAll(
        List.of(
            "attach",
            "w",
            "--via",
            "fuse",
            option,
            (option.equals("--nbd") ? "unix:" : "") + directory.resolve("none"),
            "--wait"));
    Path log = directory.resolve("waits.log");
    try (var waiting = Background.start(command, log)) {
      waiting.await("a word", () -> Files.readString(log).contains("note: w: waits for a node: "));
    }
  }

  /** On most hosts the runtime directory is held in memory, and other programs also write to it. */
  @Test
  @Tag("nightly")
  void attachFailsAndReportsWhenThereIsNoSpaceForItsFiles() throws IOException {
    mirrorctl("detach", "v").run();
    Path full = Files.createDirectories(directory.resolve("full"));
    Tool.of("mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", full).run();
    try {
      Tool.of("dd", "if=/dev/zero", "of=" + full.resolve("rest")).runUnchecked();

      Tool.Output failed = attach().environment("MIRRORCTL_RUNTIME_DIRECTORY", full).runUnchecked();

      assertThat(failed.status()).isEqualTo(1);
      assertThat(failed.err()).containsAnyOf("is there free space in " + full, "No space left");
    } finally {
      Tool.of("umount", full).run();
    }
  }
}

package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.LoopDevice;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.BufferedReader;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Finds and releases the users of a loop device, which stands for an attached one. */
class DeviceUsersTest {
  @TempDir Path directory;

  private final List<LoopDevice> loops = new ArrayList<>();
  private final List<Process> processes = new ArrayList<>();
  private Path disk;
  private Path data;

  @BeforeEach
  void createDevice() throws IOException {
    data = Files.createDirectory(directory.resolve("data"));
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("mkfs.ext4", "fsfreeze");
    disk = newDisk("image");
  }

  @AfterEach
  void removeDevices() throws IOException {
    processes.forEach(process -> process.destroyForcibly().onExit().join());
    if (MountPoint.exists(data)) {
      var _ = ExternalProgramRunner.runUnchecked("fsfreeze", "--unfreeze", data.toString());
      ExternalProgramRunner.run("umount", data.toString());
    }
    for (LoopDevice loop : loops.reversed()) {
      loop.close();
    }
  }

  private Path newDisk(String name) throws IOException {
    Path image = directory.resolve(name);
    ExternalProgramRunner.run("truncate", "-s", "16M", image.toString());
    return loopOn(image);
  }

  private Path loopOn(Path file) throws IOException {
    loops.add(LoopDevice.over(file, 512));
    return loops.getLast().path();
  }

  private void formatAndMount(Path device) throws IOException {
    ExternalProgramRunner.run("mkfs.ext4", "-q", device.toString());
    ExternalProgramRunner.run("mount", device.toString(), data.toString());
  }

  /**
   * Starts a process that opens a device under a name of its own, like a container. It gets no
   * mount namespace, whose copies of the mounts would keep the devices of concurrent tests busy.
   */
  private ProcessHandle open(Path device, String redirection) throws IOException {
    String numbers = Files.readString(BlockDeviceBackend.sysfsPath(device, "dev")).strip();
    String script =
        "mknod %1$s b %2$s && exec 3%3$s%1$s && rm %1$s && echo open && exec sleep 1000"
            .formatted("/dev/mirrorctl-test-$$", numbers.replace(':', ' '), redirection);
    Process process = new ProcessBuilder("sh", "-c", script).start();
    processes.add(process);
    try (BufferedReader output = process.inputReader()) {
      assertThat(output.readLine()).isEqualTo("open");
    }
    return process.toHandle();
  }

  @Test
  void aDeviceIsRecognizedByItsNumberInsteadOfItsName() throws IOException {
    ProcessHandle user = open(disk, "<");
    ProcessHandle stranger = open(newDisk("other"), "<");

    assertThat(OpenFileProcessFinder.findUsers(List.of(disk)))
        .contains(user)
        .doesNotContain(stranger);
  }

  @Test
  void aLoopDeviceKeepsTheDeviceBusy() throws IOException {
    Path loop = loopOn(disk);

    assertThatThrownBy(() -> new DeviceUnmounter("users", disk, _ -> {}).unmount(Env.system()))
        .isInstanceOf(CommandException.class)
        .hasMessageEndingWith("losetup --detach " + loop);
  }

  @Test
  void aSyncReachesTheFileSystemOnALoopDevice() throws IOException {
    formatAndMount(loopOn(disk));
    Files.writeString(data.resolve("file"), "a cached write");

    DeviceSyncer.sync(disk);

    String image = Files.readString(directory.resolve("image"), StandardCharsets.ISO_8859_1);
    assertThat(image.contains("a cached write")).as("the write is in the image").isTrue();
  }

  /** A device without a name passes for a layer, so the kernel needs no device mapper. */
  private DeviceStack frozenStack() throws IOException {
    formatAndMount(disk);
    ExternalProgramRunner.run("fsfreeze", "--freeze", data.toString());
    return new DeviceStack(List.of(new DeviceStack.Layer(disk, "")));
  }

  @Test
  void theFileSystemOfALayerIsThawed() throws IOException {
    List<String> notes = new ArrayList<>();
    frozenStack().thaw(notes::add);

    assertThat(notes).containsExactly("thawed the frozen file system at " + data);
  }

  @Test
  void aFrozenFileSystemDoesNotOutliveTheRemovalOfItsLayer() throws IOException {
    frozenStack().close(_ -> {});
    boolean isHeld = DeviceUnmounter.exclusiveClaim(disk).isPresent();
    ExternalProgramRunner.run("mount", disk.toString(), data.toString()); // For the cleanup.

    assertThat(isHeld).as("the device is still held").isFalse();
  }

  private AttachmentStateRecord attachment(String binding) {
    return new AttachmentStateRecord(
        "users",
        AttachmentStateRecord.NO_PROCESS,
        Optional.empty(),
        BlockDeviceBackend.FUSE,
        false,
        Optional.of(disk),
        binding,
        "",
        "",
        AttachmentStatus.State.SERVING,
        Instant.EPOCH);
  }

  @Test
  void onlyTheForeignWritersOfTheAttachedDeviceAreKilled() throws IOException {
    ProcessHandle guest = open(disk, "<>");
    var _ = open(disk, "<");
    var _ = open(newDisk("other"), "<>");
    List<String> notes = new ArrayList<>();
    try (var _ = FileChannel.open(disk, StandardOpenOption.WRITE)) {
      assertThat(OpenFileProcessFinder.findForeignWriters(List.of(disk))).containsExactly(guest);

      DeviceRelease.killWriters(attachment("an earlier use of the device"), notes::add);
      assertThat(notes).isEmpty();

      DeviceRelease.killWriters(attachment(BlockDeviceBackend.FUSE.binding(disk)), notes::add);
    }
    assertThat(notes).singleElement().asString().contains("process " + guest.pid());
    assertThat(guest.onExit()).succeedsWithin(TestTimeout.AFTER);
  }
}

package io.mirrorctl.attach;

import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.ExternalProgramRunner;
import io.mirrorctl.node.host.HostPrograms;
import java.io.IOException;
import java.math.BigInteger;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/** Enlarges the mounted ext4 or XFS file system of an array that is attached on this host. */
public final class FileSystemResizer {

  private static final Duration DEVICE_TIMEOUT = Duration.ofMinutes(1);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);
  private static final Duration NOTE_DELAY = Duration.ofSeconds(10);
  private static final int MAX_SECTOR_BYTES = 4096;
  private static final int CAP_SYS_RESOURCE = 24;

  private final AttachmentStateRecord attachment;
  private final Path device;
  private final MountedFileSystem fileSystem;

  private FileSystemResizer(
      AttachmentStateRecord attachment, Path device, MountedFileSystem fileSystem) {
    this.attachment = attachment;
    this.device = device;
    this.fileSystem = fileSystem;
  }

  /**
   * Checks that the file system of an array can be enlarged, without accessing it.
   *
   * @param uuid distinguishes the array from those of other nodes that have its name
   * @return empty if this host has no usable attachment of the array, or if the user is not root
   * @throws CommandException if the array is attached, but has no file system that can be enlarged
   */
  public static Optional<FileSystemResizer> prepare(String array, String uuid) throws IOException {
    Optional<AttachmentStateRecord> found =
        AttachmentStateRecord.find(array)
            .filter(
                one -> one.isAlive() && one.device().isPresent() && !one.isOtherArrayThan(uuid));
    if (found.isEmpty()) {
      return Optional.empty();
    }
    AttachmentStateRecord attachment = found.get();
    if (!attachment.state().isServing()) {
      throw refusal(array, "its device is stalled; " + attachment.status().remedy());
    }
    Path device = attachment.device().orElseThrow();
    List<MountedFileSystem> mounted = MountedFileSystem.on(device);
    if (mounted.isEmpty()) {
      throw refusal(
          array,
          "it is not mounted directly on this host, or another mount hides it; mount it first. If the array holds partitions, LVM or encrypted data, omit --resize-fs and use their own tools");
    }
    var resizer = new FileSystemResizer(attachment, device, mounted.getFirst());
    resizer.checkSupported();
    return Optional.of(resizer);
  }

  private void checkSupported() throws IOException {
    String array = attachment.name();
    if (fileSystem.onPartition()) {
      throw refusal(
          array,
          "it is on a partition; omit --resize-fs, and then enlarge the partition, for example with growpart, and its file system");
    }
    if (!fileSystem.isResizable()) {
      throw refusal(
          array,
          "it is %s, and --resize-fs supports only ext3, ext4 and XFS; omit that option, and then use the file system's own tool"
              .formatted(fileSystem.mount().type()));
    }
    if (fileSystem.isReadOnly()) {
      throw refusal(
          array,
          "it is mounted read-only; unless dmesg shows that errors caused this, run mount -o remount,rw "
              + ShellQuoter.quote(directory()));
    }
    String program = command().getFirst();
    if (!ExternalProgramRunner.exists(program)) {
      throw refusal(
          array,
          "%s is not installed; install the package %s"
              .formatted(program, isXfs() ? "xfsprogs" : "e2fsprogs"));
    }
    if (!isXfs() && lacksCapability(CAP_SYS_RESOURCE)) {
      throw refusal(
          array,
          "this process lacks the capability CAP_SYS_RESOURCE, as is usual in a container; omit --resize-fs, unmount the file system, and run e2fsck -f and resize2fs on "
              + AttachmentStateRecord.link(array));
    }
  }

  private static boolean lacksCapability(int number) throws IOException {
    String key = "CapEff:";
    return Files.readAllLines(Path.of("/proc/self/status")).stream()
        .filter(line -> line.startsWith(key))
        .anyMatch(
            line -> !new BigInteger(line.substring(key.length()).strip(), 16).testBit(number));
  }

  private static CommandException refusal(String array, String reason) {
    return new CommandException(
        ExitCode.FAILED,
        "the file system of %s cannot be enlarged, because %s".formatted(array, reason));
  }

  private boolean isXfs() {
    return fileSystem.mount().type().equals(XfsUuidCheck.TYPE);
  }

  private List<String> command() {
    return isXfs()
        ? List.of("xfs_growfs", "-d", directory())
        : List.of("resize2fs", device.toString());
  }

  /** Returns the directory at which the file system is mounted. */
  public String directory() {
    return fileSystem.mount().path().toString();
  }

  /**
   * Waits until the device has the size of the array, and makes the file system fill it. This can
   * be repeated.
   *
   * @param notes receives the possible reasons for a long wait
   */
  public void resize(long arrayBytes, Consumer<String> notes, Env env)
      throws IOException, InterruptedException {
    awaitDeviceSize(arrayBytes, env);
    // The program is never killed, because that would leave its outcome unknown.
    CompletableFuture<String> program =
        Await.start(env.ioOrHere(), () -> HostPrograms.LOCAL.run(command()));
    if (!Await.completesWithin(program, NOTE_DELAY)) {
      notes.accept(
          "waiting for %s; if the file system is frozen, run fsfreeze --unfreeze %s"
              .formatted(command().getFirst(), ShellQuoter.quote(directory())));
    }
    String _ = Await.join(program);
    var _ = FileSystemProbe.fresh(attachment, env);
  }

  private void awaitDeviceSize(long arrayBytes, Env env) throws IOException, InterruptedException {
    long deadline = env.millis() + DEVICE_TIMEOUT.toMillis();
    while (true) {
      // After a failover, the device and the directory may belong to another file system.
      if (attachment.withoutLostDevice().device().isEmpty()
          || !MountedFileSystem.on(device).contains(fileSystem)) {
        throw new IOException(
            "the mount at %s has changed in the meantime; see mirrorctl status"
                .formatted(directory()));
      }
      long bytes = BlockDeviceBackend.sizeBytes(device);
      if (bytes <= arrayBytes && arrayBytes - bytes < MAX_SECTOR_BYTES) {
        return;
      }
      // A device keeps its size when its array shrinks, and the file system must not outgrow the
      // array.
      if (bytes > arrayBytes || env.millis() > deadline) {
        throw new IOException(
            "its device has %s; detach the array and attach it again"
                .formatted(ByteSize.format(bytes)));
      }
      env.sleep(POLL_INTERVAL);
    }
  }
}

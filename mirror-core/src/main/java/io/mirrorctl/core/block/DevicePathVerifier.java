package io.mirrorctl.core.block;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;

/**
 * Checks that an open file or block device can still be reached by its original path. An open file
 * keeps working after being deleted, renamed or hidden by a mount. Only a separate check of the
 * path shows whether the file could be reopened after a restart.
 *
 * <p>Threading: thread-safe. If the file system blocks, the check blocks too.
 */
final class DevicePathVerifier {
  /** The suffix that the kernel appends to the name of an open file that has been unlinked. */
  private static final String DELETED_SUFFIX = " (deleted)";

  private static final int TMPFS_MAGIC = 0x01021994;
  private static final int RAMFS_MAGIC = 0x858458f6;
  private static final int RAM_DISK_MAJOR = 1;

  private final Path path;
  private final FileStatus statusAtOpen;
  private final int descriptor;
  private final boolean readOnly;

  /**
   * Whether the access(2) system call reported the file as accessible at the time the file was
   * opened. Because access(2) ignores Linux capabilities, the value is false if the process could
   * open the file only with a capability.
   */
  private final boolean wasAccessible;

  DevicePathVerifier(Path path, DeviceFileHandle file, boolean readOnly) {
    this.path = path.toAbsolutePath();
    this.statusAtOpen = file.status();
    this.descriptor = file.descriptor();
    this.readOnly = readOnly;
    this.wasAccessible = isAccessible();
  }

  /**
   * Implements {@link BlockDevice#checkPath}. The result is valid only if the file is still open.
   */
  Optional<String> check() throws IOException {
    Optional<FileStatus> found = FileStatus.find(path);
    if (found.filter(this::matchesOpenFile).isEmpty()) {
      return Optional.of(
          statusAtOpen.isBlockDevice()
              ? describeLostDevice()
              : describeLostFile(found.isPresent()));
    }
    if (wasAccessible && !isAccessible()) {
      return Optional.of(
          "%s can no longer be opened by this process. Restore its owner, mode and attributes."
              .formatted(path));
    }
    if (statusAtOpen.isBlockDevice()) {
      return checkBackingFile();
    }
    // A bind mount, such as a container's volume, still leads to a file whose original path has
    // been deleted.
    return isUnlinked(currentName()) && Files.getAttribute(path, "unix:nlink").equals(0)
        ? Optional.of(describeDeleted("deleted"))
        : Optional.empty();
  }

  /** Returns whether the open file is on tmpfs or ramfs, or is a RAM disk or a zram device. */
  boolean isInMemory() {
    if (statusAtOpen.isBlockDevice()) {
      return statusAtOpen.deviceMajor() == RAM_DISK_MAJOR
          || Files.exists(Path.of("/sys/dev/block", deviceNumber(), "comp_algorithm"));
    }
    int magic = (int) Libc.fileSystemMagic(descriptor);
    return magic == TMPFS_MAGIC || magic == RAMFS_MAGIC;
  }

  Optional<SparseFileSpaceUsage> space() throws IOException {
    return statusAtOpen.isRegularFile() && !readOnly
        ? SparseFileSpaceUsage.of(path, statusAtOpen)
        : Optional.empty();
  }

  private boolean isAccessible() {
    return Files.isReadable(path) && (readOnly || Files.isWritable(path));
  }

  /**
   * Returns whether the path still leads to the open file. Block devices are compared by device
   * number, because udev may recreate a device node.
   */
  private boolean matchesOpenFile(FileStatus found) {
    return statusAtOpen.isBlockDevice()
        ? found.isBlockDevice() && found.device() == statusAtOpen.device()
        : found.isSameFile(statusAtOpen);
  }

  private Path currentName() throws IOException {
    return Files.readSymbolicLink(Path.of("/proc/self/fd/" + descriptor));
  }

  /**
   * Returns whether the name indicates a deleted file. NFS and FUSE rename a deleted file that is
   * still open, and remove it when it is closed.
   */
  private static boolean isUnlinked(Path name) {
    String last = String.valueOf(name.getFileName());
    return last.endsWith(DELETED_SUFFIX) || last.matches("[.](nfs|fuse_hidden)[0-9a-f]+");
  }

  private String describeLostFile(boolean pathExists) throws IOException {
    Path current = currentName();
    if (isUnlinked(current)) {
      return describeDeleted(pathExists ? "replaced by another file" : "deleted");
    }
    if (FileStatus.find(current).filter(this::matchesOpenFile).isEmpty()) {
      return "%s no longer leads to the open file: a mount hides it, its file system was unmounted, or a directory is inaccessible. Undo that change."
          .formatted(path);
    }
    // Suggest a symbolic link rather than mv, which would copy and delete the open file if the move
    // crossed file systems.
    return "%s no longer leads to the open file, which is at %s. Undo that change, or run `mkdir -p %s && ln -sT --backup=numbered %s %s`."
        .formatted(path, current, quote(path.getParent()), quote(current), quote(path));
  }

  private String describeDeleted(String how) {
    String fault = "%s was %s, and its data will be lost when it is closed.".formatted(path, how);
    // A copy of a file that is being written would be inconsistent, and stale after the next write.
    return readOnly
        ? "%s Save it with `cp /proc/%d/fd/%d NEW`."
            .formatted(fault, ProcessHandle.current().pid(), descriptor)
        : fault;
  }

  private String describeLostDevice() {
    return "%s no longer leads to the open block device %s. Restore that name."
        .formatted(path, deviceNumber());
  }

  private Optional<String> checkBackingFile() throws IOException {
    Path device = Path.of("/sys/dev/block", deviceNumber());
    Path whole = Files.exists(device.resolve("partition")) ? device.resolve("..") : device;
    Path attribute = whole.resolve("loop/backing_file");
    if (!Files.exists(attribute)) {
      return Optional.empty();
    }
    return Optional.of(SizeLimitedFileIo.stripLine(SizeLimitedFileIo.readText(attribute)))
        .filter(file -> file.endsWith(DELETED_SUFFIX))
        .map(file ->
            "%s is backed by %s, and its data will be lost when the loop device is detached."
                .formatted(path, file));
  }

  private String deviceNumber() {
    return statusAtOpen.deviceMajor() + ":" + statusAtOpen.deviceMinor();
  }

  private static String quote(Path word) {
    return ShellQuoter.quote(word.toString());
  }
}

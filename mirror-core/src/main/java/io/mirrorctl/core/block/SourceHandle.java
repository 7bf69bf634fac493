package io.mirrorctl.core.block;

import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermission;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Optional;

/**
 * A read-only descriptor of a file or block device that is being copied. It refers to the same file
 * even if the name is removed or replaced, and it can keep writers away.
 *
 * <p>Threading: one thread at a time.
 */
public final class SourceHandle implements Closeable {
  private static final Path PROC = Path.of("/proc");

  /** The bytes that a writer locks, and that deny writing; see {@link FileLocks}. */
  private static final long WRITER_BYTE = 101;

  private static final long NO_WRITERS_BYTE = 201;

  private final Deque<Integer> descriptors = new ArrayDeque<>();
  private final Path ownProcess = PROC.resolve("self").toRealPath();
  private final Path name;

  /** Opens a file, which must not be a pipe. */
  public SourceHandle(Path name) throws IOException {
    this.name = name;
    keep(Libc.open(name, Libc.O_RDONLY));
  }

  private void keep(int result) throws DeviceException {
    if (result < 0) {
      throw Errno.exception(result, "opening %s for reading".formatted(name));
    }
    descriptors.add(result);
  }

  /** Returns a path by which this process and its children can open the file until it is closed. */
  public Path path() {
    return ownProcess.resolve("fd/" + descriptors.getFirst());
  }

  /**
   * Prevents QEMU from writing to the file, and a block device from being mounted.
   *
   * @return a message with advice, if the file is already in use on this host
   */
  public Optional<String> claim() throws IOException {
    int fd = descriptors.getFirst();
    FileStatus file = FileStatus.of(fd, name.toString());
    if (file.isBlockDevice()) {
      int exclusive = Libc.open(path(), Libc.O_RDONLY | Libc.O_EXCL);
      if (Errno.EBUSY.is(exclusive)) {
        return Optional.of(DeviceHolderFinder.deviceInUseMessage(file, name.toString()));
      }
      keep(exclusive);
    }
    // Errors are ignored, because a source may be on a file system without locks.
    if (Libc.wouldConflict(fd, Libc.LOCK_WRITE, WRITER_BYTE, 1) == 1) {
      return Optional.of(DeviceHolderFinder.fileInUseMessage(file, name.toString()));
    }
    Libc.setLock(fd, Libc.LOCK_READ, NO_WRITERS_BYTE, 1);
    Optional<String> loop = DeviceHolderFinder.findLoopDevice(name);
    return loop.isEmpty()
        ? findWriter()
        : Optional.of(
            "%1$s is in use as the backing file of %2$s; unmount that, and detach it (losetup --detach %2$s)"
                .formatted(name, loop.get()));
  }

  /** Finds another process that writes without a lock, such as an unfinished download. */
  private Optional<String> findWriter() throws IOException {
    Path real = Files.readSymbolicLink(path());
    for (String pid : DeviceHolderFinder.listNames(PROC)) {
      Path process = PROC.resolve(pid);
      if (Character.isDigit(pid.charAt(0))
          && !process.equals(ownProcess)
          && DeviceHolderFinder.listNames(process.resolve("fd")).stream()
              .anyMatch(fd -> writes(process.resolve("fd", fd), real))) {
        return Optional.of(
            "%s is in use by process %s (%s), which has it open for writing; wait for that process, or stop it"
                .formatted(
                    name, pid, DeviceHolderFinder.readOrEmpty(process.resolve("comm")).strip()));
      }
    }
    return Optional.empty();
  }

  private boolean writes(Path link, Path real) {
    try {
      // The names are compared first, because other open files may be on stalled file systems.
      return Files.readSymbolicLink(link).equals(real)
          && Files.getPosixFilePermissions(link, LinkOption.NOFOLLOW_LINKS)
              .contains(PosixFilePermission.OWNER_WRITE)
          && Files.isSameFile(link, path());
    } catch (IOException e) {
      return false; // The descriptor has just been closed.
    }
  }

  @Override
  public void close() {
    while (!descriptors.isEmpty()) {
      Libc.close(descriptors.remove());
    }
  }
}

package io.mirrorctl.core.block;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.hash.Hashing;
import java.io.Closeable;
import java.io.File;
import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.nio.file.DirectoryIteratorException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A directory that is held open, so that a sequence of operations acts on the same directory even
 * if its file system is unmounted meanwhile, or another is mounted over it.
 *
 * <p>Threading: any thread, but no operation may overlap {@link #close}. Methods block for as long
 * as the file system does.
 */
public final class OpenDirectory implements Closeable {
  private static final long XFS_IOC_FSGEOMETRY_V4 = 0x8070587cL;
  private static final int XFS_GEOMETRY_BYTES = 112;
  private static final int XFS_GEOMETRY_AT_FLAGS = 92;
  private static final int XFS_FLAG_RMAPBT = 1 << 19;
  private static final int XFS_FLAG_REFLINK = 1 << 20;

  private static final long XFS_IOC_FREE_EOFBLOCKS = 0x8080583aL;
  private static final int XFS_RECLAIM_BYTES = 128;
  private static final int XFS_RECLAIM_VERSION = 1;
  private static final int XFS_RECLAIM_AT_FLAGS = 4;
  private static final int XFS_RECLAIM_AT_MIN_SIZE = 24;
  private static final int XFS_RECLAIM_SYNC = 1;
  private static final int XFS_RECLAIM_MIN_SIZE = 1 << 4;

  private final Path name;
  private final int descriptor;
  private final FileStatus status;
  private final Path handle;
  private final AtomicBoolean closed = new AtomicBoolean();

  /** The size of a regular file, the storage that it occupies, and when it was last written. */
  public record FileSize(long bytes, long allocatedBytes, long modifiedMillis) {}

  /** The occupied space of a file system, and the space that ordinary users can still occupy. */
  public record Usage(long usedBytes, long usableBytes) {}

  private OpenDirectory(Path name, int descriptor, FileStatus status) {
    this.name = name;
    this.descriptor = descriptor;
    this.status = status;
    this.handle = Path.of("/proc/self/fd/" + descriptor);
  }

  /** Opens a directory. */
  public static OpenDirectory open(Path path) throws DeviceException {
    return open(path, path);
  }

  /** Returns another instance for the same directory, which does not share this one's lock. */
  public OpenDirectory reopen() throws DeviceException {
    return open(name, handle);
  }

  private static OpenDirectory open(Path name, Path path) throws DeviceException {
    // With the final dot, only a directory can be opened.
    int fd = Libc.open(path.resolve("."), Libc.O_RDONLY);
    if (fd < 0) {
      throw Errno.exception(fd, name.toString());
    }
    try {
      return new OpenDirectory(name, fd, FileStatus.of(fd, name.toString()));
    } catch (DeviceException e) {
      Libc.close(fd);
      throw e;
    }
  }

  /** Returns the path by which the directory was opened. */
  public Path name() {
    return name;
  }

  /** Returns a path that leads to an entry of this directory for as long as it is open. */
  public Path resolve(String entry) {
    return handle.resolve(entry);
  }

  /** Returns whether {@link #name} still leads to this directory. */
  public boolean isAtItsPath() throws DeviceException {
    return FileStatus.find(name).filter(status::isSameFile).isPresent();
  }

  /** Returns whether opening an entry fails with an I/O error, as it does after a disk failure. */
  public boolean hasFailed(String entry) {
    return failsWithIoError(resolve(entry));
  }

  /** Works like {@link #hasFailed} for a path whose directory is not open. */
  public static boolean failsWithIoError(Path file) {
    int fd = Libc.open(file, Libc.O_RDONLY);
    if (fd >= 0) {
      Libc.close(fd);
    }
    return Errno.EIO.is(fd) || Errno.EUCLEAN.is(fd);
  }

  /**
   * Waits for exclusive use of the directory among all who call this method, until it is closed.
   */
  public void lock() throws DeviceException {
    check(Libc.flock(descriptor), "locking ");
  }

  /**
   * Takes the lock of a name until this instance is closed, unless another instance in any process
   * has it. Two that try at the same moment can both fail. The lock is independent of {@link
   * #lock}.
   */
  public boolean tryLock(String key) throws DeviceException {
    // A directory cannot have write locks, so each user announces itself, and then looks for
    // others.
    long offset = Hashing.sha256().hashString(key, UTF_8).asLong() >>> 2;
    check(Libc.setLock(descriptor, Libc.LOCK_READ, offset, 1), "locking ");
    int conflict = Libc.wouldConflict(descriptor, Libc.LOCK_WRITE, offset, 1);
    if (conflict != 0) {
      Libc.setLock(descriptor, Libc.LOCK_NONE, offset, 1);
    }
    check(conflict, "locking ");
    return conflict == 0;
  }

  /** Makes the creation, renaming and removal of entries durable. */
  public void flush() throws DeviceException {
    check(Libc.fsync(descriptor), "fsync of ");
  }

  private void check(int result, String operation) throws DeviceException {
    if (result < 0) {
      throw Errno.exception(result, operation + name);
    }
  }

  /** Returns the names of all entries, in no particular order. */
  public List<String> entries() throws IOException {
    List<String> names = new ArrayList<>();
    try (DirectoryStream<Path> entries = Files.newDirectoryStream(handle)) {
      entries.forEach(entry -> names.add(entry.getFileName().toString()));
    } catch (DirectoryIteratorException e) {
      throw e.getCause();
    }
    return names;
  }

  /** Returns the size of an entry, or empty if it is missing or is not a regular file. */
  public Optional<FileSize> sizeOf(String entry) throws DeviceException {
    return FileStatus.ofEntry(descriptor, name, entry)
        .filter(FileStatus::isRegularFile)
        .map(file -> new FileSize(file.sizeBytes(), file.allocatedBytes(), file.modifiedMillis()));
  }

  /** Opens an existing regular file in order to change its size or its name. */
  public DirectoryFile openFile(String entry) throws DeviceException {
    return DirectoryFile.open(resolve(entry), name.resolve(entry).toString());
  }

  /**
   * Returns the next extents of a regular file from an offset on, or an empty list at its end.
   *
   * @param sync whether to write back cached changes first
   */
  public List<MappedExtent> map(String entry, long offset, boolean sync) throws DeviceException {
    int fd = Libc.open(resolve(entry), Libc.O_RDONLY);
    if (fd < 0) {
      throw Errno.exception(fd, "opening " + name.resolve(entry));
    }
    try {
      return MappedExtent.read(fd, name.resolve(entry).toString(), offset, sync);
    } finally {
      Libc.close(fd);
    }
  }

  /**
   * Waits until the kernel has read the extents of a regular file, which XFS otherwise does during
   * the first request. Errors are left for that request to report.
   */
  public void loadExtents(String entry) {
    int fd = Libc.open(resolve(entry), Libc.O_RDONLY);
    if (fd >= 0) {
      long _ = Libc.lseek(fd, 0, Libc.SEEK_DATA);
      Libc.close(fd);
    }
  }

  /** Measures the space of the directory's file system. */
  public Usage usage() throws IOException {
    File directory = handle.toFile();
    long total = directory.getTotalSpace();
    if (total == 0) {
      throw new IOException("the size of the file system of %s is unknown".formatted(name));
    }
    return new Usage(Math.max(0, total - directory.getFreeSpace()), directory.getUsableSpace());
  }

  /** Returns whether the file system is XFS, and lets files share any range of 4096-byte blocks. */
  public boolean supportsReflinks() {
    return hasXfsFeature(XFS_FLAG_REFLINK);
  }

  /**
   * Returns whether the file system is XFS with {@code rmapbt}. It then refuses to share the blocks
   * of a full allocation group with {@link IoFailure#NO_SPACE}, even if other groups are empty.
   */
  public boolean hasReverseMap() {
    return hasXfsFeature(XFS_FLAG_RMAPBT);
  }

  private boolean hasXfsFeature(int flag) {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment geometry = arena.allocate(XFS_GEOMETRY_BYTES, Long.BYTES);
      return DeviceFileHandle.FileSystem.of(Libc.fileSystemMagic(descriptor))
              == DeviceFileHandle.FileSystem.XFS
          && Libc.ioctl(descriptor, XFS_IOC_FSGEOMETRY_V4, geometry) == 0
          && geometry.get(ValueLayout.JAVA_INT, 0) <= 4096
          && (geometry.get(ValueLayout.JAVA_INT, XFS_GEOMETRY_AT_FLAGS) & flag) != 0;
    }
  }

  /**
   * Waits until XFS has freed its removed files. This method has no effect without root's
   * privileges.
   *
   * @param surplus whether to also release what XFS has allocated speculatively for open files
   */
  public void reclaim(boolean surplus) {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment request = arena.allocate(XFS_RECLAIM_BYTES, Long.BYTES);
      request.set(ValueLayout.JAVA_INT, 0, XFS_RECLAIM_VERSION);
      request.set(
          ValueLayout.JAVA_INT,
          XFS_RECLAIM_AT_FLAGS,
          surplus ? XFS_RECLAIM_SYNC : XFS_RECLAIM_MIN_SIZE);
      request.set(ValueLayout.JAVA_LONG, XFS_RECLAIM_AT_MIN_SIZE, Long.MAX_VALUE);
      int _ = Libc.ioctl(descriptor, XFS_IOC_FREE_EOFBLOCKS, request);
    }
  }

  /** Returns the disks that store the directory. */
  public BackingDisks disks() {
    return new BackingDisks(status.fileSystemMajor(), status.fileSystemMinor());
  }

  /**
   * Returns a text that identifies this directory until the host reboots. On XFS and ext4, it also
   * changes when the file system is mounted again, which can lose writes that were not flushed.
   */
  public String identity() {
    return status.fileSystem() + " " + status.inode() + " " + disks().mountIdentity();
  }

  @Override
  public void close() {
    if (!closed.getAndSet(true)) {
      Libc.close(descriptor);
    }
  }
}

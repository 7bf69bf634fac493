package io.mirrorctl.core.block;

import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.nio.file.Path;
import java.util.Optional;

/**
 * The file attributes that {@code statx} reports.
 *
 * @param directMemoryAlign the required alignment of a buffer's address for direct I/O; -1 if the
 *     kernel does not report it, or 0 if the file does not support direct I/O
 * @param directOffsetAlign the required alignment of offsets and lengths; -1 and 0 mean the same as
 *     for {@code directMemoryAlign}
 * @param directReadAlign the same for reads, which may need less alignment than writes
 */
record FileStatus(
    int mode,
    long inode,
    long sizeBytes,
    long allocatedBytes,
    long modifiedMillis,
    int preferredBytes,
    int deviceMajor,
    int deviceMinor,
    int fileSystemMajor,
    int fileSystemMinor,
    int directMemoryAlign,
    int directOffsetAlign,
    int directReadAlign) {

  /** Size of {@code struct statx}. */
  private static final int BYTES = 256;

  private static final int STATX_DIOALIGN = 0x2000;
  private static final int STATX_DIO_READ_ALIGN = 0x20000;

  static FileStatus of(Path path) throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment statx = arena.allocate(BYTES, 8);
      int result = Libc.statx(path, statx);
      if (result < 0) {
        throw Errno.exception(result, path.toString());
      }
      return decode(statx);
    }
  }

  /** Returns the status, or empty if the path does not resolve for this process. */
  static Optional<FileStatus> find(Path path) throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment statx = arena.allocate(BYTES, 8);
      int result = Libc.statx(path, statx);
      if (Errno.ENOENT.is(result)
          || Errno.ENOTDIR.is(result)
          || Errno.ELOOP.is(result)
          || Errno.EACCES.is(result)) {
        return Optional.empty();
      }
      if (result < 0) {
        throw Errno.exception(result, path.toString());
      }
      return Optional.of(decode(statx));
    }
  }

  static FileStatus of(int fd, String name) throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment statx = arena.allocate(BYTES, 8);
      int result = Libc.statx(fd, statx);
      if (result < 0) {
        throw Errno.exception(result, "statx of " + name);
      }
      return decode(statx);
    }
  }

  /** Returns the status of an entry of an open directory, if it exists. No link is followed. */
  static Optional<FileStatus> ofEntry(int directory, Path name, String entry)
      throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment statx = arena.allocate(BYTES, 8);
      int result = Libc.statx(directory, entry, statx);
      if (Errno.ENOENT.is(result)) {
        return Optional.empty();
      }
      if (result < 0) {
        throw Errno.exception(result, name.resolve(entry).toString());
      }
      return Optional.of(decode(statx));
    }
  }

  private static FileStatus decode(MemorySegment statx) {
    boolean directKnown = (int32(statx, 0) & STATX_DIOALIGN) != 0;
    int offsetAlign = directKnown ? int32(statx, 156) : -1;
    int readAlign = (int32(statx, 0) & STATX_DIO_READ_ALIGN) != 0 ? int32(statx, 180) : 0;
    return new FileStatus(
        Short.toUnsignedInt(statx.get(ValueLayout.JAVA_SHORT, 28)),
        statx.get(ValueLayout.JAVA_LONG, 32),
        statx.get(ValueLayout.JAVA_LONG, 40),
        statx.get(ValueLayout.JAVA_LONG, 48) * 512,
        statx.get(ValueLayout.JAVA_LONG, 112) * 1000 + int32(statx, 120) / 1_000_000,
        int32(statx, 4),
        int32(statx, 128),
        int32(statx, 132),
        int32(statx, 136),
        int32(statx, 140),
        directKnown ? int32(statx, 152) : -1,
        offsetAlign,
        readAlign > 0 ? readAlign : offsetAlign);
  }

  private static int int32(MemorySegment statx, long at) {
    return statx.get(ValueLayout.JAVA_INT, at);
  }

  boolean isRegularFile() {
    return type() == 0x8000;
  }

  boolean isBlockDevice() {
    return type() == 0x6000;
  }

  boolean isSameFile(FileStatus other) {
    return inode == other.inode && fileSystem() == other.fileSystem();
  }

  /** Returns the device number of the file system that contains the file. */
  long fileSystem() {
    return (long) fileSystemMajor << 32 | fileSystemMinor;
  }

  /** Returns the device number, if the file is a device node. */
  long device() {
    return (long) deviceMajor << 32 | deviceMinor;
  }

  /** Returns a human-readable name of the file type. */
  String kind() {
    return switch (type()) {
      case 0x1000 -> "a fifo";
      case 0x2000 -> "a character device";
      case 0x4000 -> "a directory";
      case 0x6000 -> "a block device";
      case 0x8000 -> "a regular file";
      case 0xc000 -> "a socket";
      default -> "neither a file nor a block device";
    };
  }

  private int type() {
    return mode & 0xf000;
  }
}

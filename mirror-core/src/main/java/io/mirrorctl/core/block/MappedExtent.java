package io.mirrorctl.core.block;

import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;

import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.NullMarked;

/**
 * A range of a file that has contiguous storage, as {@code FS_IOC_FIEMAP} reports it.
 *
 * @param address the position of the storage in the file system, in bytes
 * @param flags the kernel's flags, without the one that marks the last extent
 */
@NullMarked
public record MappedExtent(long offset, long address, long length, int flags) {
  /** The flag of storage that another file uses too. */
  public static final int SHARED = 0x2000;

  private static final int UNWRITTEN = 0x800;
  private static final int LAST = 0x1;

  private static final long FS_IOC_FIEMAP = 0xc020660bL;
  private static final int FIEMAP_FLAG_SYNC = 1;
  private static final long HEADER_BYTES = 32;
  private static final long HEADER_AT_LENGTH = 8;
  private static final long HEADER_AT_FLAGS = 16;
  private static final long HEADER_AT_FOUND = 20;
  private static final long HEADER_AT_CAPACITY = 24;
  private static final long EXTENT_BYTES = 56;
  private static final long EXTENT_AT_FLAGS = 40;
  static final int PAGE_EXTENTS = 4096;

  /** Returns the next page of a file's extents. The first one can begin before the offset. */
  static List<MappedExtent> read(int descriptor, String name, long offset, boolean sync)
      throws DeviceException {
    return read(descriptor, name, offset, Long.MAX_VALUE - offset, PAGE_EXTENTS, sync);
  }

  /** Returns at most {@code limit} of the extents that overlap a range. */
  static List<MappedExtent> read(
      int descriptor, String name, long offset, long length, int limit, boolean sync)
      throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment map = arena.allocate(HEADER_BYTES + limit * EXTENT_BYTES, Long.BYTES);
      map.set(JAVA_LONG, 0, offset);
      map.set(JAVA_LONG, HEADER_AT_LENGTH, length);
      map.set(JAVA_INT, HEADER_AT_FLAGS, sync ? FIEMAP_FLAG_SYNC : 0);
      map.set(JAVA_INT, HEADER_AT_CAPACITY, limit);
      int result = Libc.ioctl(descriptor, FS_IOC_FIEMAP, map);
      if (result < 0) {
        throw Errno.exception(result, "mapping the extents of " + name);
      }
      int found = map.get(JAVA_INT, HEADER_AT_FOUND);
      List<MappedExtent> extents = new ArrayList<>(found);
      for (int i = 0; i < found; i++) {
        long at = HEADER_BYTES + i * EXTENT_BYTES;
        extents.add(
            new MappedExtent(
                map.get(JAVA_LONG, at),
                map.get(JAVA_LONG, at + Long.BYTES),
                map.get(JAVA_LONG, at + 2 * Long.BYTES),
                map.get(JAVA_INT, at + EXTENT_AT_FLAGS) & ~LAST));
      }
      return extents;
    }
  }

  public long end() {
    return offset + length;
  }

  /** Returns whether a write to the range needs new storage. */
  public boolean isShared() {
    return (flags & SHARED) != 0;
  }

  /** Returns whether the storage was allocated in advance, and has no data yet. */
  public boolean isUnwritten() {
    return (flags & UNWRITTEN) != 0;
  }

  /** Returns whether the storage at the extent's address holds its data. */
  public boolean isWritten() {
    return (flags & ~SHARED) == 0;
  }

  /** Counts the extents that continue their predecessor in the file, but not on the disk. */
  public static int jumps(List<MappedExtent> extents) {
    int jumps = 0;
    for (int i = 1; i < extents.size(); i++) {
      MappedExtent previous = extents.get(i - 1);
      MappedExtent extent = extents.get(i);
      if (previous.end() == extent.offset && previous.address + previous.length != extent.address) {
        jumps++;
      }
    }
    return jumps;
  }

  /**
   * Returns whether this extent and that of another file have the same storage where they overlap.
   */
  public boolean coincidesWith(MappedExtent other) {
    return flags == SHARED
        && other.flags == SHARED
        && address - offset == other.address - other.offset;
  }

  /** Returns the part from the given offset on, which must be before the end. */
  public MappedExtent from(long start) {
    return start <= offset
        ? this
        : new MappedExtent(start, address + start - offset, end() - start, flags);
  }

  /** Returns the part before the given offset, which must be after the start. */
  public MappedExtent until(long end) {
    return end >= end() ? this : new MappedExtent(offset, address, end - offset, flags);
  }
}

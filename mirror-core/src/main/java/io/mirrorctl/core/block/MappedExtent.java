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
  private static final int PAGE_EXTENTS = 4096;

  /** Returns the next page of a file's extents. The first one can begin before the offset. */
  static List<MappedExtent> read(int descriptor, String name, long offset, boolean sync)
      throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment map = arena.allocate(HEADER_BYTES + PAGE_EXTENTS * EXTENT_BYTES, Long.BYTES);
      map.set(JAVA_LONG, 0, offset);
      map.set(JAVA_LONG, HEADER_AT_LENGTH, Long.MAX_VALUE - offset);
      map.set(JAVA_INT, HEADER_AT_FLAGS, sync ? FIEMAP_FLAG_SYNC : 0);
      map.set(JAVA_INT, HEADER_AT_CAPACITY, PAGE_EXTENTS);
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
}

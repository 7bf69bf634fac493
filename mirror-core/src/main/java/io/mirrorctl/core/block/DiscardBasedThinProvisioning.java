package io.mirrorctl.core.block;

import static io.mirrorctl.core.block.Libc.FALLOC_KEEP_SIZE;
import static io.mirrorctl.core.block.Libc.FALLOC_ZERO_RANGE;

import io.mirrorctl.core.block.BlockDevice.Extent;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.nio.ByteBuffer;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.function.BooleanSupplier;

/**
 * The discard and zeroing operations for a block device that can free space only through its
 * discard command. Deallocated ranges of the device read as zeroes. The device's zeroing commands,
 * if it has any, do not deallocate storage.
 *
 * <p>A discard is only advisory: the device chooses which parts of the range to deallocate. For
 * example, the device might silently skip thin-pool blocks that the range covers only in part, or
 * skip ranges that another user of the device is reading. This class therefore reads the whole
 * range after a discard, and writes zeroes over any data that is not zero.
 */
final class DiscardBasedThinProvisioning implements ThinProvisioningOperations {
  private static final int READ_BYTES = 1 << 20;

  /**
   * The granularity at which zeroes are written. It equals the smallest block size that a thin pool
   * can have.
   */
  private static final int PIECE_BYTES = 64 << 10;

  private static final MemorySegment ZEROES = Arena.global().allocate(PIECE_BYTES).asReadOnly();

  private final BlockDeviceThinProvisioning disk;
  private final BooleanSupplier readsZeroes;
  private final Trim trim;

  /** A device's command to deallocate storage. */
  @FunctionalInterface
  interface Trim {
    /** Runs the command. The result follows the conventions of {@link Libc}. */
    int run(int fd, long offset, long length);
  }

  /**
   * Creates the discard and zeroing operations for a device.
   *
   * @param readsZeroes returns whether the device's unallocated ranges read as zeroes, now and in
   *     the future
   */
  DiscardBasedThinProvisioning(
      BlockDeviceThinProvisioning disk, BooleanSupplier readsZeroes, Trim trim) {
    this.disk = disk;
    this.readsZeroes = readsZeroes;
    this.trim = trim;
  }

  @Override
  public Set<DeviceFeature> features() {
    return EnumSet.of(
        DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES, DeviceFeature.FAST_ZEROES);
  }

  @Override
  public int discard(int fd, long offset, long length) {
    if (!readsZeroes.getAsBoolean()) {
      return Errno.EOPNOTSUPP.result();
    }
    int result = trim.run(fd, offset, length);
    return result < 0 ? result : zeroRemainingData(fd, offset, offset + length);
  }

  /** Trims a range with the kernel's generic ioctl for block devices. */
  static int trim(int fd, long offset, long length) {
    try (Arena arena = Arena.ofConfined()) {
      return Libc.ioctl(
          fd, Libc.BLKDISCARD, arena.allocateFrom(ValueLayout.JAVA_LONG, offset, length));
    }
  }

  @Override
  public int zero(int fd, long offset, long length, Set<WriteOption> options)
      throws DeviceException {
    int result =
        options.contains(WriteOption.KEEP_ALLOCATED)
            ? Errno.EOPNOTSUPP.result()
            : discard(fd, offset, length);
    return Errno.EOPNOTSUPP.is(result) ? disk.zero(fd, offset, length, options) : result;
  }

  @Override
  public List<Extent> extents(int fd, long offset, long length) {
    return disk.extents(fd, offset, length);
  }

  private static int zeroRemainingData(int fd, long start, long end) {
    ByteBuffer buffer = AlignedBuffers.shared().acquire(READ_BYTES);
    try {
      MemorySegment memory = MemorySegment.ofBuffer(buffer);
      int result = 0;
      for (long at = start; at < end && result == 0; at = pieceEnd(at, end, READ_BYTES)) {
        result = zeroRemainingData(fd, at, memory.asSlice(0, pieceEnd(at, end, READ_BYTES) - at));
      }
      return result;
    } finally {
      AlignedBuffers.shared().release(buffer);
    }
  }

  private static int zeroRemainingData(int fd, long start, MemorySegment memory) {
    long end = start + memory.byteSize();
    long read = start + Libc.pread(fd, memory, start);
    int result = 0;
    for (long at = start; at < end && result == 0; at = pieceEnd(at, end, PIECE_BYTES)) {
      long next = pieceEnd(at, end, PIECE_BYTES);
      if (next > read || !isZero(memory.asSlice(at - start, next - at))) {
        result = Libc.fallocate(fd, FALLOC_ZERO_RANGE | FALLOC_KEEP_SIZE, at, next - at);
      }
    }
    return result;
  }

  private static boolean isZero(MemorySegment memory) {
    return ZEROES.asSlice(0, memory.byteSize()).mismatch(memory) < 0;
  }

  private static long pieceEnd(long at, long end, int size) {
    return Math.min(end, (at / size + 1) * size);
  }
}

package io.mirrorctl.core.format;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * Reads any bytes of a device by requests it accepts: aligned to its minimum block, no longer than
 * its maximum, into memory fit for direct I/O. What lies past the end of the device is left out.
 */
public final class AlignedReader {
  private static final int MEMORY_ALIGNMENT = 4096;

  private final BlockDevice device;
  private final int minimum;
  private final long start;
  private final long size;
  private final boolean pastBadSectors;
  private ByteBuffer buffer = ByteBuffer.allocate(0);

  public AlignedReader(BlockDevice device) {
    this(device, 0, device.sizeBytes(), false);
  }

  private AlignedReader(BlockDevice device, long start, long size, boolean pastBadSectors) {
    this.device = device;
    this.pastBadSectors = pastBadSectors;
    this.minimum = device.blockSizes().minimum();
    this.start = start;
    this.size = size;
  }

  /**
   * For places that nobody needs, as what a disk cannot read there is no reason to go without it:
   * such blocks read as zeroes.
   */
  public static AlignedReader pastBadSectors(BlockDevice device) {
    return new AlignedReader(device, 0, device.sizeBytes(), true);
  }

  /** Reads a part of this device as if that were a device of its own, which can be read. */
  public AlignedReader within(SectorRange part) {
    return new AlignedReader(device, start + part.startBytes(), part.lengthBytes(), false);
  }

  public long deviceSectors() {
    return size / SectorRange.SECTOR_BYTES;
  }

  /**
   * The bytes from the offset, fewer than asked for only at the end of the device, little-endian;
   * good until the next call.
   */
  public ByteBuffer read(long offset, int length) throws IOException {
    long first = start + offset;
    long end = start + Math.min(size, offset + length);
    if (first >= end) {
      return ByteBuffer.allocate(0);
    }
    long from = first / minimum * minimum;
    long to = Math.ceilDiv(end, minimum) * minimum;
    ByteBuffer into = room(Math.toIntExact(to - from));
    int largest = device.blockSizes().maximum();
    for (long at = from; at < to; ) {
      int step = (int) Math.min(largest, to - at);
      readStep(at, into.slice((int) (at - from), step));
      at += step;
    }
    return into.slice((int) (first - from), (int) (end - first)).order(ByteOrder.LITTLE_ENDIAN);
  }

  private void readStep(long at, ByteBuffer into) throws IOException {
    try {
      device.read(at, into.duplicate());
    } catch (DeviceException e) {
      if (!pastBadSectors || e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      int length = into.remaining();
      int block = Math.max(MEMORY_ALIGNMENT, minimum);
      if (length <= block) {
        into.put(new byte[length]);
        return;
      }
      for (int done = 0; done < length; done += block) {
        readStep(at + done, into.slice(done, Math.min(block, length - done)));
      }
    }
  }

  private ByteBuffer room(int length) {
    if (buffer.capacity() < length) {
      int alignment = Math.max(MEMORY_ALIGNMENT, minimum);
      int whole = Math.ceilDiv(length, alignment) * alignment; // a slice ends aligned, too
      buffer = ByteBuffer.allocateDirect(whole + alignment).alignedSlice(alignment);
    }
    return buffer.clear();
  }
}

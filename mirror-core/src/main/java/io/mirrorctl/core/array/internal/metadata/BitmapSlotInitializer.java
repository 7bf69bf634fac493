package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * A writer for bitmap slots in which either no bit or every bit is set. The writes are not flushed.
 */
public final class BitmapSlotInitializer {
  private static final int PAGE_BYTES = BitmapGeometry.PAGE_BYTES;
  private static final byte ALL_CLEAR = 0;
  private static final byte ALL_SET = (byte) 0xFF;

  private BitmapSlotInitializer() {}

  static void write(BlockDevice device, BitmapArea area, int slot, BitmapHeader header)
      throws IOException {
    write(device, area, slot, header, RollbackDetectionCounter.NONE);
  }

  public static void write(
      BlockDevice device,
      BitmapArea area,
      int slot,
      BitmapHeader header,
      RollbackDetectionCounter trace)
      throws IOException {
    write(device, area, slot, header, trace, ALL_CLEAR);
  }

  /**
   * Writes all slots of a new bitmap.
   *
   * @param clean whether the members are identical; if false, every bit of the first slot is set
   */
  public static void writeAll(
      BlockDevice device, BitmapArea area, BitmapHeader header, boolean clean) throws IOException {
    for (int slot = 0; slot < area.slots(); slot++) {
      write(
          device,
          area,
          slot,
          header,
          RollbackDetectionCounter.NONE,
          slot == 0 && !clean ? ALL_SET : ALL_CLEAR);
    }
  }

  private static void write(
      BlockDevice device,
      BitmapArea area,
      int slot,
      BitmapHeader header,
      RollbackDetectionCounter trace,
      byte bits)
      throws IOException {
    ByteBuffer page = ByteBuffer.allocate(PAGE_BYTES);
    long end = BitmapHeaderCodec.BYTES + area.geometry().bitmapBytes();
    for (long number = 0; number < area.geometry().pages(); number++) {
      fill(page, end - number * PAGE_BYTES, bits);
      if (number == 0) {
        page.put(0, BitmapHeaderCodec.encode(header), 0, BitmapHeaderCodec.BYTES);
      }
      boolean isLast = number == area.geometry().pages() - 1;
      if (isLast && trace.isKnown() && RollbackDetectionCounter.hasRoom(area.geometry().chunks())) {
        trace.encodeInto(page);
      }
      device.write(
          area.pageOffsetBytes(slot, number),
          page.duplicate().position(0).limit(PAGE_BYTES),
          WriteOption.NONE);
    }
  }

  private static void fill(ByteBuffer page, long bytes, byte bits) {
    for (int i = 0; i < PAGE_BYTES; i++) {
      page.put(i, i < bytes ? bits : ALL_CLEAR);
    }
  }
}

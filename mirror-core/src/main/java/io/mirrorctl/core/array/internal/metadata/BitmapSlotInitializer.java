package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.NeverWrittenMark;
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
    write(device, area, slot, header, trace, false);
  }

  /**
   * Writes a slot in which no bit is set.
   *
   * @param neverWritten whether the slot keeps its tag of the {@link NeverWrittenMark}
   */
  public static void write(
      BlockDevice device,
      BitmapArea area,
      int slot,
      BitmapHeader header,
      RollbackDetectionCounter trace,
      boolean neverWritten)
      throws IOException {
    write(device, area, slot, header, trace, neverWritten, ALL_CLEAR);
  }

  /**
   * Writes all slots of a new bitmap.
   *
   * @param clean whether the members are identical; if false, every bit of the first slot is set
   */
  public static void writeAll(
      BlockDevice device, BitmapArea area, BitmapHeader header, boolean clean) throws IOException {
    writeAll(device, area, header, clean, false);
  }

  /**
   * Writes all slots like {@link #writeAll(BlockDevice, BitmapArea, BitmapHeader, boolean)}.
   *
   * @param neverWritten whether the slots receive the tags of the {@link NeverWrittenMark}
   */
  public static void writeAll(
      BlockDevice device, BitmapArea area, BitmapHeader header, boolean clean, boolean neverWritten)
      throws IOException {
    for (int slot = 0; slot < area.slots(); slot++) {
      write(
          device,
          area,
          slot,
          header,
          RollbackDetectionCounter.NONE,
          neverWritten,
          slot == 0 && !clean ? ALL_SET : ALL_CLEAR);
    }
  }

  private static void write(
      BlockDevice device,
      BitmapArea area,
      int slot,
      BitmapHeader header,
      RollbackDetectionCounter trace,
      boolean neverWritten,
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
      if (isLast && neverWritten && NeverWrittenMark.hasRoom(area.geometry().chunks())) {
        NeverWrittenMark.encodeInto(page);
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

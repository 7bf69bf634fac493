package io.mirrorctl.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.message.ResyncWindows;
import io.mirrorctl.dlm.store.Bytes;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;

/**
 * The state that a node publishes in the value block of its slot lock. Nodes that join later read
 * this state; see docs/reference/formats.md.
 *
 * @param active whether the node has the array in use
 * @param windows all ranges that the node is currently copying: at most two, of 1 to 2^32 - 1
 *     sectors each
 */
record BitmapSlotLockValueBlock(boolean active, List<SectorRange> windows) {
  /**
   * The value block for a slot that is free, or whose node has not assembled the array yet. The
   * block consists of 64 zero bytes.
   */
  static final BitmapSlotLockValueBlock EMPTY = new BitmapSlotLockValueBlock(false, List.of());

  private static final int VERSION = 1;
  private static final int VERSION_OFFSET = 0;
  private static final int FLAGS_OFFSET = 1;
  private static final int WINDOWS_OFFSET = 8;
  private static final int WINDOW_BYTES = 12;
  private static final int ACTIVE = 1;

  BitmapSlotLockValueBlock {
    windows = List.copyOf(windows);
    checkArgument(
        active || windows.isEmpty(), "an inactive slot has the resync windows %s", windows);
    if (!windows.isEmpty()) {
      // This validates the number of windows and their lengths.
      var _ = ResyncWindows.of(windows.toArray(SectorRange[]::new));
    }
  }

  /** Returns the name of a slot's lock. */
  static String lockName(int slot) {
    return String.format(Locale.ROOT, "bitmap%04d", slot);
  }

  Bytes encode() {
    ByteBuffer b = ByteBuffer.allocate(ValueBlock.BYTES).order(ByteOrder.LITTLE_ENDIAN);
    if (active) {
      b.put(VERSION_OFFSET, (byte) VERSION).put(FLAGS_OFFSET, (byte) ACTIVE);
    }
    int at = WINDOWS_OFFSET;
    for (SectorRange window : windows) {
      b.putLong(at, window.start()).putInt(at + Long.BYTES, (int) window.length());
      at += WINDOW_BYTES;
    }
    return Bytes.of(b);
  }

  /**
   * Decodes a block.
   *
   * @throws IllegalArgumentException if the block is invalid; the message says what is wrong
   */
  static BitmapSlotLockValueBlock decode(Bytes bytes) {
    if (bytes.equals(ValueBlock.ZERO.content())) {
      return EMPTY;
    }
    ByteBuffer b = bytes.buffer().order(ByteOrder.LITTLE_ENDIAN);
    int version = Byte.toUnsignedInt(b.get(VERSION_OFFSET));
    checkArgument(version == VERSION, "version %s, not %s", version, VERSION);
    var windows = new ArrayList<SectorRange>();
    for (int i = 0; i < ResyncWindows.MAX_RANGES; i++) {
      int at = WINDOWS_OFFSET + i * WINDOW_BYTES;
      long start = b.getLong(at);
      long length = Integer.toUnsignedLong(b.getInt(at + Long.BYTES));
      checkArgument(
          start >= 0 && start <= Long.MAX_VALUE - length, "a window starts at sector %s", start);
      if (length > 0) {
        windows.add(SectorRange.ofLength(start, length));
      }
    }
    var block = new BitmapSlotLockValueBlock((b.get(FLAGS_OFFSET) & ACTIVE) != 0, windows);
    int mismatchOffset = block.encode().buffer().mismatch(bytes.buffer());
    checkArgument(mismatchOffset < 0, "byte %s has an unexpected value", mismatchOffset);
    return block;
  }
}

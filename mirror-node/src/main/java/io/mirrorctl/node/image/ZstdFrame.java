package io.mirrorctl.node.image;

import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;

/** Finds the end of a zstd frame (RFC 8878) from its headers, without decompressing it. */
final class ZstdFrame {
  private static final int MAGIC = 0xfd2fb528;
  private static final int SINGLE_SEGMENT = 0x20;
  private static final int HAS_CHECKSUM = 0x04;
  private static final int BLOCK_HEADER_BYTES = 3;
  private static final int RLE_BLOCK = 1;

  private ZstdFrame() {}

  /** Moves the position past one frame, and returns false if the buffer has no complete one. */
  static boolean skip(ByteBuffer input) {
    try {
      if (littleEndian(input, Integer.BYTES) != MAGIC) {
        return false;
      }
      int descriptor = littleEndian(input, 1);
      boolean singleSegment = (descriptor & SINGLE_SEGMENT) != 0;
      int windowBytes = singleSegment ? 0 : 1;
      int dictionaryIdBytes = (1 << (descriptor & 3)) / 2;
      int sizeFlag = descriptor >> 6;
      int contentSizeBytes = sizeFlag == 0 && !singleSegment ? 0 : 1 << sizeFlag;
      advance(input, windowBytes + dictionaryIdBytes + contentSizeBytes);
      for (boolean last = false; !last; ) {
        int header = littleEndian(input, BLOCK_HEADER_BYTES);
        last = (header & 1) != 0;
        advance(input, ((header >> 1) & 3) == RLE_BLOCK ? 1 : header >> 3);
      }
      advance(input, (descriptor & HAS_CHECKSUM) == 0 ? 0 : Integer.BYTES);
      return true;
    } catch (BufferUnderflowException _) {
      return false;
    }
  }

  private static int littleEndian(ByteBuffer input, int bytes) {
    int value = 0;
    for (int i = 0; i < bytes; i++) {
      value |= Byte.toUnsignedInt(input.get()) << (Byte.SIZE * i);
    }
    return value;
  }

  private static void advance(ByteBuffer input, int bytes) {
    if (bytes > input.remaining()) {
      throw new BufferUnderflowException();
    }
    input.position(input.position() + bytes);
  }
}

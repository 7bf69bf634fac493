package io.mirrorctl.core.checksum;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.BitSet;
import java.util.SplittableRandom;
import java.util.zip.CRC32C;
import java.util.zip.Checksum;

/** Creates blocks of records that end in their own CRC. */
public final class SealedBlocks {
  private SealedBlocks() {}

  /** Returns a block that has the same CRC-32C for every seed. */
  public static byte[] of(int seed) {
    return of(seed, 4096, new CRC32C());
  }

  /** Returns a different block that has the same CRC-32C and CRC-32, and so the same checksum. */
  public static byte[] twinOf(byte[] block) {
    // The difference is the product of the two polynomials.
    BitSet bits = BitSet.valueOf(block);
    for (int one : BitSet.valueOf(new long[] {0x105ec76f1L}).stream().toArray()) {
      BitSet.valueOf(new long[] {0x1db710641L}).stream().forEach(other -> bits.flip(one + other));
    }
    return Arrays.copyOf(bits.toByteArray(), block.length);
  }

  static byte[] of(int seed, int recordBytes, Checksum crc) {
    byte[] block = new byte[4096];
    new SplittableRandom(seed).nextBytes(block);
    for (int at = 0; at < block.length; at += recordBytes) {
      crc.reset();
      crc.update(block, at, recordBytes - 4);
      ByteBuffer.wrap(block)
          .order(ByteOrder.LITTLE_ENDIAN)
          .putInt(at + recordBytes - 4, (int) crc.getValue());
    }
    return block;
  }
}

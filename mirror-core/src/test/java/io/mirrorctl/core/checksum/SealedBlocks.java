package io.mirrorctl.core.checksum;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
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

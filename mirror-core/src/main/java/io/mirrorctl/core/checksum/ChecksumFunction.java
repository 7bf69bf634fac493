package io.mirrorctl.core.checksum;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.format.ChecksumKind;
import java.nio.ByteBuffer;
import java.util.zip.CRC32;
import java.util.zip.CRC32C;

/**
 * Computes and verifies the value of one block; see docs/reference/formats.md. A block is the
 * remaining bytes of a buffer, whose position does not change.
 */
public final class ChecksumFunction {
  private static final int CRC32_OF_ZEROES = crc32(ByteBuffer.allocate(BLOCK_BYTES));

  private ChecksumFunction() {}

  static int valueOf(ChecksumKind kind, ByteBuffer block) {
    int crc32c = crc32c(block);
    return kind.combines() ? combine(crc32c, block) : nonZero(crc32c);
  }

  /** Returns whether a value of either kind describes the block. */
  public static boolean matches(int value, ByteBuffer block) {
    int crc32c = crc32c(block);
    return value == nonZero(crc32c) || value == combine(crc32c, block);
  }

  private static int combine(int crc32c, ByteBuffer block) {
    return nonZero(crc32c ^ crc32(block) ^ CRC32_OF_ZEROES);
  }

  private static int nonZero(int value) {
    return value == BlockChecksums.NONE ? 1 : value;
  }

  private static int crc32c(ByteBuffer block) {
    var crc = new CRC32C();
    crc.update(block.duplicate());
    return (int) crc.getValue();
  }

  private static int crc32(ByteBuffer block) {
    var crc = new CRC32();
    crc.update(block.duplicate());
    return (int) crc.getValue();
  }
}

package io.mirrorctl.core.format;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.UUID;
import java.util.zip.CRC32C;

/**
 * The first 40 bytes of the blocks that this program adds to md's: a text of 16 bytes that names
 * the kind of block, a version, a checksum, and the array's UUID (docs/reference/formats.md).
 *
 * <p>Buffers are little-endian and hold their block from index 0; positions do not move.
 */
final class BlockHeader {

  static final int VERSION = 1;

  static final int AT_VERSION = 16;
  static final int AT_CHECKSUM = 20;
  static final int AT_ARRAY = 24;

  private final byte[] magic;

  BlockHeader(String magic) {
    this.magic = magic.getBytes(StandardCharsets.US_ASCII);
  }

  /** A block of so many bytes at the buffer's position: zeroes, and the header but its checksum. */
  ByteBuffer begin(ByteBuffer into, int bytes, UUID array) {
    ByteBuffer b = into.slice(into.position(), bytes).order(ByteOrder.LITTLE_ENDIAN);
    b.put(0, new byte[bytes]);
    b.put(0, magic);
    b.putInt(AT_VERSION, VERSION);
    MdUuid.put(b, AT_ARRAY, array);
    return b;
  }

  /** Writes the checksum of the first so many bytes. */
  static void seal(ByteBuffer b, int bytes) {
    b.putInt(AT_CHECKSUM, checksum(b, bytes));
  }

  /** Whether the block is of this kind, whatever its version and its state. */
  boolean begins(ByteBuffer b) {
    return b.slice(0, magic.length).equals(ByteBuffer.wrap(magic));
  }

  /**
   * Whether the block is of this kind, version and array, and its first so many bytes are whole.
   */
  boolean isValid(ByteBuffer b, int bytes, UUID array) {
    return b.limit() >= bytes
        && begins(b)
        && b.getInt(AT_VERSION) == VERSION
        && b.getInt(AT_CHECKSUM) == checksum(b, bytes)
        && MdUuid.at(b, AT_ARRAY).equals(array);
  }

  /** CRC-32C of the first so many bytes, those of the checksum taken as zero. */
  static int checksum(ByteBuffer b, int bytes) {
    var crc = new CRC32C();
    crc.update(b.slice(0, AT_CHECKSUM));
    crc.update(new byte[Integer.BYTES]);
    crc.update(b.slice(AT_ARRAY, bytes - AT_ARRAY));
    return (int) crc.getValue();
  }
}

package io.mirrorctl.core.format;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.UUID;
import java.util.zip.CRC32C;

/**
 * The common 40-byte header of the metadata blocks that mirrorctl adds to md's on-disk format. The
 * header has four fields: a 16-byte magic string, a version, a checksum and the array's UUID
 * (docs/reference/formats.md). The magic string identifies the kind of block.
 *
 * <p>Every buffer must be little-endian, and the block must start at index 0. No method changes a
 * buffer's position.
 */
final class MetadataBlockHeader {

  static final int VERSION = 1;

  static final int AT_VERSION = 16;
  static final int AT_CHECKSUM = 20;
  static final int AT_ARRAY = 24;

  private final byte[] magic;
  private final int version;

  MetadataBlockHeader(String magic) {
    this(magic, VERSION);
  }

  MetadataBlockHeader(String magic, int version) {
    this.version = version;
    this.magic = magic.getBytes(StandardCharsets.US_ASCII);
  }

  /**
   * Initializes a block of the given size at the buffer's position. Fills the block with zeroes and
   * writes every header field except the checksum.
   */
  ByteBuffer initBlock(ByteBuffer into, int bytes, UUID array) {
    ByteBuffer b = into.slice(into.position(), bytes).order(ByteOrder.LITTLE_ENDIAN);
    b.put(0, new byte[bytes]);
    b.put(0, magic);
    b.putInt(AT_VERSION, version);
    MdUuid.put(b, AT_ARRAY, array);
    return b;
  }

  /**
   * Computes the checksum over the given number of bytes at the start of the block, and stores it
   * in the header.
   */
  static void putChecksum(ByteBuffer b, int bytes) {
    b.putInt(AT_CHECKSUM, checksum(b, bytes));
  }

  /**
   * Returns whether the block starts with this header's magic string, regardless of the block's
   * version and validity.
   */
  boolean hasMagic(ByteBuffer b) {
    return b.slice(0, magic.length).equals(ByteBuffer.wrap(magic));
  }

  /**
   * Returns whether the block is valid. A valid block has this header's magic string and version,
   * belongs to the given array, and has a correct checksum. The parameter {@code bytes} gives the
   * length of the checksummed area at the start of the block.
   */
  boolean isValid(ByteBuffer b, int bytes, UUID array) {
    return b.limit() >= bytes
        && hasMagic(b)
        && b.getInt(AT_VERSION) == version
        && b.getInt(AT_CHECKSUM) == checksum(b, bytes)
        && MdUuid.at(b, AT_ARRAY).equals(array);
  }

  /**
   * Returns the CRC-32C of the first {@code bytes} bytes, with the checksum field treated as zero.
   */
  static int checksum(ByteBuffer b, int bytes) {
    var crc = new CRC32C();
    crc.update(b.slice(0, AT_CHECKSUM));
    crc.update(new byte[Integer.BYTES]);
    crc.update(b.slice(AT_ARRAY, bytes - AT_ARRAY));
    return (int) crc.getValue();
  }
}

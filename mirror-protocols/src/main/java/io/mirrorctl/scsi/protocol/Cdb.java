package io.mirrorctl.scsi.protocol;

import java.nio.ByteBuffer;

/**
 * A SCSI command descriptor block. Numbers are big-endian, and anything past the received bytes
 * reads as zero.
 */
public final class Cdb {
  private static final int MIN_BYTES = 16;

  private final ByteBuffer bytes;

  public Cdb(byte[] bytes) {
    byte[] padded = new byte[Math.max(MIN_BYTES, bytes.length)];
    System.arraycopy(bytes, 0, padded, 0, bytes.length);
    this.bytes = ByteBuffer.wrap(padded);
  }

  public int opcode() {
    return u8(0);
  }

  /**
   * Returns the 16-byte form of this command for a different block range. This method applies only
   * to READ, WRITE and similar commands whose CDB has at least ten bytes.
   */
  public Cdb withRange(long first, long blocks) {
    byte opcode16 = (byte) (0x80 | (opcode() & 0x1f));
    ByteBuffer other = ByteBuffer.allocate(MIN_BYTES).put(opcode16).put((byte) u8(1));
    return new Cdb(other.putLong(first).putInt((int) blocks).array());
  }

  /** Returns the given number of leading bytes. */
  public byte[] bytes(int length) {
    byte[] prefix = new byte[length];
    bytes.get(0, prefix);
    return prefix;
  }

  /** Returns the service action, for the opcodes that have one. */
  public int serviceAction() {
    return u8(1) & 0x1f;
  }

  public int u8(int offset) {
    return Byte.toUnsignedInt(bytes.get(offset));
  }

  public int u16(int offset) {
    return Short.toUnsignedInt(bytes.getShort(offset));
  }

  public int u24(int offset) {
    return bytes.getInt(offset - 1) & 0xffffff;
  }

  public long u32(int offset) {
    return Integer.toUnsignedLong(bytes.getInt(offset));
  }

  /**
   * Returns an unsigned 64-bit field. A value that is too large for a {@code long} is returned as a
   * negative number.
   */
  public long u64(int offset) {
    return bytes.getLong(offset);
  }

  /**
   * Returns an unsigned field of up to eight bytes. As with {@link #u64}, an eight-byte value that
   * is too large for a {@code long} is returned as a negative number.
   */
  long number(int offset, int length) {
    long number = 0;
    for (int i = offset; i < offset + length; i++) {
      number = number << 8 | u8(i);
    }
    return number;
  }

  /** Returns whether any bit of a mask is set in the given byte. */
  public boolean has(int offset, int mask) {
    return (u8(offset) & mask) != 0;
  }
}

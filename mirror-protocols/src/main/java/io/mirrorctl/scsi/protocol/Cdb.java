package io.mirrorctl.scsi.protocol;

import java.nio.ByteBuffer;

/**
 * A command descriptor block: numbers are big-endian, and anything past the received bytes reads as
 * zero.
 */
public final class Cdb {
  private static final int SHORTEST = 16;

  private final ByteBuffer bytes;

  public Cdb(byte[] bytes) {
    byte[] padded = new byte[Math.max(SHORTEST, bytes.length)];
    System.arraycopy(bytes, 0, padded, 0, bytes.length);
    this.bytes = ByteBuffer.wrap(padded);
  }

  public int opcode() {
    return u8(0);
  }

  /** READ, WRITE and their like of ten bytes or more: the same about other blocks, in 16 bytes. */
  public Cdb about(long first, long blocks) {
    byte longest = (byte) (0x80 | (opcode() & 0x1f));
    ByteBuffer other = ByteBuffer.allocate(SHORTEST).put(longest).put((byte) u8(1));
    return new Cdb(other.putLong(first).putInt((int) blocks).array());
  }

  /** The first bytes. */
  public byte[] bytes(int length) {
    byte[] some = new byte[length];
    bytes.get(0, some);
    return some;
  }

  /** The service action of opcodes that have some. */
  public int serviceAction() {
    return u8(1) & 0x1f;
  }

  public int u8(int at) {
    return Byte.toUnsignedInt(bytes.get(at));
  }

  public int u16(int at) {
    return Short.toUnsignedInt(bytes.getShort(at));
  }

  public int u24(int at) {
    return bytes.getInt(at - 1) & 0xffffff;
  }

  public long u32(int at) {
    return Integer.toUnsignedLong(bytes.getInt(at));
  }

  /** Unsigned, so that what is too large is negative. */
  public long u64(int at) {
    return bytes.getLong(at);
  }

  /** A number of up to eight bytes; as {@link #u64} if it has eight. */
  long number(int at, int length) {
    long number = 0;
    for (int i = at; i < at + length; i++) {
      number = number << 8 | u8(i);
    }
    return number;
  }

  /** Whether any bit of a mask is set in a byte. */
  public boolean has(int at, int mask) {
    return (u8(at) & mask) != 0;
  }
}

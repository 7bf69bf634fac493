package io.mirrorctl.scsi.protocol;

import java.nio.ByteBuffer;

/**
 * The SCSI sense data that describes why a command failed.
 *
 * @param key the sense key
 * @param code the additional sense code and its qualifier, as 0xCCQQ
 * @param information a block number or an offset, or -1 for none
 * @param field the invalid field of the CDB or the parameter list (see {@link #invalidCdbField}),
 *     or a {@linkplain #withProgress progress indication}; -1 if unknown
 */
public record Sense(int key, int code, long information, int field) {
  public static final Sense NOT_READY = new Sense(0x2, 0x0400);

  /**
   * The sense data for "target port in unavailable state". Another port may be able to reach the
   * medium.
   */
  public static final Sense PORT_UNAVAILABLE = new Sense(0x2, 0x040c);

  public static final Sense INTERNAL_FAILURE = new Sense(0x4, 0x4400);

  /** The sense data for "parameter list length error". */
  public static final Sense LENGTH_ERROR = new Sense(0x5, 0x1a00);

  public static final Sense LBA_OUT_OF_RANGE = new Sense(0x5, 0x2100);
  public static final Sense NO_UNIT = new Sense(0x5, 0x2500);
  public static final Sense WRITE_PROTECTED = new Sense(0x7, 0x2700);
  public static final Sense MISCOMPARE = new Sense(0xe, 0x1d00);

  private static final int FIXED_BYTES = 18;
  private static final int FIELD = 0x800000;
  private static final int FIELD_IN_CDB = FIELD | 0x400000;
  private static final int BIT = 0x080000;

  public Sense(int key, int code) {
    this(key, code, -1, -1);
  }

  /** Returns ILLEGAL REQUEST, invalid field in CDB. */
  public static Sense invalidCdbField(int offset) {
    return new Sense(0x5, 0x2400, -1, FIELD_IN_CDB | offset);
  }

  /**
   * Returns ILLEGAL REQUEST, invalid field in CDB, for a bit field within a byte.
   *
   * @param bit the highest bit of the field
   */
  public static Sense invalidCdbField(int offset, int bit) {
    return new Sense(0x5, 0x2400, -1, FIELD_IN_CDB | BIT | bit << 16 | offset);
  }

  /** Returns ILLEGAL REQUEST, invalid field in parameter list. */
  public static Sense invalidParameterField(int offset) {
    return new Sense(0x5, 0x2600, -1, FIELD | offset);
  }

  /**
   * Returns a copy with a progress indication for an operation in progress.
   *
   * @param fraction the completed fraction, in units of 1/65536
   */
  public Sense withProgress(int fraction) {
    return new Sense(key, code, information, FIELD | Math.min(fraction, 0xffff));
  }

  /** Returns a copy with the given value in the INFORMATION field. */
  public Sense withInformation(long value) {
    return new Sense(key, code, value, field);
  }

  /**
   * Encodes the sense data for initiators.
   *
   * @param descriptors whether to use the descriptor format instead of the fixed format
   */
  public ByteBuffer encode(boolean descriptors) {
    return descriptors ? encodeDescriptors() : encodeFixed();
  }

  private ByteBuffer encodeFixed() {
    boolean valid = information >= 0 && information <= 0xffffffffL;
    ByteBuffer sense = ByteBuffer.allocate(FIXED_BYTES);
    sense.put(0, (byte) (valid ? 0xf0 : 0x70)).put(2, (byte) key);
    if (valid) {
      sense.putInt(3, (int) information);
    }
    sense.put(7, (byte) (FIXED_BYTES - 8)).putShort(12, (short) code);
    if (field >= 0) {
      sense.put(15, (byte) (field >> 16)).putShort(16, (short) field);
    }
    return sense;
  }

  private ByteBuffer encodeDescriptors() {
    ByteBuffer sense = ByteBuffer.allocate(8 + 12 + 8);
    sense.put((byte) 0x72).put((byte) key).putShort((short) code).position(8);
    if (information >= 0) {
      sense.put((byte) 0).put((byte) 10).put((byte) 0x80).put((byte) 0).putLong(information);
    }
    if (field >= 0) {
      sense.put((byte) 2).put((byte) 6).putShort((short) 0);
      sense.put((byte) (field >> 16)).putShort((short) field).put((byte) 0);
    }
    return sense.put(7, (byte) (sense.position() - 8)).flip();
  }
}

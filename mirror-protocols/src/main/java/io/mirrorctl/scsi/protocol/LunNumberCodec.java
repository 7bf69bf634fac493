package io.mirrorctl.scsi.protocol;

/** The encoding of logical unit numbers as eight bytes on the wire (SAM-5, 4.7). */
public final class LunNumberCodec {
  /** The highest logical unit number. */
  public static final int MAX_LUN = 0x3fff;

  private static final int ONE_BYTE = 256;
  private static final int FLAT = 1;

  private LunNumberCodec() {}

  /**
   * Decodes a logical unit number. Returns -1 if the address has a format that this target does not
   * support.
   */
  public static int decode(long wire) {
    int first = (int) (wire >>> 48);
    if (wire << 16 != 0) {
      return -1;
    }
    return switch (first >> 14) {
      case 0 -> first < ONE_BYTE ? first : -1;
      case FLAT -> first & MAX_LUN;
      default -> -1;
    };
  }

  /** Encodes a logical unit number for reporting, using the short form where possible. */
  public static long encode(int lun) {
    return (long) (lun < ONE_BYTE ? lun : FLAT << 14 | lun) << 48;
  }
}

package io.mirrorctl.scsi.protocol;

/** Numbers of units, as eight bytes on the wire (SAM-5, 4.7). */
public final class Lun {
  /** No number is higher. */
  public static final int HIGHEST = 0x3fff;

  private static final int ONE_BYTE = 256;
  private static final int FLAT = 1;

  private Lun() {}

  /** The number; -1 if it is none that a unit can have here. */
  public static int decode(long wire) {
    int first = (int) (wire >>> 48);
    if (wire << 16 != 0) {
      return -1;
    }
    return switch (first >> 14) {
      case 0 -> first < ONE_BYTE ? first : -1;
      case FLAT -> first & HIGHEST;
      default -> -1;
    };
  }

  /** As units are reported: the short way where it will do. */
  public static long encode(int lun) {
    return (long) (lun < ONE_BYTE ? lun : FLAT << 14 | lun) << 48;
  }
}

package io.mirrorctl.core.format;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * How far a slot of the bitmap had come when a member was last written: it distinguishes a disk
 * from an older state of itself, which a snapshot may have brought back.
 *
 * <p>It lies in the last bytes of the slot's last page, where neither bits nor anything of Linux's
 * are, and rises with every write of that page. A page goes to all members before the next one
 * begins; so after a crash a member lags by at most one write, and one that lags further is an
 * older state.
 *
 * @param number of the write; 0 if there is no trace
 * @param before the number that every member had when this write began
 * @param cleared a member with this number or a higher one lacks nothing whose bit was cleared
 */
public record Trace(long number, long before, long cleared) {
  /** Of a slot that something else wrote than this program, or an older release of it. */
  public static final Trace NONE = new Trace(0, 0, 0);

  static final int BYTES = 32;
  private static final long MAGIC = 0x6563_6172_5472_694DL; // "MirTrace"

  /** Whether a slot of so many chunks has room after its bits. */
  public static boolean hasRoom(long chunks) {
    long end = BitmapGeometry.HEADER_BYTES + Math.ceilDiv(chunks, Long.SIZE) * Long.BYTES;
    return Math.floorMod(-end, (long) BitmapGeometry.PAGE_BYTES) >= BYTES;
  }

  public boolean isKnown() {
    return number != 0;
  }

  /** Whether this is an older state than the other, and not just what a crash left of it. */
  public boolean isOlderThan(Trace other) {
    return isKnown() && number < other.number && number != other.before;
  }

  /** Of the next write, when all members have this one, or after a crash one of them. */
  public Trace next(long atLeast) {
    return new Trace(Math.max(number + 1, atLeast), number, cleared);
  }

  /** The newer of two that may be from different members. */
  public Trace max(Trace other) {
    Trace newer = number >= other.number ? this : other;
    return new Trace(newer.number, newer.before, Math.max(cleared, other.cleared));
  }

  /**
   * Writes it to its place at the end of the slot's last page.
   *
   * @param page all of it, whatever position and limit are
   */
  public void encodeInto(ByteBuffer page) {
    ByteBuffer b = page.duplicate().clear().order(ByteOrder.LITTLE_ENDIAN);
    int at = BitmapGeometry.PAGE_BYTES - BYTES;
    b.putLong(at, MAGIC).putLong(at + 8, number).putLong(at + 16, before).putLong(at + 24, cleared);
  }

  /** Reads it from the end of the slot's last page. */
  public static Trace ofPage(ByteBuffer page) {
    return decode(page.duplicate().clear().position(BitmapGeometry.PAGE_BYTES - BYTES));
  }

  /** Reads {@link #BYTES}; anything but a trace is none. */
  static Trace decode(ByteBuffer bytes) {
    ByteBuffer b = bytes.slice().order(ByteOrder.LITTLE_ENDIAN);
    if (b.remaining() < BYTES || b.getLong(0) != MAGIC) {
      return NONE;
    }
    Trace found = new Trace(b.getLong(8), b.getLong(16), b.getLong(24));
    boolean possible =
        found.before >= 0
            && found.number > found.before
            && found.cleared >= 0
            && found.cleared <= found.before;
    return possible ? found : NONE;
  }
}

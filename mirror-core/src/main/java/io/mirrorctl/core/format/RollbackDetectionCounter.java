package io.mirrorctl.core.format;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * A counter of the writes to a bitmap slot, stored on each member. The counter distinguishes a disk
 * from an older state of the same disk, such as a restored snapshot.
 *
 * <p>The trace is stored in the last bytes of the slot's last page, which neither the bitmap nor
 * Linux uses. The counter increases with every write of that page. A page is written to all members
 * before the next write begins. After a crash, a member therefore lags by at most one write; a
 * member that lags further is in an older state.
 *
 * @param number the sequence number of the page write; 0 if there is no trace
 * @param before the sequence number that every member had when this write began
 * @param cleared the lowest sequence number that guarantees that a member has the data of all
 *     chunks whose bits were cleared
 */
public record RollbackDetectionCounter(long number, long before, long cleared) {
  /**
   * The trace of a slot that was written by another program, or by an older release of mirrorctl.
   */
  public static final RollbackDetectionCounter NONE = new RollbackDetectionCounter(0, 0, 0);

  static final int BYTES = 32;
  private static final long MAGIC = 0x6563_6172_5472_694DL; // "MirTrace"

  /** Returns whether a slot with the given number of chunks has room for a trace after its bits. */
  public static boolean hasRoom(long chunks) {
    long end = BitmapGeometry.HEADER_BYTES + Math.ceilDiv(chunks, Long.SIZE) * Long.BYTES;
    return Math.floorMod(-end, (long) BitmapGeometry.PAGE_BYTES) >= BYTES;
  }

  public boolean isKnown() {
    return number != 0;
  }

  /**
   * Returns whether this trace is from an older state than the other trace, rather than merely
   * lagging after a crash.
   */
  public boolean isOlderThan(RollbackDetectionCounter other) {
    return isKnown() && number < other.number && number != other.before;
  }

  /**
   * Returns the trace of the next write. The current trace must be on all members or, after a
   * crash, on at least one member.
   */
  public RollbackDetectionCounter next(long atLeast) {
    return new RollbackDetectionCounter(Math.max(number + 1, atLeast), number, cleared);
  }

  /** Returns the newer of two traces, which may come from different members. */
  public RollbackDetectionCounter max(RollbackDetectionCounter other) {
    RollbackDetectionCounter newer = number >= other.number ? this : other;
    return new RollbackDetectionCounter(
        newer.number, newer.before, Math.max(cleared, other.cleared));
  }

  /**
   * Encodes the trace at the end of the slot's last page.
   *
   * @param page the whole page, regardless of its position and limit
   */
  public void encodeInto(ByteBuffer page) {
    ByteBuffer b = page.duplicate().clear().order(ByteOrder.LITTLE_ENDIAN);
    int at = BitmapGeometry.PAGE_BYTES - BYTES;
    b.putLong(at, MAGIC).putLong(at + 8, number).putLong(at + 16, before).putLong(at + 24, cleared);
  }

  /** Decodes the trace at the end of the slot's last page. */
  public static RollbackDetectionCounter ofPage(ByteBuffer page) {
    return decode(page.duplicate().clear().position(BitmapGeometry.PAGE_BYTES - BYTES));
  }

  /**
   * Decodes a trace from the next {@link #BYTES} bytes of the buffer. Returns {@link #NONE} for
   * anything that is not a valid trace.
   */
  static RollbackDetectionCounter decode(ByteBuffer bytes) {
    ByteBuffer b = bytes.slice().order(ByteOrder.LITTLE_ENDIAN);
    if (b.remaining() < BYTES || b.getLong(0) != MAGIC) {
      return NONE;
    }
    RollbackDetectionCounter found =
        new RollbackDetectionCounter(b.getLong(8), b.getLong(16), b.getLong(24));
    boolean possible =
        found.before >= 0
            && found.number > found.before
            && found.cleared >= 0
            && found.cleared <= found.before;
    return possible ? found : NONE;
  }
}

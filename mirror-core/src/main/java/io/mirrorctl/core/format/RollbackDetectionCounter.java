package io.mirrorctl.core.format;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * A counter of the writes to a bitmap slot, stored on each member. The documentation and other
 * parts of the code call this counter the <em>trace</em>. The counter reveals that a disk has been
 * rolled back to an older state, for example by restoring a snapshot.
 *
 * <p>The counter is stored at the end of the slot's last page, in bytes that neither the bitmap nor
 * Linux uses. The counter increases with every write of that page. Each page write reaches all
 * members before the next write begins. After a crash, a member's counter is therefore at most one
 * write behind the counters of the other members. A member that lags by more than one write holds
 * an older state of the array.
 *
 * @param number the sequence number of the page write; 0 if the slot has no counter
 * @param before the sequence number that every member had when this write began
 * @param cleared the lowest sequence number that guarantees complete data. A member with at least
 *     this number has the data of every chunk whose bit was cleared
 */
public record RollbackDetectionCounter(long number, long before, long cleared) {
  /**
   * The value for a slot that has no counter, because another program or an older release of
   * mirrorctl wrote the slot.
   */
  public static final RollbackDetectionCounter NONE = new RollbackDetectionCounter(0, 0, 0);

  static final int BYTES = 32;
  private static final long MAGIC = 0x6563_6172_5472_694DL; // "MirTrace"

  /**
   * Returns whether a slot with the given number of chunks has room for the counter after the
   * bitmap bits.
   */
  public static boolean hasRoom(long chunks) {
    long end = BitmapGeometry.HEADER_BYTES + Math.ceilDiv(chunks, Long.SIZE) * Long.BYTES;
    return Math.floorMod(-end, (long) BitmapGeometry.PAGE_BYTES) >= BYTES;
  }

  public boolean isKnown() {
    return number != 0;
  }

  /**
   * Returns whether this counter shows that its disk is in an older state than the disk that has
   * the other counter. A counter that is only one write behind does not count as older, because a
   * crash can cause that lag.
   */
  public boolean isOlderThan(RollbackDetectionCounter other) {
    return isKnown() && number < other.number && number != other.before;
  }

  /**
   * Returns the counter for the next write of the bitmap page. In normal operation, all members
   * must have stored the current counter before this call. After a crash, it is sufficient that one
   * member has stored the current counter.
   */
  public RollbackDetectionCounter next(long atLeast) {
    return new RollbackDetectionCounter(Math.max(number + 1, atLeast), number, cleared);
  }

  /** Returns the newer of two counters, which may come from different members. */
  public RollbackDetectionCounter max(RollbackDetectionCounter other) {
    RollbackDetectionCounter newer = number >= other.number ? this : other;
    return new RollbackDetectionCounter(
        newer.number, newer.before, Math.max(cleared, other.cleared));
  }

  /**
   * Encodes the counter at the end of the slot's last page.
   *
   * @param page the whole page, regardless of its position and limit
   */
  public void encodeInto(ByteBuffer page) {
    ByteBuffer b = page.duplicate().clear().order(ByteOrder.LITTLE_ENDIAN);
    int at = BitmapGeometry.PAGE_BYTES - BYTES;
    b.putLong(at, MAGIC).putLong(at + 8, number).putLong(at + 16, before).putLong(at + 24, cleared);
  }

  /** Decodes the counter at the end of the slot's last page. */
  public static RollbackDetectionCounter ofPage(ByteBuffer page) {
    return decode(page.duplicate().clear().position(BitmapGeometry.PAGE_BYTES - BYTES));
  }

  /**
   * Decodes a counter from the next {@link #BYTES} bytes of the buffer. Returns {@link #NONE} if
   * the bytes are not a valid counter.
   */
  static RollbackDetectionCounter decode(ByteBuffer bytes) {
    ByteBuffer b = bytes.slice().order(ByteOrder.LITTLE_ENDIAN);
    if (b.remaining() < BYTES || b.getLong(0) != MAGIC) {
      return NONE;
    }
    RollbackDetectionCounter found =
        new RollbackDetectionCounter(b.getLong(8), b.getLong(16), b.getLong(24));
    boolean valid =
        found.before >= 0
            && found.number > found.before
            && found.cleared >= 0
            && found.cleared <= found.before;
    return valid ? found : NONE;
  }
}

package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord.Cause;

/**
 * A check that limits the size of a LUN record if the underlying store has little space. Initiators
 * can enlarge the record without bound by registering keys or by preventing medium removal. When
 * the record is nearly full, the check refuses new registrations and new requests to prevent medium
 * removal. The remaining space is kept for items that occur only once, such as the reservation. As
 * a result, a full record never prevents reserving, releasing or sanitizing the unit, or changing
 * its master.
 */
public final class LunRecordSizeLimit {
  /**
   * The number of bytes reserved for the items that occur at most once in a LUN record. These items
   * are the state of a SANITIZE command (including its overwrite pattern), a persistent
   * reservation, a RESERVE(6) reservation, the session that ejected the medium, the roles of the
   * heads, and the session that made the last change.
   */
  private static final int HEADROOM_BYTES = 12 << 10;

  /** The sense data for "insufficient registration resources". */
  static final Sense INSUFFICIENT_REGISTRATION_RESOURCES = new Sense(0x5, 0x5504);

  /** The sense data for "insufficient resources". */
  private static final Sense INSUFFICIENT_RESOURCES = new Sense(0x5, 0x5503);

  private LunRecordSizeLimit() {}

  /** Checks that a command's resulting record fits within the size limit. */
  public static void check(LunRecord old, LunRecord updated, Cause cause, int maxBytes)
      throws CheckCondition {
    boolean mayGrowUnbounded =
        cause == Cause.REGISTER
            || updated.volatileState().preventing().size()
                > old.volatileState().preventing().size();
    if (mayGrowUnbounded
        && maxBytes < Integer.MAX_VALUE
        && length(updated) > Math.max(maxBytes - HEADROOM_BYTES, length(old))) {
      throw new CheckCondition(
          cause == Cause.REGISTER ? INSUFFICIENT_REGISTRATION_RESOURCES : INSUFFICIENT_RESOURCES);
    }
  }

  /**
   * Returns the encoded size in bytes, which equals the length of the encoded text because all its
   * characters are ASCII.
   */
  private static int length(LunRecord record) {
    return LunRecordCodec.encode(record).length();
  }
}

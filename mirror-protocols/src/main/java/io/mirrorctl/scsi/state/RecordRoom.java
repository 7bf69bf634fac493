package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord.Cause;

/**
 * Refuses what initiators add to a unit's record that is kept where texts may not be long. Of their
 * registrations and holds there may be many; room for all else, of which there is one each, stays
 * free, so that the unit can always be reserved, released, wiped and given another master.
 */
public final class RecordRoom {
  /**
   * A SANITIZE with its pattern, a reservation, two holds, the roles, and the session that made the
   * last change.
   */
  private static final int RESERVE = 12 << 10;

  /** Insufficient registration resources. */
  static final Sense FOR_REGISTRATION = new Sense(0x5, 0x5504);

  /** Insufficient resources. */
  private static final Sense FOR_HOLD = new Sense(0x5, 0x5503);

  private RecordRoom() {}

  /** Returns if there is room for what a command makes of a record. */
  public static void check(LunRecord old, LunRecord now, Cause cause, int mostBytes)
      throws CheckCondition {
    boolean addsOneOfMany = cause == Cause.REGISTER || cause == Cause.HOLD;
    if (addsOneOfMany
        && mostBytes < Integer.MAX_VALUE
        && length(now) > Math.max(mostBytes - RESERVE, length(old))) {
      throw new CheckCondition(cause == Cause.REGISTER ? FOR_REGISTRATION : FOR_HOLD);
    }
  }

  /** All characters are ASCII. */
  private static int length(LunRecord record) {
    return LunRecordCodec.encode(record).length();
  }
}

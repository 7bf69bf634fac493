package io.mirrorctl.scsi.state;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.LunRecord.Change;
import io.mirrorctl.scsi.state.Reservations.Reservation;
import java.util.Optional;

/** Records and nexuses for tests. */
public final class LunRecords {
  static final TargetPort PORT = new TargetPort("iqn.2026-01.org.example:disks", 1);
  public static final NexusSession ALICE =
      session("iqn.2026-01.org.example:alice", 0x23d000000L, 1);
  public static final NexusSession BOB = session("iqn.2026-01.org.example:bob", 0x23d000001L, 2);
  public static final NexusSession CAROL =
      session("iqn.2026-01.org.example:carol", 0x23d000002L, 3);

  public static final LunRecord FRESH =
      new LunRecord(
          1,
          0x3123456789abcdefL,
          ModePageSettings.DEFAULT,
          ModePageSettings.DEFAULT,
          Optional.empty(),
          Reservations.NONE,
          VolatileLunState.NONE,
          LunMasterAssignment.NONE,
          new Change(Cause.START, Optional.empty()));

  /** A record in which every field is set. */
  static final LunRecord FULL =
      new LunRecord(
          7,
          0x3123456789abcdefL,
          new ModePageSettings(true, false),
          new ModePageSettings(false, true),
          Optional.of(new SanitizeState(1, true, false, 3, "00ff", 2048, 4096, false)),
          new Reservations(
              -2,
              ImmutableMap.of(ALICE.registrant(), 0xabcL, BOB.registrant(), -1L),
              Optional.of(
                  new Reservation(
                      ReservationType.EXCLUSIVE_ACCESS, Optional.of(BOB.registrant())))),
          new VolatileLunState(Optional.of(ALICE), ImmutableSet.of(BOB, CAROL), Optional.of(CAROL)),
          new LunMasterAssignment(
              Optional.of(2), Optional.of(new LunMasterAssignment.Master(1, 0x77))),
          new Change(Cause.PREEMPT, Optional.of(BOB)));

  private LunRecords() {}

  public static NexusSession session(String initiator, long isid, long number) {
    return new NexusSession(new Registrant(new InitiatorPort(initiator, isid), PORT), 0x77, number);
  }

  /** Returns a change with the given cause, made by the given nexus. */
  public static Change by(Cause cause, NexusSession who) {
    return new Change(cause, Optional.of(who));
  }
}

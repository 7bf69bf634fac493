package io.mirrorctl.scsi;

import io.mirrorctl.core.block.ClientLease;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;

/**
 * The two units that a copy is about, which may be one. Each piece of the copy enters both, in the
 * order that all commands follow when they enter several units, and is judged by their records as a
 * read of the one and a write of the other.
 */
final class CopyUnits {
  /** COPY ABORTED: a unit has refused or failed its part. */
  private static final Sense TARGET_FAILED = new Sense(0xa, 0x0d01);

  /** COPY ABORTED: this head does not serve a unit now. */
  private static final Sense NOT_REACHABLE = new Sense(0xa, 0x0d02);

  private static final UnitAttentions NOT_TOLD = new UnitAttentions();

  private final NexusSession who;
  private final LogicalUnit from;
  private final LogicalUnit to;

  CopyUnits(NexusSession who, LogicalUnit from, LogicalUnit to) {
    this.who = who;
    this.from = from;
    this.to = to;
  }

  /** A part of the copy. */
  @FunctionalInterface
  interface Piece {
    void run() throws IOException;
  }

  /**
   * Runs a piece while neither record changes.
   *
   * @throws CheckCondition if a unit does not let it happen
   */
  void run(Piece piece) throws Refusal, IOException {
    boolean fromFirst = from.shape().identity().compareTo(to.shape().identity()) <= 0;
    List<LogicalUnit> inOrder =
        from == to ? List.of(to) : fromFirst ? List.of(from, to) : List.of(to, from);
    var entered = new ArrayList<LogicalUnit>();
    try {
      for (LogicalUnit unit : inOrder) {
        LunRecord record = unit.state().enter();
        entered.add(unit);
        judge(record, unit, unit == to ? Access.WRITE : Access.READ);
      }
      piece.run();
    } catch (ClientLease.OverException e) {
      throw e;
    } catch (IOException e) {
      throw new CheckCondition(TARGET_FAILED);
    } catch (InterruptedException e) {
      throw Refusal.interrupted();
    } finally {
      entered.forEach(unit -> unit.state().leave());
    }
  }

  private void judge(LunRecord record, LogicalUnit unit, Access access) throws CheckCondition {
    if (unit.isElsewhere(record)
        || !unit.shownGroups().of(record, who.registrant().port()).state().isActive()) {
      throw new CheckCondition(NOT_REACHABLE);
    }
    try {
      Admission.check(record, access, unit.shape().readOnly(), who, NOT_TOLD);
    } catch (Refusal e) {
      throw new CheckCondition(TARGET_FAILED);
    }
  }
}

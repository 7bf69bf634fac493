package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.protocol.Span;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.protocol.UnmapList;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/** What an initiator wants, by its CDB: which command, of which unit, about which blocks. */
sealed class ScsiRequest permits ScsiTask {
  static final ByteBuffer NO_DATA = ByteBuffer.allocate(0);

  private final TargetNexus nexus;
  private final @Nullable UnitNexus unit;
  private final Cdb cdb;
  private final Opcode opcode;
  private final @Nullable Refusal malformed;
  private final long first;
  private final long blocks;
  private long unitBlocks;

  /** The blocks that its data name, once these are here; null if its CDB names them. */
  private volatile @Nullable UnmapList listed;

  /**
   * @param unit null if there is none at this LUN
   */
  ScsiRequest(TargetNexus nexus, @Nullable UnitNexus unit, Cdb cdb) {
    this.nexus = nexus;
    this.unit = unit;
    this.cdb = cdb;
    Opcode row = Opcodes.UNKNOWN;
    Refusal wrong = null;
    try {
      row = Opcodes.of(cdb, unit == null ? null : unit.unit());
      row.check(cdb);
    } catch (Refusal e) {
      wrong = e;
    }
    this.opcode = row;
    this.malformed = wrong;
    this.first = row.span().first(cdb);
    this.blocks = row.span().blocks(cdb);
  }

  /** Why the table of commands refuses the CDB; null if it does not. */
  @Nullable Refusal malformed() {
    return malformed;
  }

  TargetNexus nexus() {
    return nexus;
  }

  /** Our port by which it came. */
  TargetPort port() {
    return nexus.session().registrant().port();
  }

  /**
   * Whether there is a unit at its LUN; of the others only {@link Access#IDENTITY} gets this far.
   */
  boolean hasUnit() {
    return unit != null;
  }

  LogicalUnit unit() {
    return unitNexus().unit();
  }

  UnitNexus unitNexus() {
    Invariant.check(unit != null, "%s has no unit", opcode);
    return requireNonNull(unit);
  }

  Opcode opcode() {
    return opcode;
  }

  Cdb cdb() {
    return cdb;
  }

  /** The first block that the CDB names. */
  long first() {
    return first;
  }

  /** How many blocks it names. */
  long blocks() {
    return blocks;
  }

  /** Notes which blocks the data name, if the CDB does not. */
  void readList(@Nullable ByteBuffer given) {
    if (opcode.lists()) {
      listed = UnmapList.named(given == null ? NO_DATA : given);
    }
  }

  /** Whether it may be about one of the blocks from {@code from} on and before {@code end}. */
  boolean overlaps(long from, long end) {
    UnmapList list = listed;
    if (list != null) {
      return list.overlaps(from, end);
    }
    boolean isOpen = blocks == 0; // up to the unit's end
    return first < end && (isOpen || from < first + blocks);
  }

  /** How many there are from the first one to the unit's end. */
  long blocksToEnd() {
    return unitBlocks - first;
  }

  /** The first of them, as an offset in the device. */
  long offset() {
    return first * unit().blockSize();
  }

  /** Their bytes. */
  long bytes() {
    return blocks * unit().blockSize();
  }

  /** Looks how large the unit is, and whether the command's range lies inside. */
  void checkRange() throws CheckCondition {
    unitBlocks = unit().blocks();
    boolean inside = first >= 0 && first <= unitBlocks && blocks <= unitBlocks - first;
    if (unitBlocks > 0 && opcode.span() != Span.NONE && !inside) { // without blocks: not ready
      throw new CheckCondition(Sense.LBA_OUT_OF_RANGE);
    }
  }

  /** The size of the unit at the last {@link #checkRange}; 0 if it was not known. */
  long unitBlocks() {
    return unitBlocks;
  }

  /** The refusal of the number of blocks in its CDB. */
  CheckCondition wrongLength() {
    return new CheckCondition(Sense.inCdb(opcode.span().blocksAt()));
  }

  /** The command with its nexus and unit, for the log. */
  String describe() {
    return "%s: %s".formatted(unit, this);
  }

  @Override
  public String toString() {
    return opcode.span() == Span.NONE
        ? opcode.name()
        : "%s of %d blocks at %d".formatted(opcode.name(), blocks, first);
  }
}

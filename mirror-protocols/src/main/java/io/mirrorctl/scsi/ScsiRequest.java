package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.CdbLayout;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.protocol.UnmapList;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/**
 * A decoded SCSI request: the command, the addressed unit, and the blocks that the CDB specifies.
 */
sealed class ScsiRequest permits ScsiTask {
  static final ByteBuffer NO_DATA = ByteBuffer.allocate(0);

  private final InitiatorTargetNexus nexus;
  private final @Nullable LunNexusState unit;
  private final Cdb cdb;
  private final ScsiCommandDefinition definition;
  private final @Nullable ScsiStatusException cdbError;
  private final long firstBlock;
  private final long blocks;
  private long unitBlocks;

  /**
   * The list of blocks from the command's data. The list is null until the data has arrived. It
   * stays null for a command whose CDB specifies the block range.
   */
  private volatile @Nullable UnmapList unmapList;

  /**
   * Decodes a CDB.
   *
   * @param unit the addressed unit, or null if there is none at this LUN
   */
  ScsiRequest(InitiatorTargetNexus nexus, @Nullable LunNexusState unit, Cdb cdb) {
    this.nexus = nexus;
    this.unit = unit;
    this.cdb = cdb;
    ScsiCommandDefinition row = OpcodeTable.UNKNOWN;
    ScsiStatusException error = null;
    try {
      row = OpcodeTable.of(cdb, unit == null ? null : unit.unit());
      row.check(cdb);
    } catch (ScsiStatusException e) {
      error = e;
    }
    this.definition = row;
    this.cdbError = error;
    this.firstBlock = row.layout().firstBlock(cdb);
    this.blocks = row.layout().blocks(cdb);
  }

  /** Returns the error for an invalid or unsupported CDB, or null if the CDB is valid. */
  @Nullable ScsiStatusException cdbError() {
    return cdbError;
  }

  InitiatorTargetNexus nexus() {
    return nexus;
  }

  /** Returns the target port through which the command arrived. */
  TargetPort port() {
    return nexus.session().registrant().port();
  }

  /**
   * Returns whether a unit exists at the command's LUN. Without a unit, only {@link
   * CommandAccessType#IDENTITY} commands are executed.
   */
  boolean hasUnit() {
    return unit != null;
  }

  LogicalUnit unit() {
    return unitNexus().unit();
  }

  LunNexusState unitNexus() {
    Invariant.check(unit != null, "%s has no unit", definition);
    return requireNonNull(unit);
  }

  ScsiCommandDefinition definition() {
    return definition;
  }

  Cdb cdb() {
    return cdb;
  }

  /** Returns the first block that the CDB specifies. */
  long firstBlock() {
    return firstBlock;
  }

  /** Returns the number of blocks that the CDB specifies. */
  long blocks() {
    return blocks;
  }

  /**
   * Reads the list of blocks from the command's data. This method applies only to commands that
   * list their blocks in the data instead of the CDB.
   */
  void readUnmapList(@Nullable ByteBuffer data) {
    if (definition.hasUnmapList()) {
      unmapList = UnmapList.readUnchecked(data == null ? NO_DATA : data);
    }
  }

  /**
   * Returns whether the command might address a block from {@code from} (inclusive) to {@code end}
   * (exclusive).
   */
  boolean overlaps(long from, long end) {
    UnmapList list = unmapList;
    if (list != null) {
      return list.overlaps(from, end);
    }
    boolean openEnded = blocks == 0; // The range extends to the end of the unit.
    return firstBlock < end && (openEnded || from < firstBlock + blocks);
  }

  /** Returns the number of blocks from the command's first block to the end of the unit. */
  long blocksToEnd() {
    return unitBlocks - firstBlock;
  }

  /** Returns the byte offset of the first block in the device. */
  long offset() {
    return firstBlock * unit().blockSize();
  }

  /** Returns the total size, in bytes, of the addressed blocks. */
  long bytes() {
    return blocks * unit().blockSize();
  }

  /** Reads the size of the unit and checks that the command's range is within it. */
  void checkRange() throws CheckCondition {
    unitBlocks = unit().blocks();
    boolean inside =
        firstBlock >= 0 && firstBlock <= unitBlocks && blocks <= unitBlocks - firstBlock;
    // A unit without blocks is not ready.
    if (unitBlocks > 0 && definition.layout() != CdbLayout.NONE && !inside) {
      throw new CheckCondition(Sense.LBA_OUT_OF_RANGE);
    }
  }

  /**
   * Returns the unit's size in blocks, as read by the last call to {@link #checkRange}. Returns 0
   * if {@code checkRange} could not determine the size.
   */
  long unitBlocks() {
    return unitBlocks;
  }

  /** Returns the error for a CDB that specifies an invalid number of blocks. */
  CheckCondition invalidLengthError() {
    return new CheckCondition(Sense.invalidCdbField(definition.layout().countOffset()));
  }

  /** Returns a description of the command, its nexus and its unit for the log. */
  String describe() {
    return "%s: %s".formatted(unit, this);
  }

  @Override
  public String toString() {
    return definition.layout() == CdbLayout.NONE
        ? definition.name()
        : "%s of %d blocks at %d".formatted(definition.name(), blocks, firstBlock);
  }
}

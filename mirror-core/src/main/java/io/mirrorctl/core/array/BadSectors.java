package io.mirrorctl.core.array;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;

/** A member that logs its bad blocks holds what it was to hold, but for these sectors. */
final class BadSectors extends DeviceException {
  private static final long serialVersionUID = 1L;

  private final transient BadBlockLog sectors;

  /**
   * @param sectors of the array; those beside them count too, so that each sector is read from the
   *     same member whatever is read with it
   */
  BadSectors(Member member, BadBlockLog sectors, IOException cause) {
    super(
        IoFailure.MEDIUM,
        "%s does not hold sectors %s: %s".formatted(member, sectors.ranges(), cause.getMessage()),
        cause);
    var array = new SectorRange(0, member.superblock().size());
    this.sectors = sectors.inUnitsOf(BadBlocks.PIECE_SECTORS).and(BadBlockLog.of(array));
  }

  /** The sectors that a failed operation reports; empty if it failed as a whole. */
  static BadBlockLog of(Legs.Failure failure) {
    return failure.cause() instanceof BadSectors bad ? bad.sectors : BadBlockLog.EMPTY;
  }
}

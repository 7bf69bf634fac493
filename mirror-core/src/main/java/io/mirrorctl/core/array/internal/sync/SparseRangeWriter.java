package io.mirrorctl.core.array.internal.sync;

import io.mirrorctl.core.array.SyncSpace.Economy;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BlankDiskScanner;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * Writes a range that has been read from the source of a copy, and zeroes the parts in which the
 * source has holes. The caller has locked the range.
 */
record SparseRangeWriter(SectorRange range, ByteBuffer data, List<SectorRange> sourceHoles) {
  /**
   * The unit in which holes between data are normally preserved. Smaller holes are filled with
   * zeroes, because each hole costs two requests.
   */
  private static final long HOLE_UNIT_SECTORS = (64 << 10) / SectorRange.SECTOR_BYTES;

  private static final long BLOCK_SECTORS = 4096 / SectorRange.SECTOR_BYTES;

  void writeTo(MirrorLeg leg, Economy economy) throws IOException {
    // Bad blocks leave the log after the copy, so they must really be written.
    boolean saves =
        economy != Economy.NONE && leg.member().canRead(range.startBytes(), range.lengthBytes());
    BadBlockLog zeroes = zeroes(saves ? BLOCK_SECTORS : HOLE_UNIT_SECTORS);
    BadBlockLog written = BadBlockLog.of(range).without(zeroes);
    if (saves) {
      BadBlockLog ownHoles = holesIn(ParallelMemberIo.holes(leg, range), BLOCK_SECTORS);
      zeroes = zeroes.without(ownHoles);
      if (economy == Economy.HOLES_AND_SHARED_BLOCKS && !written.without(ownHoles).isEmpty()) {
        written = written.without(equalBlocks(leg).without(ownHoles));
      }
    }
    for (SectorRange hole : zeroes.ranges()) {
      leg.member().writeZeroes(hole.startBytes(), hole.lengthBytes(), WriteOption.NONE);
    }
    for (SectorRange part : written.ranges()) {
      leg.member().write(part.startBytes(), partOf(data, part), WriteOption.NONE);
    }
  }

  private BadBlockLog zeroes(long unitSectors) {
    return BadBlockLog.of(
        holesIn(sourceHoles, unitSectors).ranges().stream()
            .filter(hole -> BlankDiskScanner.isZero(partOf(data, hole)))
            .toList());
  }

  /** Returns the whole units that the given holes cover. */
  private BadBlockLog holesIn(List<SectorRange> holes, long unitSectors) {
    BadBlockLog all = BadBlockLog.of(range);
    return all.without(all.without(BadBlockLog.of(holes)).alignedTo(unitSectors));
  }

  /** Returns the blocks that a target already has. An unreadable target has none. */
  private BadBlockLog equalBlocks(MirrorLeg leg) throws IOException {
    ByteBuffer found = AlignedBuffers.shared().acquire((int) range.lengthBytes());
    try {
      leg.member().read(range.startBytes(), found.duplicate());
      List<SectorRange> equal = new ArrayList<>();
      for (long at = range.start(); at < range.end(); at += BLOCK_SECTORS) {
        var block = new SectorRange(at, Math.min(range.end(), at + BLOCK_SECTORS));
        if (partOf(found, block).equals(partOf(data, block))) {
          equal.add(block);
        }
      }
      return BadBlockLog.of(equal);
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM && e.failure() != IoFailure.OTHER) {
        throw e;
      }
      return BadBlockLog.EMPTY;
    } finally {
      AlignedBuffers.shared().release(found);
    }
  }

  private ByteBuffer partOf(ByteBuffer whole, SectorRange part) {
    return whole.slice((int) (part.startBytes() - range.startBytes()), (int) part.lengthBytes());
  }
}

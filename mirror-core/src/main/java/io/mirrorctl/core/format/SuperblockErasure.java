package io.mirrorctl.core.format;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;

/**
 * A utility that erases md superblocks from a disk, so that the disk is no longer recognized as a
 * member. Superblocks of all versions are erased, including damaged ones. The data and the bitmap
 * are not changed.
 */
public final class SuperblockErasure {
  private SuperblockErasure() {}

  /**
   * Returns the locations of all md superblocks on the device, including invalid ones that merely
   * have md's magic number. If the device is a version 1.2 member, superblocks inside its data area
   * are omitted, because they are part of the array's contents.
   */
  public static ImmutableList<SectorRange> find(BlockDevice device) throws IOException {
    var reader = new AlignedReader(device);
    var locations = new ArrayList<SectorRange>();
    ImmutableList<SuperblockReadResult> reads = SuperblockLocator.readAllLocations(reader);
    long[] sectors = SuperblockLocator.sectorsOfVersion1(reader.deviceSectors());
    for (int i = 0; i < sectors.length; i++) {
      if (!(reads.get(i) instanceof SuperblockReadResult.Absent)) {
        locations.add(block(sectors[i]));
      }
    }
    SuperblockLocator.findVersion090(reader).ifPresent(sector -> locations.add(block(sector)));
    if (reads.getFirst() instanceof SuperblockReadResult.Valid(Superblock member)) {
      locations.removeIf(SectorRange.ofLength(member.dataOffset(), member.size())::overlaps);
    }
    return ImmutableList.copyOf(locations);
  }

  /** Returns the location of a version 1.2 superblock, regardless of what is stored there. */
  public static SectorRange defaultLocation() {
    return block(Superblock.SUPER_OFFSET);
  }

  private static SectorRange block(long sector) {
    return SectorRange.ofLength(sector, SuperblockRules.BLOCK_SECTORS);
  }

  /**
   * Durably overwrites a range with zeroes. If the range covers only part of a device block, the
   * rest of the block is read and written back. Other writers must not modify that block in the
   * meantime.
   */
  public static void erase(BlockDevice device, SectorRange location) throws IOException {
    int minimum = device.blockSizes().minimum();
    long end = Math.min(location.startBytes() + location.lengthBytes(), device.sizeBytes());
    long from = location.startBytes() / minimum * minimum;
    long to = Math.ceilDiv(end, (long) minimum) * minimum;
    ByteBuffer blocks = AlignedBuffers.shared().acquire(Math.toIntExact(to - from));
    try {
      device.read(from, blocks);
      for (long at = location.startBytes(); at < end; at++) {
        blocks.put((int) (at - from), (byte) 0);
      }
      device.write(from, blocks.flip(), WriteOption.ONLY_DURABLE);
    } finally {
      AlignedBuffers.shared().release(blocks);
    }
  }
}

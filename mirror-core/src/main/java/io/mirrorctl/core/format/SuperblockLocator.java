package io.mirrorctl.core.format;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Optional;

/**
 * Searches a device for a version 1.2 superblock. If there is none, searches for a superblock of
 * another version.
 */
public final class SuperblockLocator {
  private SuperblockLocator() {}

  static SuperblockReadResult find(AlignedReader reader) throws IOException {
    SuperblockReadResult read = readAt(reader, Superblock.SUPER_OFFSET);
    if (!(read instanceof SuperblockReadResult.Absent)) {
      return read;
    }
    for (SuperblockReadResult elsewhere : readAllLocations(reader)) {
      if (elsewhere instanceof SuperblockReadResult.Unsupported) {
        return elsewhere;
      }
    }
    return findVersion090(reader)
        .<SuperblockReadResult>map(sector ->
            new SuperblockReadResult.Absent(
                "metadata version 0.90 at sector %s; only version 1.2 is supported"
                    .formatted(sector)))
        .orElse(read);
  }

  /**
   * Reads every location at which a version 1 superblock may be stored. The location for version
   * 1.2 is read first.
   */
  public static ImmutableList<SuperblockReadResult> readAllLocations(AlignedReader reader)
      throws IOException {
    var reads = ImmutableList.<SuperblockReadResult>builder();
    for (long sector : sectorsOfVersion1(reader.deviceSectors())) {
      reads.add(readAt(reader, sector));
    }
    return reads.build();
  }

  /**
   * Returns the sectors at which versions 1.2, 1.1 and 1.0 store their superblocks on a device of
   * the given size.
   */
  static long[] sectorsOfVersion1(long deviceSectors) {
    long last = version10Sector(deviceSectors);
    return last < 0
        ? new long[] {Superblock.SUPER_OFFSET, 0}
        : new long[] {Superblock.SUPER_OFFSET, 0, last};
  }

  private static SuperblockReadResult readAt(AlignedReader reader, long sector) throws IOException {
    return SuperblockCodec.decode(
        reader.read(sector * SectorRange.SECTOR_BYTES, SuperblockCodec.BLOCK_BYTES),
        sector,
        reader.deviceSectors());
  }

  /**
   * Returns the sector at which version 1.0 stores its superblock, or a negative value if the
   * device is too small.
   */
  static long version10Sector(long deviceSectors) {
    return deviceSectors < 24 ? -1 : (deviceSectors - 16) & ~7L;
  }

  /**
   * Returns the sector of a version 0.90 superblock, if there is one. A version 0.90 superblock has
   * the byte order of the host that wrote it.
   */
  public static Optional<Long> findVersion090(AlignedReader reader) throws IOException {
    long sector = (reader.deviceSectors() & ~127L) - 128;
    if (sector < 0) {
      return Optional.empty();
    }
    ByteBuffer b = reader.read(sector * SectorRange.SECTOR_BYTES, SectorRange.SECTOR_BYTES);
    boolean found =
        isVersion090(b.order(ByteOrder.LITTLE_ENDIAN))
            || isVersion090(b.order(ByteOrder.BIG_ENDIAN));
    return found ? Optional.of(sector) : Optional.empty();
  }

  private static boolean isVersion090(ByteBuffer b) {
    return b.getInt(0) == SuperblockCodec.MAGIC && b.getInt(4) == 0;
  }
}

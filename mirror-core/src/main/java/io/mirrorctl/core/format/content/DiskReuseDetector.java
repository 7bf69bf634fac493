package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockLocator;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.format.SuperblockRules;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * A detector of former member disks that may have been reused for something else, such as a
 * partition table or a storage pool. Reusing a disk often leaves its old md superblock (version
 * 1.2) intact.
 *
 * <p>The detector examines only the areas that md does not write: the 4096 bytes before the
 * superblock, the gap before the data, and the space after the data. Anything within the data area
 * belongs to the array. Some formats always overwrite the md superblock when they are created on a
 * disk. If the superblock is intact, the detector ignores the signatures of such formats, because
 * they must be older than the array. The detector also ignores a storage pool that was last written
 * before the array was created. An MBR is a sign of reuse, unless the data in its partitions shows
 * that the MBR predates the array; see {@link StaleMbrDetector}.
 */
public final class DiskReuseDetector {
  private static final SectorRange SUPERBLOCK =
      SectorRange.ofLength(Superblock.SUPER_OFFSET, SuperblockRules.BLOCK_SECTORS);

  private DiskReuseDetector() {}

  /**
   * Returns a human-readable description of what the disk has been reused for. Returns empty if the
   * disk is not a member or shows no sign of reuse.
   *
   * @param metadata the metadata of this device
   * @throws IOException if the device cannot be read
   */
  public static Optional<String> find(BlockDevice device, MemberMetadata metadata)
      throws IOException {
    if (!(metadata.superblock() instanceof SuperblockReadResult.Valid(Superblock member))) {
      return Optional.empty();
    }
    var reader = AlignedReader.ignoringBadSectors(device);
    UnusedMemberRanges unused = UnusedMemberRanges.of(metadata, member);
    Optional<String> found = findNewerArray(reader, member);
    if (found.isPresent() || unused.isBlank(reader)) {
      return found;
    }
    found = PartitionTables.findOnMember(reader, member);
    if (found.isEmpty()) {
      found = findPool(unused, reader, member);
    }
    return found.isPresent() ? found : BlkidProbe.findOnMember(unused, reader);
  }

  private static Optional<String> findPool(
      UnusedMemberRanges unused, AlignedReader reader, Superblock member) throws IOException {
    for (DiskContentSignature signature :
        DiskContentSignature.find(reader, sectors -> unused.contains(sectors))) {
      boolean older =
          signature.overwritesSuperblock()
              || (signature.isLvm()
                  && VolumeManagerLabels.lvmMetadataOverlaps(
                      reader, signature.offset() / SectorRange.SECTOR_BYTES, SUPERBLOCK));
      if (!older) {
        return Optional.of(signature.description());
      }
    }
    OptionalLong zfsWriteTime = VolumeManagerLabels.zfsLastWriteTime(reader, unused);
    boolean isNewer =
        zfsWriteTime.isPresent()
            && (zfsWriteTime.getAsLong() == 0
                || zfsWriteTime.getAsLong() >= member.ctimeInstant().getEpochSecond());
    return isNewer ? Optional.of(VolumeManagerLabels.ZFS_DESCRIPTION) : Optional.empty();
  }

  /**
   * Searches the disk for a newer superblock of another array. The other superblock must be at a
   * different location and must have a later update time than the member's superblock.
   */
  private static Optional<String> findNewerArray(AlignedReader reader, Superblock member)
      throws IOException {
    return SuperblockLocator.readAllLocations(reader).stream()
        .flatMap(read -> read.examinable().stream())
        .filter(other ->
            !other.setUuid().equals(member.setUuid())
                && other.utimeInstant().isAfter(member.utimeInstant()))
        .map(ExistingDataDetector::describe)
        .findFirst();
  }

  /**
   * Erases all areas that {@link #find} examines for signs of reuse. The metadata and data areas
   * are not changed.
   */
  public static void erase(BlockDevice device, MemberMetadata metadata) throws IOException {
    if (metadata.superblock() instanceof SuperblockReadResult.Valid(Superblock member)) {
      UnusedMemberRanges.of(metadata, member).clear(device);
    }
  }

  /**
   * Erases signs of reuse like {@link #erase}, on a disk that is about to become a member. The new
   * member's data will start at sector {@code dataOffset}. Call this method before anything is
   * written to the disk.
   */
  public static void eraseForNewMember(BlockDevice device, long dataOffset) throws IOException {
    UnusedMemberRanges.ofNewMember(dataOffset, device.sizeBytes() / SectorRange.SECTOR_BYTES)
        .clear(device);
  }
}

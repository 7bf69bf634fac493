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
 * Detects whether a former member disk may have been reused for something else, such as a partition
 * table or a storage pool. Creating these often leaves the version 1.2 superblock intact, although
 * the superblock is then obsolete.
 *
 * <p>Only the areas that md does not write are examined: the 4096 bytes before the superblock, the
 * gap before the data, and the space after the data. Anything within the data area belongs to the
 * array. A format that would have overwritten the superblock must be older than the superblock, and
 * is ignored. A pool that was last written before the array was created is also ignored. An MBR
 * counts as reuse unless the contents of its partitions show that the MBR is older than the array;
 * see {@link StaleMbrDetector}.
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
    UnusedMemberRanges free = UnusedMemberRanges.of(metadata, member);
    Optional<String> found = findArray(reader, member);
    if (found.isPresent() || free.isBlank(reader)) {
      return found;
    }
    found = PartitionTables.findBesideSuperblock(reader, member);
    if (found.isEmpty()) {
      found = findPool(free, reader, member);
    }
    return found.isPresent() ? found : BlkidProbe.findBesideSuperblock(free, reader);
  }

  private static Optional<String> findPool(
      UnusedMemberRanges free, AlignedReader reader, Superblock member) throws IOException {
    for (DiskContentSignature signature :
        DiskContentSignature.find(reader, sectors -> free.contains(sectors))) {
      boolean older =
          signature.takesSector8()
              || (signature.isLvm()
                  && VolumeManagerLabels.lvmTextWasIn(
                      reader, signature.offset() / SectorRange.SECTOR_BYTES, SUPERBLOCK));
      if (!older) {
        return Optional.of(signature.what());
      }
    }
    OptionalLong written = VolumeManagerLabels.zfsWritten(reader, free);
    boolean later =
        written.isPresent()
            && (written.getAsLong() == 0
                || written.getAsLong() >= member.ctimeInstant().getEpochSecond());
    return later ? Optional.of(VolumeManagerLabels.ZFS) : Optional.empty();
  }

  /**
   * Finds the superblock of another array, stored at a different location, that was updated more
   * recently than the member's superblock.
   */
  private static Optional<String> findArray(AlignedReader reader, Superblock member)
      throws IOException {
    return SuperblockLocator.everywhere(reader).stream()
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
   * Like {@link #erase}, for a disk that is about to become a member with its data at the given
   * sector. Must be called before anything is written to the disk.
   */
  public static void eraseBefore(BlockDevice device, long dataOffset) throws IOException {
    UnusedMemberRanges.before(dataOffset, device.sizeBytes() / SectorRange.SECTOR_BYTES)
        .clear(device);
  }
}

package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.format.SuperblockRules;
import io.mirrorctl.core.format.SuperblockSearch;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * Detects whether another owner may have taken over a disk after it was a member. A version 1.2
 * superblock survives many partition tables and pools that are created on the disk later, and is
 * then obsolete.
 *
 * <p>Only the areas that md does not write are examined: the 4096 bytes before the superblock, the
 * gap before the data, and the space after the data. Anything within the data belongs to the array.
 * An owner that would have overwritten the superblock must have preceded it, and is ignored. So is
 * a pool that was last written before the array was created. An MBR counts unless the contents of
 * its partitions show that the MBR is older; see {@link MbrAgeCheck}.
 */
public final class DiskReuseDetector {
  private static final SectorRange SUPERBLOCK =
      SectorRange.ofLength(Superblock.SUPER_OFFSET, SuperblockRules.BLOCK_SECTORS);

  private DiskReuseDetector() {}

  /**
   * Returns a human-readable description of a later owner, or empty if the disk is not a member or
   * there is no sign of such an owner.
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
    UnusedRanges free = UnusedRanges.of(metadata, member);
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
      UnusedRanges free, AlignedReader reader, Superblock member) throws IOException {
    for (Signature signature : Signature.find(reader, sectors -> free.contains(sectors))) {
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
   * Finds another array that the disk has joined since, with a superblock at a different location.
   */
  private static Optional<String> findArray(AlignedReader reader, Superblock member)
      throws IOException {
    return SuperblockSearch.everywhere(reader).stream()
        .flatMap(read -> read.examinable().stream())
        .filter(other ->
            !other.setUuid().equals(member.setUuid())
                && other.utimeInstant().isAfter(member.utimeInstant()))
        .map(ForeignData::describe)
        .findFirst();
  }

  /**
   * Erases all areas in which an owner would be detected. The metadata and data areas are not
   * changed.
   */
  public static void erase(BlockDevice device, MemberMetadata metadata) throws IOException {
    if (metadata.superblock() instanceof SuperblockReadResult.Valid(Superblock member)) {
      UnusedRanges.of(metadata, member).clear(device);
    }
  }

  /**
   * Like {@link #erase}, for a disk that is about to become a member with its data at the given
   * sector. Must be called before anything is written to the disk.
   */
  public static void eraseBefore(BlockDevice device, long dataOffset) throws IOException {
    UnusedRanges.before(dataOffset, device.sizeBytes() / SectorRange.SECTOR_BYTES).clear(device);
  }
}

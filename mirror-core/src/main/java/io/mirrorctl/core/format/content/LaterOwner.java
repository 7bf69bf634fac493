package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockRead;
import io.mirrorctl.core.format.SuperblockRules;
import io.mirrorctl.core.format.SuperblockSearch;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * An owner that may have taken a disk after it was a member: a superblock of version 1.2 survives
 * many a partition table and pool that was put on the disk later, and what it says is history then.
 *
 * <p>Looked at is what md does not write: the 4096 bytes before the superblock, the gap before the
 * data, the space after the data. What lies in the data belongs to the array. An owner that would
 * have overwritten the superblock was there before it, and does not count; nor does a pool that was
 * last written before the array was made. An MBR counts unless the content of its partitions shows
 * that the MBR is older; see {@link TableAge}.
 */
public final class LaterOwner {
  private static final SectorRange SUPERBLOCK =
      SectorRange.ofLength(Superblock.SUPER_OFFSET, SuperblockRules.BLOCK_SECTORS);

  private LaterOwner() {}

  /**
   * What was found, for people; empty if the disk is no member, or nothing speaks against it.
   *
   * @param metadata of this device
   * @throws IOException if the device cannot be read
   */
  public static Optional<String> find(BlockDevice device, MemberMetadata metadata)
      throws IOException {
    if (!(metadata.superblock() instanceof SuperblockRead.Valid(Superblock member))) {
      return Optional.empty();
    }
    var reader = AlignedReader.pastBadSectors(device);
    FreePlaces free = FreePlaces.of(metadata, member);
    Optional<String> found = findArray(reader, member);
    if (found.isPresent() || free.isBlank(reader)) {
      return found;
    }
    found = PartitionTables.findBesideSuperblock(reader, member);
    if (found.isEmpty()) {
      found = findPool(free, reader, member);
    }
    return found.isPresent() ? found : HostLook.findBesideSuperblock(free, reader);
  }

  private static Optional<String> findPool(FreePlaces free, AlignedReader reader, Superblock member)
      throws IOException {
    for (Signature signature : Signature.find(reader, sectors -> free.contains(sectors))) {
      boolean older =
          signature.takesSector8()
              || (signature.isLvm()
                  && Pools.lvmTextWasIn(
                      reader, signature.offset() / SectorRange.SECTOR_BYTES, SUPERBLOCK));
      if (!older) {
        return Optional.of(signature.what());
      }
    }
    OptionalLong written = Pools.zfsWritten(reader, free);
    boolean later =
        written.isPresent()
            && (written.getAsLong() == 0
                || written.getAsLong() >= member.ctimeInstant().getEpochSecond());
    return later ? Optional.of(Pools.ZFS) : Optional.empty();
  }

  /** An array of which the disk became a member by a superblock at another place. */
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
   * Leaves nothing where an owner would be found. What stands in the places of metadata and data
   * stays.
   */
  public static void erase(BlockDevice device, MemberMetadata metadata) throws IOException {
    if (metadata.superblock() instanceof SuperblockRead.Valid(Superblock member)) {
      FreePlaces.of(metadata, member).clear(device);
    }
  }

  /**
   * The same of a disk that is to become a member, and whose data will begin at this sector; before
   * anything is written there.
   */
  public static void eraseBefore(BlockDevice device, long dataOffset) throws IOException {
    FreePlaces.before(dataOffset, device.sizeBytes() / SectorRange.SECTOR_BYTES).clear(device);
  }
}

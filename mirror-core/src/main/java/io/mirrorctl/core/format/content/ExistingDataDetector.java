package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockLocator;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.LongConsumer;

/**
 * Detects existing data on a disk that is about to become a member. The data can be an array, a
 * file system, a volume, a partition table, a disk image, or any other non-blank content.
 */
public final class ExistingDataDetector {
  private ExistingDataDetector() {}

  /**
   * Returns a human-readable description of the device's contents, or empty if nothing was found.
   * This method is quick, because it only samples the device; see {@link #findByFullRead}.
   *
   * @throws IOException if the device cannot be read
   */
  public static Optional<String> find(BlockDevice device) throws IOException {
    var reader = new AlignedReader(device);
    Optional<String> array = findArray(reader);
    if (array.isEmpty()) {
      return findNonArrayData(device, reader);
    }
    Optional<String> reusedFor = DiskReuseDetector.find(device, MemberMetadata.read(device));
    return reusedFor.isPresent()
        ? reusedFor.map(other -> other + ", and was " + array.get())
        : array;
  }

  /**
   * Describes the contents of a disk like {@link #find}, but ignores any array that the disk
   * belongs to. The disk may be a complete or partly initialized member of an array. If a former
   * member appears to have been reused for other data, that data is still reported.
   */
  public static Optional<String> findIgnoringArrays(BlockDevice device) throws IOException {
    var reader = new AlignedReader(device);
    return findArray(reader).isPresent()
        ? DiskReuseDetector.find(device, MemberMetadata.read(device))
        : findNonArrayData(device, reader);
  }

  /**
   * Returns whether the disk was a member of an array before its superblock was erased. {@link
   * #find} reports nothing for such a disk, although it may still hold the data of that array.
   */
  public static boolean wasMember(BlockDevice device) throws IOException {
    return wasMember(new AlignedReader(device));
  }

  /**
   * Reads everything except holes, to confirm that a device for which {@link #find} reported
   * nothing is really blank. This can take hours.
   *
   * @param holes reports the holes of the device
   * @param progress receives the offset up to which the device is known to be blank
   * @return a human-readable description of the first data, or empty if the device is blank
   */
  public static Optional<String> findByFullRead(
      BlockDevice device, BlankDiskScanner.AllocationMap holes, LongConsumer progress)
      throws IOException {
    var reader = new AlignedReader(device);
    return describeUnknown(
        new BlankDiskScanner(device, reader).findAnyData(mbrBytes(reader), holes, progress));
  }

  private static Optional<String> findNonArrayData(BlockDevice device, AlignedReader reader)
      throws IOException {
    List<DiskContentSignature> signatures = DiskContentSignature.find(reader, _ -> true);
    if (!signatures.isEmpty()) {
      return Optional.of(signatures.getFirst().description());
    }
    if (VolumeManagerLabels.zfsLastWriteTime(
            reader, UnusedMemberRanges.ofDisk(reader.deviceSectors()))
        .isPresent()) {
      return Optional.of(VolumeManagerLabels.ZFS_DESCRIPTION);
    }
    Optional<String> partitions = PartitionTables.find(reader);
    if (partitions.isPresent()) {
      return partitions;
    }
    Optional<String> blkidResult = BlkidProbe.find(reader);
    return blkidResult.isPresent() || wasMember(reader) ? blkidResult : findUnknown(device, reader);
  }

  private static Optional<String> findUnknown(BlockDevice device, AlignedReader reader)
      throws IOException {
    return describeUnknown(new BlankDiskScanner(device, reader).findData(mbrBytes(reader)));
  }

  private static Optional<String> describeUnknown(OptionalLong offset) {
    return offset.isPresent()
        ? Optional.of("data of an unknown type, at byte " + offset.getAsLong())
        : Optional.empty();
  }

  /**
   * Returns the size of the MBR at the start of the disk, or 0 if there is none. The MBR can safely
   * be overwritten, because the caller has already checked that the disk has no partitions.
   */
  private static int mbrBytes(AlignedReader reader) throws IOException {
    return PartitionTables.isMbr(PartitionTables.readMbr(reader)) ? SectorRange.SECTOR_BYTES : 0;
  }

  /**
   * Returns whether the disk has leftover member metadata but no superblock. A disk is left in this
   * state if the superblock was deliberately zeroed, or if the disk was being prepared as a member.
   * This method looks for a bitmap directly after the superblock's usual location. Not every array
   * has a bitmap, so an empty bad-block log also counts as leftover metadata.
   */
  private static boolean wasMember(AlignedReader reader) throws IOException {
    long start = Superblock.SUPER_OFFSET * SectorRange.SECTOR_BYTES;
    int from = mbrBytes(reader);
    int length = Math.toIntExact(start + SuperblockCodec.BLOCK_BYTES - from);
    if (!BlankDiskScanner.isZero(reader.read(from, length))) {
      // The start of the disk holds other data, which was written later or was never erased.
      return false;
    }
    ByteBuffer bitmap = reader.read(start + SuperblockCodec.BLOCK_BYTES, SectorRange.SECTOR_BYTES);
    if (bitmap.remaining() >= Integer.BYTES && bitmap.getInt(0) == BitmapHeaderCodec.MAGIC) {
      return true;
    }
    for (long sector : MemberLayout.logSectorsWithoutBitmap()) {
      long log = sector * SectorRange.SECTOR_BYTES;
      ByteBuffer precedingSector =
          reader.read(log - SectorRange.SECTOR_BYTES, SectorRange.SECTOR_BYTES);
      if (BlankDiskScanner.isZero(precedingSector)
          && BlankDiskScanner.isFilledWith(
              (byte) 0xFF, reader.read(log, SuperblockCodec.BLOCK_BYTES))) {
        return true;
      }
    }
    return false;
  }

  private static Optional<String> findArray(AlignedReader reader) throws IOException {
    for (SuperblockReadResult read : SuperblockLocator.readAllLocations(reader)) {
      Optional<String> array =
          switch (read) {
            case SuperblockReadResult.Valid(Superblock s) -> Optional.of(describe(s));
            case SuperblockReadResult.Unsupported(Superblock s, String _) ->
                Optional.of(describe(s));
            case SuperblockReadResult.Corrupt _ -> Optional.of("a damaged md superblock");
            case SuperblockReadResult.Absent _ -> Optional.empty();
          };
      if (array.isPresent()) {
        return array;
      }
    }
    return SuperblockLocator.findVersion090(reader).isPresent()
        ? Optional.of("a member of an md array, metadata version 0.90")
        : Optional.empty();
  }

  /** Describes the array that a superblock belongs to, for use in messages. */
  public static String describe(Superblock s) {
    return "a member of md array %s \"%s\"".formatted(MdUuid.format(s.setUuid()), s.setName());
  }
}

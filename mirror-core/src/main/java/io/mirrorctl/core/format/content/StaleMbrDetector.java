package io.mirrorctl.core.format.content;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.PartialDiskImage;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.List;

/**
 * A detector of obsolete MBRs, which are left over from before a disk joined the array. The
 * detector examines the contents at the start of each partition. An MBR is obsolete only if it is
 * certain that no partition has been used since the disk joined the array. A partition counts as
 * unused if it has no recognized contents. A partition also counts as unused if its file system is
 * older than the array or was created inside the array. Recognized contents without a timestamp are
 * assumed to be newer than the array. Timestamps are not trusted if they show that a clock was set
 * incorrectly. {@link ForeignPartitionDataDetector} evaluates unrecognized data.
 *
 * <p>A partition often covers exactly the same sectors as the array's data. A file system in those
 * sectors could then belong to either the partition or the array. The detector attributes the file
 * system to the array in only two cases.
 *
 * <ul>
 *   <li>The array was updated after the file system was created, so the disk was still a member at
 *       that time.
 *   <li>The file system is too large for the partition.
 * </ul>
 *
 * <p>If Linux created the array, a leftover partition usually begins well before the array's data.
 * Such a partition is unused if it is blank up to the start of the array's data. The rest of the
 * partition's contents belong to the array.
 */
final class StaleMbrDetector {
  /**
   * The earliest timestamp that is considered plausible. Clocks that were never set start at 1970,
   * 1980 or 2000.
   */
  private static final long MIN_PLAUSIBLE_TIME =
      Instant.parse("2001-01-01T00:00:00Z").getEpochSecond();

  /**
   * The number of leading sectors to examine when checking whether a partition is in use. Every
   * on-disk format writes something within this many sectors of the start of its partition.
   */
  private static final long MIN_HEAD_SECTORS = ((1 << 20) + (64 << 10)) / SectorRange.SECTOR_BYTES;

  private final Superblock member;
  private final long arrayCreatedAt;
  private final long arrayUpdatedAt;
  private final boolean timestampsPlausible;

  StaleMbrDetector(Superblock member, Instant now) {
    this.member = member;
    this.arrayCreatedAt = member.ctimeInstant().getEpochSecond();
    this.arrayUpdatedAt = member.utimeInstant().getEpochSecond();
    this.timestampsPlausible =
        MIN_PLAUSIBLE_TIME <= arrayCreatedAt
            && arrayCreatedAt <= arrayUpdatedAt
            && arrayUpdatedAt <= now.getEpochSecond();
  }

  /** Returns whether the partition table on the disk is older than the array. */
  boolean predatesArray(AlignedReader disk) throws IOException {
    for (SectorRange partition : MbrPartitions.list(disk)) {
      if (mayBeInUse(partition, disk.slice(partition))) {
        return false;
      }
    }
    return true;
  }

  /** Returns the partitions that contain data of unknown kind and age. */
  ImmutableList<SectorRange> unrecognizedPartitions(AlignedReader disk) throws IOException {
    var unrecognized = ImmutableList.<SectorRange>builder();
    for (SectorRange range : MbrPartitions.list(disk)) {
      AlignedReader partition = disk.slice(range);
      if (!isUnused(range, partition)
          && DiskContentSignature.find(partition, _ -> true).isEmpty()
          && !mayBeInUse(range, partition)) {
        unrecognized.add(range);
      }
    }
    return unrecognized.build();
  }

  /**
   * Returns whether a partition is unused. A partition is unused if it is blank at both ends. A
   * partition is also unused if it starts at least {@link #MIN_HEAD_SECTORS} sectors before the
   * array's data area, and the part before that area is blank at both ends.
   */
  private boolean isUnused(SectorRange range, AlignedReader partition) throws IOException {
    long sectorsBeforeData = member.dataOffset() - range.start();
    return UnusedMemberRanges.ofDisk(partition.deviceSectors()).isBlank(partition)
        || (sectorsBeforeData >= MIN_HEAD_SECTORS
            && UnusedMemberRanges.ofDisk(Math.min(sectorsBeforeData, partition.deviceSectors()))
                .isBlank(partition));
  }

  private boolean mayBeInUse(SectorRange range, AlignedReader partition) throws IOException {
    if (isUnused(range, partition)) {
      return false;
    }
    List<DiskContentSignature> signatures = DiskContentSignature.find(partition, _ -> true);
    long size = signatures.size() == 1 ? RecordedVolumeSizeReader.read(partition) : 0;
    boolean fillsArray = range.start() == member.dataOffset() && fillsArray(size);
    if (fillsArray && size > range.length()) {
      return false; // The file system cannot have been created in this partition.
    }
    if (!signatures.stream().allMatch(DiskContentSignature::isExt)
        || VolumeManagerLabels.zfsLastWriteTime(
                partition, UnusedMemberRanges.ofDisk(partition.deviceSectors()))
            .isPresent()
        || BlkidProbe.findIgnoringExt(partition).isPresent()) {
      return true;
    }
    if (signatures.isEmpty()) {
      // Without libblkid, the built-in signature table may have missed a known format.
      return !PartialDiskImage.isSupported();
    }
    ExtTimestamps found = ExtTimestamps.read(partition);
    return !timestampsPlausible
        || found.createdAt() < MIN_PLAUSIBLE_TIME
        || found.writtenAt() < found.createdAt()
        || !(isOlderThanArray(found) || (fillsArray && belongsToArray(found)));
  }

  /** Returns whether the file system has not been used since the array was created. */
  private boolean isOlderThanArray(ExtTimestamps found) {
    return found.createdAt() < arrayCreatedAt && found.writtenAt() <= arrayCreatedAt;
  }

  /**
   * Returns whether the file system is known to have been mounted only from the array, never
   * directly from the partition. A write to the file system after the array's last update has two
   * possible explanations: the array crashed, or someone mounted the partition directly to rescue
   * data. The file system's "mounted" flag distinguishes a crash from a rescue. A crash leaves the
   * flag set, whereas unmounting the partition after a rescue clears it.
   */
  private boolean belongsToArray(ExtTimestamps found) {
    boolean stopped = member.isClean() && !member.has(SuperblockFeature.CLUSTERED);
    return found.createdAt() < arrayUpdatedAt
        && (found.writtenAt() <= arrayUpdatedAt
            || (!stopped && found.inUse() && found.createdAt() >= arrayCreatedAt));
  }

  private boolean fillsArray(long size) {
    long left = member.dataSize() - size;
    return left >= 0 && left <= member.dataSize() / 16;
  }

  /**
   * The timestamps and state that an ext2, ext3 or ext4 file system records.
   *
   * @param createdAt the creation time in seconds since 1970; 0 if it is not recorded
   * @param writtenAt the time of the last mount or write, in the same format
   * @param inUse whether the file system was mounted and never unmounted
   */
  record ExtTimestamps(long createdAt, long writtenAt, boolean inUse) {
    private static final int SUPERBLOCK = 1024;
    private static final int MOUNTED = 0x2C;
    private static final int WRITTEN = 0x30;
    private static final int STATE = 0x3A;
    private static final int INCOMPATIBLE = 0x60;
    private static final int CREATED = 0x108;
    private static final int WRITTEN_HIGH = 0x274;
    private static final int MOUNTED_HIGH = 0x275;
    private static final int CREATED_HIGH = 0x276;

    private static final int UNMOUNTED = 1;
    private static final int RECOVER = 0x4;

    /** Reads the timestamps of the file system on a device. */
    static ExtTimestamps read(AlignedReader reader) throws IOException {
      ByteBuffer b = reader.read(SUPERBLOCK, SUPERBLOCK);
      if (b.remaining() < SUPERBLOCK) {
        return new ExtTimestamps(0, 0, false);
      }
      return new ExtTimestamps(
          time(b, CREATED, CREATED_HIGH),
          Math.max(time(b, WRITTEN, WRITTEN_HIGH), time(b, MOUNTED, MOUNTED_HIGH)),
          (b.getInt(INCOMPATIBLE) & RECOVER) != 0 || (b.getShort(STATE) & UNMOUNTED) == 0);
    }

    private static long time(ByteBuffer b, int low, int high) {
      return Integer.toUnsignedLong(b.getInt(low)) | (long) Byte.toUnsignedInt(b.get(high)) << 32;
    }
  }
}

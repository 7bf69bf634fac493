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
 * detector examines the contents at the start of each partition. An MBR is obsolete only if all its
 * partitions have certainly been unused since the disk joined the array. A partition counts as
 * unused if it has no recognized contents. A partition also counts as unused if its file system is
 * older than the array or was created inside the array. If the contents of a partition have no
 * timestamp, the detector must assume that they may be newer than the array. If a clock was wrong,
 * no timestamp can prove that a partition is older than the array. {@link
 * ForeignPartitionDataDetector} evaluates unrecognized data.
 *
 * <p>A partition often covers exactly the same sectors as the array's data. A file system in those
 * sectors could then belong to either the partition or the array. The detector attributes the file
 * system to the array in only two cases.
 *
 * <ul>
 *   <li>The array was updated after the file system was created, so the partition cannot have replaced the array.
 *   <li>The file system is too large for the partition.
 * </ul>
 *
 * <p>On most disks of Linux arrays, a partition begins well before the array's data. A partition is
 * unused if it is blank up to the start of the array's data. Anything that the partition contains
 * beyond that point belongs to the array.
 */
final class StaleMbrDetector {
  /** The earliest plausible time. Clocks that were never set start at 1970, 1980 or 2000. */
  private static final long FIRST_TIME = Instant.parse("2001-01-01T00:00:00Z").getEpochSecond();

  /**
   * The number of leading sectors to examine when checking whether a partition is in use. Every
   * on-disk format writes something within this many sectors of the start.
   */
  private static final long MIN_HEAD_SECTORS = ((1 << 20) + (64 << 10)) / SectorRange.SECTOR_BYTES;

  private final Superblock member;
  private final long created;
  private final long updated;
  private final boolean clocksWereRight;

  StaleMbrDetector(Superblock member, Instant now) {
    this.member = member;
    this.created = member.ctimeInstant().getEpochSecond();
    this.updated = member.utimeInstant().getEpochSecond();
    this.clocksWereRight =
        FIRST_TIME <= created && created <= updated && updated <= now.getEpochSecond();
  }

  /** Returns whether the partition table on the disk is older than the array. */
  boolean predatesArray(AlignedReader disk) throws IOException {
    for (SectorRange partition : MbrPartitions.list(disk)) {
      if (mayBeInUse(partition, disk.within(partition))) {
        return false;
      }
    }
    return true;
  }

  /** Returns the partitions that contain data of unknown kind and age. */
  ImmutableList<SectorRange> unnamed(AlignedReader disk) throws IOException {
    var unnamed = ImmutableList.<SectorRange>builder();
    for (SectorRange place : MbrPartitions.list(disk)) {
      AlignedReader partition = disk.within(place);
      if (!isUnused(place, partition)
          && DiskContentSignature.find(partition, _ -> true).isEmpty()
          && !mayBeInUse(place, partition)) {
        unnamed.add(place);
      }
    }
    return unnamed.build();
  }

  /**
   * Returns whether a partition is unused. A partition is unused if it is blank at both ends. A
   * partition that starts before the array's data area needs to be blank only at its beginning.
   */
  private boolean isUnused(SectorRange place, AlignedReader partition) throws IOException {
    long ownSectors = member.dataOffset() - place.start();
    return UnusedMemberRanges.ofDisk(partition.deviceSectors()).isBlank(partition)
        || (ownSectors >= MIN_HEAD_SECTORS
            && UnusedMemberRanges.ofDisk(Math.min(ownSectors, partition.deviceSectors()))
                .isBlank(partition));
  }

  private boolean mayBeInUse(SectorRange place, AlignedReader partition) throws IOException {
    if (isUnused(place, partition)) {
      return false;
    }
    List<DiskContentSignature> known = DiskContentSignature.find(partition, _ -> true);
    long size = known.size() == 1 ? RecordedVolumeSizeReader.read(partition) : 0;
    boolean fillsArray = place.start() == member.dataOffset() && fillsArray(size);
    if (fillsArray && size > place.length()) {
      return false; // The file system cannot have been created in this partition.
    }
    if (!known.stream().allMatch(DiskContentSignature::isExt)
        || VolumeManagerLabels.zfsWritten(
                partition, UnusedMemberRanges.ofDisk(partition.deviceSectors()))
            .isPresent()
        || BlkidProbe.findBesideExt(partition).isPresent()) {
      return true;
    }
    if (known.isEmpty()) {
      // Without libblkid, the built-in signature table may have missed a known format.
      return !PartialDiskImage.isSupported();
    }
    FileSystemAge found = FileSystemAge.read(partition);
    return !clocksWereRight
        || found.made() < FIRST_TIME
        || found.written() < found.made()
        || !(isOlder(found) || (fillsArray && belongsToArray(found)));
  }

  /** Returns whether the file system has not been used since the array was created. */
  private boolean isOlder(FileSystemAge found) {
    return found.made() < created && found.written() <= created;
  }

  /**
   * Returns whether the file system is known to have been used only through the array. If the file
   * system was written after the array's last update, either the array crashed or someone mounted
   * the partition directly to rescue data. The file system's "mounted" flag distinguishes a crash
   * from a rescue. A crash leaves the flag set, whereas unmounting the partition after a rescue clears it.
   */
  private boolean belongsToArray(FileSystemAge found) {
    boolean stopped = member.isClean() && !member.has(SuperblockFeature.CLUSTERED);
    return found.made() < updated
        && (found.written() <= updated || (!stopped && found.inUse() && found.made() >= created));
  }

  private boolean fillsArray(long size) {
    long left = member.dataSize() - size;
    return left >= 0 && left <= member.dataSize() / 16;
  }

  /**
   * The timestamps and state that an ext2, ext3 or ext4 file system records.
   *
   * @param made the creation time in seconds since 1970; 0 if it is not recorded
   * @param written the time of the last mount or write, in the same format
   * @param inUse whether the file system was mounted and never unmounted
   */
  record FileSystemAge(long made, long written, boolean inUse) {
    private static final int SUPERBLOCK = 1024;
    private static final int MOUNTED = 0x2C;
    private static final int WRITTEN = 0x30;
    private static final int STATE = 0x3A;
    private static final int INCOMPATIBLE = 0x60;
    private static final int MADE = 0x108;
    private static final int WRITTEN_HIGH = 0x274;
    private static final int MOUNTED_HIGH = 0x275;
    private static final int MADE_HIGH = 0x276;

    private static final int UNMOUNTED = 1;
    private static final int RECOVER = 0x4;

    /** Reads the timestamps of the file system on a device. */
    static FileSystemAge read(AlignedReader reader) throws IOException {
      ByteBuffer b = reader.read(SUPERBLOCK, SUPERBLOCK);
      if (b.remaining() < SUPERBLOCK) {
        return new FileSystemAge(0, 0, false);
      }
      return new FileSystemAge(
          time(b, MADE, MADE_HIGH),
          Math.max(time(b, WRITTEN, WRITTEN_HIGH), time(b, MOUNTED, MOUNTED_HIGH)),
          (b.getInt(INCOMPATIBLE) & RECOVER) != 0 || (b.getShort(STATE) & UNMOUNTED) == 0);
    }

    private static long time(ByteBuffer b, int low, int high) {
      return Integer.toUnsignedLong(b.getInt(low)) | (long) Byte.toUnsignedInt(b.get(high)) << 32;
    }
  }
}

package io.mirrorctl.core.format.content;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.DiskSketch;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.Feature;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.List;

/**
 * Decides whether an MBR was on a disk before the disk became a member, by what lies at the start
 * of its partitions. It is history if nobody can have used any of them since: nothing is there that
 * has a name, or a file system that is older than the array, or one that was made in the array.
 * What does not record its time may be younger; so may everything if a clock was wrong. Of data
 * without a name {@link UnnamedData} judges.
 *
 * <p>A partition often begins where the array's data do and is as long. A file system there is the
 * array's own only if the array was updated after it was made, so that a later partition's is not
 * taken for it; or if the partition has no room for it.
 *
 * <p>Where a partition begins long before the array's data, as on most disks of Linux arrays, and
 * nothing is there, nobody has used it: what follows is the array's.
 */
final class TableAge {
  /** Clocks that were never set begin with 1970, 1980 or 2000. */
  private static final long FIRST_TIME = Instant.parse("2001-01-01T00:00:00Z").getEpochSecond();

  /** Any user of a partition writes something within this many sectors of its start. */
  private static final long LEAST_HEAD_SECTORS =
      ((1 << 20) + (64 << 10)) / SectorRange.SECTOR_BYTES;

  private final Superblock member;
  private final long created;
  private final long updated;
  private final boolean clocksWereRight;

  TableAge(Superblock member, Instant now) {
    this.member = member;
    this.created = member.ctimeInstant().getEpochSecond();
    this.updated = member.utimeInstant().getEpochSecond();
    this.clocksWereRight =
        FIRST_TIME <= created && created <= updated && updated <= now.getEpochSecond();
  }

  /** Whether the table on this disk is older than the array. */
  boolean isHistory(AlignedReader disk) throws IOException {
    for (SectorRange partition : MbrPartitions.list(disk)) {
      if (mayBeInUse(partition, disk.within(partition))) {
        return false;
      }
    }
    return true;
  }

  /** Partitions that hold something of unknown kind and age. */
  ImmutableList<SectorRange> unnamed(AlignedReader disk) throws IOException {
    var unnamed = ImmutableList.<SectorRange>builder();
    for (SectorRange place : MbrPartitions.list(disk)) {
      AlignedReader partition = disk.within(place);
      if (!isUnused(place, partition)
          && Signature.find(partition, _ -> true).isEmpty()
          && !mayBeInUse(place, partition)) {
        unnamed.add(place);
      }
    }
    return unnamed.build();
  }

  /** Whether nothing is at its ends, or at its beginning if the array's data come later. */
  private boolean isUnused(SectorRange place, AlignedReader partition) throws IOException {
    long ownSectors = member.dataOffset() - place.start();
    return FreePlaces.ofDisk(partition.deviceSectors()).isBlank(partition)
        || (ownSectors >= LEAST_HEAD_SECTORS
            && FreePlaces.ofDisk(Math.min(ownSectors, partition.deviceSectors()))
                .isBlank(partition));
  }

  private boolean mayBeInUse(SectorRange place, AlignedReader partition) throws IOException {
    if (isUnused(place, partition)) {
      return false;
    }
    List<Signature> known = Signature.find(partition, _ -> true);
    long size = known.size() == 1 ? VolumeSize.read(partition) : 0;
    boolean fillsArray = place.start() == member.dataOffset() && fillsArray(size);
    if (fillsArray && size > place.length()) {
      return false; // it was never made in this partition
    }
    if (!known.stream().allMatch(Signature::isExt)
        || Pools.zfsWritten(partition, FreePlaces.ofDisk(partition.deviceSectors())).isPresent()
        || HostLook.findBesideExt(partition).isPresent()) {
      return true;
    }
    if (known.isEmpty()) {
      return !DiskSketch.isOfUse(); // the table here does not know all that has a name
    }
    FileSystemAge found = FileSystemAge.read(partition);
    return !clocksWereRight
        || found.made() < FIRST_TIME
        || found.written() < found.made()
        || !(isOlder(found) || (fillsArray && isOfTheArray(found)));
  }

  /** Whether nobody used it since the array was made. */
  private boolean isOlder(FileSystemAge found) {
    return found.made() < created && found.written() <= created;
  }

  /**
   * Whether it can only have been used through the array. What was written after the array's last
   * update is the array's if both were in use until a crash; somebody who mounted the partition to
   * save the data would have unmounted it.
   */
  private boolean isOfTheArray(FileSystemAge found) {
    boolean stopped = member.isClean() && !member.has(Feature.CLUSTERED);
    return found.made() < updated
        && (found.written() <= updated || (!stopped && found.inUse() && found.made() >= created));
  }

  private boolean fillsArray(long size) {
    long left = member.dataSize() - size;
    return left >= 0 && left <= member.dataSize() / 16;
  }

  /**
   * What an ext2, ext3 or ext4 file system records about itself.
   *
   * @param made when, in seconds since 1970; 0 if it does not say
   * @param written when it was last mounted or written, likewise
   * @param inUse whether it was mounted, and never unmounted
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

    /** Of the file system that is on a device. */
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

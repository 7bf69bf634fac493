package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Collection;
import java.util.List;

/**
 * A check that decides whether unrecognized data in a member's MBR partitions belongs to the array.
 * Such data either belongs to the array or was written by other software after the disk left the
 * array. The data belongs to the array if another member contains the same data.
 */
public final class ForeignPartitionDataDetector {
  private static final long WINDOW_SECTORS = (1 << 20) / SectorRange.SECTOR_BYTES;
  private static final int BLOCK_BYTES = 4096;

  private ForeignPartitionDataDetector() {}

  /** A disk with its superblock. */
  public record MemberDisk(BlockDevice device, Superblock member) {
    private SectorRange data() {
      return SectorRange.ofLength(member.dataOffset(), member.size());
    }
  }

  /** Returns whether the disk has partitions with unrecognized data. */
  public static boolean hasUnrecognizedData(MemberDisk disk) throws IOException {
    return !PartitionTables.unrecognizedPartitions(
            AlignedReader.ignoringBadSectors(disk.device()), disk.member())
        .isEmpty();
  }

  /**
   * Returns whether the disk has unrecognized data that no other member has.
   *
   * @param others members that have the same contents as this disk, except for the most recent
   *     writes
   */
  public static boolean hasForeignData(MemberDisk disk, List<MemberDisk> others)
      throws IOException {
    var reader = AlignedReader.ignoringBadSectors(disk.device());
    return !others.isEmpty()
        && hasForeignData(
            disk, others, reader, PartitionTables.unrecognizedPartitions(reader, disk.member()));
  }

  /**
   * Returns whether any partition of the disk contains data that no other member has. Unlike {@link
   * #hasForeignData(MemberDisk, List)}, this method also compares partitions whose contents are
   * recognized.
   */
  public static boolean hasAnyForeignData(MemberDisk disk, List<MemberDisk> others)
      throws IOException {
    var reader = AlignedReader.ignoringBadSectors(disk.device());
    return !others.isEmpty()
        && hasForeignData(disk, others, reader, PartitionTables.partitions(reader));
  }

  private static boolean hasForeignData(
      MemberDisk disk,
      List<MemberDisk> others,
      AlignedReader reader,
      Collection<SectorRange> partitions)
      throws IOException {
    for (SectorRange partition : partitions) {
      SectorRange data = partition.intersection(disk.data());
      long length = Math.min(data.length(), WINDOW_SECTORS);
      for (long start : new long[] {data.start(), data.end() - length}) {
        ByteBuffer own = readSectors(reader, start, length);
        boolean matched = false;
        for (MemberDisk other : others) {
          long otherStart = start - disk.member().dataOffset() + other.member().dataOffset();
          var otherReader = AlignedReader.ignoringBadSectors(other.device());
          matched |= mostlyMatches(own, readSectors(otherReader, otherStart, length));
        }
        if (!matched) {
          return true;
        }
      }
    }
    return false;
  }

  private static ByteBuffer readSectors(AlignedReader reader, long start, long length)
      throws IOException {
    ByteBuffer read =
        reader.read(
            start * SectorRange.SECTOR_BYTES, Math.toIntExact(length * SectorRange.SECTOR_BYTES));
    return ByteBuffer.allocate(read.remaining()).put(read).flip();
  }

  /**
   * Returns whether at least half of the nonzero blocks in {@code own} are identical in {@code
   * other}. An exact match is not required, because a crash can leave a few blocks that differ.
   */
  private static boolean mostlyMatches(ByteBuffer own, ByteBuffer other) {
    int blocks = 0;
    int equal = 0;
    for (int at = 0; at < Math.min(own.limit(), other.limit()); at += BLOCK_BYTES) {
      int length = Math.min(BLOCK_BYTES, Math.min(own.limit(), other.limit()) - at);
      ByteBuffer block = own.slice(at, length);
      if (!BlankDiskScanner.isZero(block)) {
        blocks++;
        equal += block.equals(other.slice(at, length)) ? 1 : 0;
      }
    }
    return 2 * equal >= blocks;
  }
}

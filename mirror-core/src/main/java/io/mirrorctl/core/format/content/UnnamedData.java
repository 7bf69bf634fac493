package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.PlainLook;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Collection;
import java.util.List;

/**
 * Data that nobody knows by name, in the partitions of a member's MBR. They are what the array
 * holds there, or somebody put them there after the disk was a member. Another member shows which:
 * it has the same data, or not.
 */
public final class UnnamedData {
  private static final long WINDOW_SECTORS = (1 << 20) / SectorRange.SECTOR_BYTES;
  private static final int BLOCK_BYTES = 4096;

  private UnnamedData() {}

  /** A disk with its superblock. */
  public record Copy(BlockDevice device, Superblock member) {
    private SectorRange data() {
      return SectorRange.ofLength(member.dataOffset(), member.size());
    }
  }

  /** Whether there are any. */
  public static boolean isOn(Copy disk) throws IOException {
    return !PartitionTables.unnamedPartitions(
            AlignedReader.pastBadSectors(disk.device()), disk.member())
        .isEmpty();
  }

  /**
   * Whether there are some that no other member has.
   *
   * @param others members that hold the same as this one, but for what was written last
   */
  public static boolean isForeign(Copy disk, List<Copy> others) throws IOException {
    var reader = AlignedReader.pastBadSectors(disk.device());
    return !others.isEmpty()
        && isForeign(
            disk, others, reader, PartitionTables.unnamedPartitions(reader, disk.member()));
  }

  /** The same of data of any kind, which may have a name. */
  public static boolean isAnyForeign(Copy disk, List<Copy> others) throws IOException {
    var reader = AlignedReader.pastBadSectors(disk.device());
    return !others.isEmpty() && isForeign(disk, others, reader, PartitionTables.partitions(reader));
  }

  private static boolean isForeign(
      Copy disk, List<Copy> others, AlignedReader reader, Collection<SectorRange> partitions)
      throws IOException {
    for (SectorRange partition : partitions) {
      SectorRange data = partition.intersection(disk.data());
      long length = Math.min(data.length(), WINDOW_SECTORS);
      for (long start : new long[] {data.start(), data.end() - length}) {
        ByteBuffer own = copy(reader, start, length);
        boolean known = false;
        for (Copy other : others) {
          long same = start - disk.member().dataOffset() + other.member().dataOffset();
          var there = AlignedReader.pastBadSectors(other.device());
          known |= isAlike(own, copy(there, same, length));
        }
        if (!known) {
          return true;
        }
      }
    }
    return false;
  }

  private static ByteBuffer copy(AlignedReader reader, long start, long length) throws IOException {
    ByteBuffer read =
        reader.read(
            start * SectorRange.SECTOR_BYTES, Math.toIntExact(length * SectorRange.SECTOR_BYTES));
    return ByteBuffer.allocate(read.remaining()).put(read).flip();
  }

  /** Whether most blocks with anything in them are equal: a crash leaves a few that are not. */
  private static boolean isAlike(ByteBuffer own, ByteBuffer other) {
    int blocks = 0;
    int equal = 0;
    for (int at = 0; at < Math.min(own.limit(), other.limit()); at += BLOCK_BYTES) {
      int length = Math.min(BLOCK_BYTES, Math.min(own.limit(), other.limit()) - at);
      ByteBuffer block = own.slice(at, length);
      if (!PlainLook.isZero(block)) {
        blocks++;
        equal += block.equals(other.slice(at, length)) ? 1 : 0;
      }
    }
    return 2 * equal >= blocks;
  }
}

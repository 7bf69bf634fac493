package io.mirrorctl.core.format.content;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.LinkedHashSet;
import java.util.Set;

/** Lists the partitions of an MBR, including the logical partitions in an extended partition. */
final class MbrPartitions {
  private static final ImmutableSet<Integer> EXTENDED_TYPES = ImmutableSet.of(0x05, 0x0F, 0x85);
  private static final int START_OFFSET = 8;
  private static final int LENGTH_OFFSET = 12;
  private static final int MAX_LOGICAL_PARTITIONS = 64;

  private final AlignedReader reader;
  private final int blockSectors;
  private final Set<SectorRange> found = new LinkedHashSet<>();

  private MbrPartitions(AlignedReader reader, int blockSectors) {
    this.reader = reader;
    this.blockSectors = blockSectors;
  }

  /**
   * Returns the partitions' ranges, clipped to the device's size. An MBR gives positions in logical
   * blocks, but does not record the block size of the disk on which it was created. This method
   * therefore tries both common block sizes, 512 and 4096 bytes.
   */
  static ImmutableSet<SectorRange> list(AlignedReader reader) throws IOException {
    var all = ImmutableSet.<SectorRange>builder();
    for (int block : PartitionTables.LOGICAL_BLOCK_SIZES) {
      var partitions = new MbrPartitions(reader, block / SectorRange.SECTOR_BYTES);
      partitions.addPrimary();
      all.addAll(partitions.found);
    }
    return all.build();
  }

  private void addPrimary() throws IOException {
    ByteBuffer table = PartitionTables.readMbr(reader);
    for (int i = 0; i < PartitionTables.MBR_ENTRIES; i++) {
      int type = PartitionTables.type(table, i);
      if (EXTENDED_TYPES.contains(type)) {
        addLogical(start(table, i));
      } else if (type != PartitionTables.PROTECTIVE_TYPE) {
        add(table, i, 0);
      }
    }
  }

  /**
   * Adds the logical partitions by following the chain of tables in an extended partition. Each
   * table describes one partition and points to the next table.
   */
  private void addLogical(long extended) throws IOException {
    long at = extended;
    for (int i = 0; i < MAX_LOGICAL_PARTITIONS && at > 0 && at < reader.deviceSectors(); i++) {
      ByteBuffer table = PartitionTables.readSector(reader, at);
      if (!PartitionTables.isMbr(table)) {
        return;
      }
      add(table, 0, at);
      at = EXTENDED_TYPES.contains(PartitionTables.type(table, 1)) ? extended + start(table, 1) : 0;
    }
  }

  private void add(ByteBuffer table, int entry, long base) {
    long start = base + start(table, entry);
    long length =
        Integer.toUnsignedLong(table.getInt(PartitionTables.entryOffset(entry) + LENGTH_OFFSET))
            * blockSectors;
    long end = Math.min(start + length, reader.deviceSectors());
    if (PartitionTables.type(table, entry) != 0 && start < end) {
      found.add(new SectorRange(start, end));
    }
  }

  private long start(ByteBuffer table, int entry) {
    return Integer.toUnsignedLong(table.getInt(PartitionTables.entryOffset(entry) + START_OFFSET))
        * blockSectors;
  }
}

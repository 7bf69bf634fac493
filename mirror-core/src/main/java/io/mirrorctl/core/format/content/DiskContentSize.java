package io.mirrorctl.core.format.content;

import static io.mirrorctl.core.block.SectorRange.SECTOR_BYTES;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.AlignedReader;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Comparator;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The amount of space that a file system, volume or partition table occupies on a device, according
 * to its own metadata. The recognized formats are ext2/3/4, XFS, Btrfs, LVM physical volumes, and
 * MBR and GPT partition tables.
 *
 * @param kind a human-readable name for the contents
 * @param sectors the end of the contents, in units of 512 bytes
 */
public record DiskContentSize(String kind, long sectors) {
  private static final int MBR_START = 8;
  private static final int MBR_LENGTH = 12;
  private static final int GPT_TABLE_LBA = 72;
  private static final int GPT_ENTRY_COUNT = 80;
  private static final int GPT_ENTRY_SIZE = 84;
  private static final int GPT_LAST_LBA = 40;
  private static final int MIN_GPT_ENTRY_BYTES = 128;
  private static final int MAX_GPT_TABLE_BYTES = 1 << 20;

  /**
   * Returns how much of the device its contents occupy, or empty if the contents are not
   * recognized. Metadata that claims a size larger than the device is treated as stale.
   *
   * @param sectorBytes the sector size that hosts see, which is the unit of an MBR
   */
  public static Optional<DiskContentSize> of(BlockDevice device, int sectorBytes)
      throws IOException {
    var reader = AlignedReader.ignoringBadSectors(device);

    Stream.Builder<DiskContentSize> found = Stream.builder();
    found.add(
        new DiskContentSize("file system or LVM volume", RecordedVolumeSizeReader.read(reader)));
    found.add(new DiskContentSize("last partition", mbrEnd(reader, sectorBytes)));
    for (int blockBytes : PartitionTables.LOGICAL_BLOCK_SIZES) {
      found.add(
          new DiskContentSize(
              "last partition (with room for the backup GPT)", gptEnd(reader, blockBytes)));
    }
    return found
        .build()
        .filter(extent -> extent.sectors > 0 && extent.sectors <= reader.deviceSectors())
        .max(Comparator.comparingLong(DiskContentSize::sectors));
  }

  /**
   * Returns the end of the last MBR partition in sectors, or 0 if there is none. Logical partitions
   * need no check, because an extended partition contains them.
   */
  static long mbrEnd(AlignedReader reader, int blockBytes) throws IOException {
    ByteBuffer table = PartitionTables.readMbr(reader);
    if (!PartitionTables.isMbr(table)) {
      return 0;
    }
    long end = 0;
    for (int i = 0; i < PartitionTables.MBR_ENTRIES; i++) {
      int type = PartitionTables.type(table, i);
      if (type != 0 && type != PartitionTables.PROTECTIVE_TYPE) {
        int at = PartitionTables.entryOffset(i);
        end = Math.max(end, unsigned(table, at + MBR_START) + unsigned(table, at + MBR_LENGTH));
      }
    }
    return end * (blockBytes / SECTOR_BYTES);
  }

  private static long gptEnd(AlignedReader reader, int blockBytes) throws IOException {
    if (!PartitionTables.isGpt(reader, blockBytes)) {
      return 0;
    }
    ByteBuffer header = PartitionTables.readSector(reader, blockBytes / SECTOR_BYTES);
    long tableLba = header.getLong(GPT_TABLE_LBA);
    int entryBytes = header.getInt(GPT_ENTRY_SIZE);
    long tableBytes = unsigned(header, GPT_ENTRY_COUNT) * entryBytes;
    if (tableLba < 0
        || tableLba > reader.deviceSectors()
        || entryBytes < MIN_GPT_ENTRY_BYTES
        || tableBytes > MAX_GPT_TABLE_BYTES) {
      return 0;
    }
    ByteBuffer table = reader.read(tableLba * blockBytes, (int) tableBytes);
    long end = 0;
    for (int at = 0; at + entryBytes <= table.limit(); at += entryBytes) {
      boolean hasType = table.getLong(at) != 0 || table.getLong(at + Long.BYTES) != 0;
      if (hasType) {
        end = Math.max(end, table.getLong(at + GPT_LAST_LBA) + 1);
      }
    }
    long backupBlocks = Math.ceilDiv(tableBytes, blockBytes) + 1;
    return end == 0 ? 0 : (end + backupBlocks) * (blockBytes / SECTOR_BYTES);
  }

  private static long unsigned(ByteBuffer bytes, int at) {
    return Integer.toUnsignedLong(bytes.getInt(at));
  }
}

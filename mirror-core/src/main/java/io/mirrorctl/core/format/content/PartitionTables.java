package io.mirrorctl.core.format.content;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Optional;
import java.util.function.IntPredicate;
import java.util.zip.CRC32;

/** Detects partition tables at both ends of a device. */
final class PartitionTables {
  static final int MBR_TABLE = 446;
  static final int MBR_SIGNATURE = 510;

  private static final String MBR_NAME = "an MBR partition table";
  private static final String GPT_NAME = "a GPT partition table";
  static final int MBR_ENTRIES = 4;
  private static final int MBR_ENTRY_BYTES = 16;
  private static final int MBR_TYPE = 4;
  static final int PROTECTIVE_TYPE = 0xEE;

  private static final long GPT_MAGIC = 0x5452415020494645L; // "EFI PART"
  static final ImmutableList<Integer> LOGICAL_BLOCK_SIZES = ImmutableList.of(512, 4096);
  private static final int GPT_HEADER_CRC = 16;
  private static final int GPT_MIN_HEADER_BYTES = 92;
  private static final int MAX_ENTRIES_BYTES = 1 << 16;

  private PartitionTables() {}

  /**
   * Describes the disk's partition table. An MBR without partitions is ignored, but a GPT is always
   * reported.
   */
  static Optional<String> find(AlignedReader reader) throws IOException {
    long bytes = reader.deviceSectors() * SectorRange.SECTOR_BYTES;
    for (int block : LOGICAL_BLOCK_SIZES) {
      if (isGpt(reader, block) || isGpt(reader, bytes - block)) {
        return Optional.of(GPT_NAME);
      }
    }
    return hasPartition(readMbr(reader), type -> true) ? Optional.of(MBR_NAME) : Optional.empty();
  }

  /**
   * Describes the device's partition table, if that table could be newer than the md superblock
   * (version 1.2). Writing the superblock damages an existing GPT, so an intact GPT must have been
   * created later. The age of an MBR is inferred from the contents of its partitions.
   */
  static Optional<String> findOnMember(AlignedReader reader, Superblock member) throws IOException {
    if (isIntactGpt(reader)) {
      return Optional.of(GPT_NAME);
    }
    return hasPartition(readMbr(reader), type -> type != PROTECTIVE_TYPE)
            && !new StaleMbrDetector(member, Env.system().wallClock().instant())
                .predatesArray(reader)
        ? Optional.of(MBR_NAME)
        : Optional.empty();
  }

  /** Returns the partitions that a member's MBR lists, whatever those partitions contain. */
  static ImmutableSet<SectorRange> partitions(AlignedReader reader) throws IOException {
    return hasPartition(readMbr(reader), type -> type != PROTECTIVE_TYPE)
        ? MbrPartitions.list(reader)
        : ImmutableSet.of();
  }

  /** Returns the MBR partitions that contain data of an unknown kind. */
  static ImmutableList<SectorRange> unrecognizedPartitions(AlignedReader reader, Superblock member)
      throws IOException {
    return partitions(reader).isEmpty()
        ? ImmutableList.of()
        : new StaleMbrDetector(member, Env.system().wallClock().instant())
            .unrecognizedPartitions(reader);
  }

  static boolean isGpt(AlignedReader reader, long offset) throws IOException {
    ByteBuffer magic = offset < 0 ? ByteBuffer.allocate(0) : reader.read(offset, Long.BYTES);
    return magic.remaining() == Long.BYTES && magic.getLong(0) == GPT_MAGIC;
  }

  /** Returns the first sector, or a blank sector if the device is too small to have one. */
  static ByteBuffer readMbr(AlignedReader reader) throws IOException {
    return readSector(reader, 0);
  }

  /** Returns a copy of a sector, or a blank sector if it is beyond the end of the device. */
  static ByteBuffer readSector(AlignedReader reader, long number) throws IOException {
    ByteBuffer sector = ByteBuffer.allocate(SectorRange.SECTOR_BYTES);
    return sector
        .put(reader.read(number * SectorRange.SECTOR_BYTES, SectorRange.SECTOR_BYTES))
        .clear()
        .order(ByteOrder.LITTLE_ENDIAN);
  }

  /**
   * Returns whether a sector is an MBR rather than the boot sector of a file system. An MBR without
   * partitions also counts.
   */
  static boolean isMbr(ByteBuffer sector) {
    boolean plausible = sector.getShort(MBR_SIGNATURE) == (short) 0xAA55;
    for (int i = 0; i < MBR_ENTRIES; i++) {
      plausible &= (sector.get(entryOffset(i)) & 0x7F) == 0; // Only the bootable flag may be set.
    }
    return plausible;
  }

  /** Returns the offset of a table entry. */
  static int entryOffset(int number) {
    return MBR_TABLE + number * MBR_ENTRY_BYTES;
  }

  /** Returns an entry's partition type, or 0 if the entry is unused. */
  static int type(ByteBuffer sector, int entry) {
    return Byte.toUnsignedInt(sector.get(entryOffset(entry) + MBR_TYPE));
  }

  static boolean hasPartition(ByteBuffer sector, IntPredicate typeFilter) {
    boolean found = false;
    for (int i = 0; i < MBR_ENTRIES; i++) {
      int type = type(sector, i);
      found |= type != 0 && typeFilter.test(type);
    }
    return found && isMbr(sector);
  }

  /** Returns whether the header and entries of the primary GPT match their checksums. */
  private static boolean isIntactGpt(AlignedReader reader) throws IOException {
    if (!isGpt(reader, SectorRange.SECTOR_BYTES)) {
      return false;
    }
    ByteBuffer header = reader.read(SectorRange.SECTOR_BYTES, SectorRange.SECTOR_BYTES);
    int length = header.getInt(12);
    long entries = header.getLong(72);
    long size =
        Integer.toUnsignedLong(header.getInt(80)) * Integer.toUnsignedLong(header.getInt(84));
    int entriesCrc = header.getInt(88);
    if (length < GPT_MIN_HEADER_BYTES
        || length > SectorRange.SECTOR_BYTES
        || entries < 2
        || entries > reader.deviceSectors()
        || size <= 0
        || size > MAX_ENTRIES_BYTES) {
      return false;
    }
    byte[] checked = new byte[length];
    header.get(0, checked);
    ByteBuffer.wrap(checked).putInt(GPT_HEADER_CRC, 0);
    return crc(ByteBuffer.wrap(checked)) == header.getInt(GPT_HEADER_CRC)
        && crc(reader.read(entries * SectorRange.SECTOR_BYTES, (int) size)) == entriesCrc;
  }

  private static int crc(ByteBuffer bytes) {
    var crc = new CRC32();
    crc.update(bytes);
    return (int) crc.getValue();
  }
}

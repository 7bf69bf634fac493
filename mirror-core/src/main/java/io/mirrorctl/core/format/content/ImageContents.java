package io.mirrorctl.core.format.content;

import static io.mirrorctl.core.block.SectorRange.SECTOR_BYTES;
import static java.nio.charset.StandardCharsets.ISO_8859_1;

import com.google.common.math.LongMath;
import com.google.common.primitives.Longs;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.SuperblockLocator;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.OptionalInt;

/** Reads what the metadata in a raw image reveals about the disk from which it was made. */
public final class ImageContents {
  private static final int LARGE_SECTOR_BYTES = 4096;
  private static final int GPT_BACKUP_LBA = 32;
  private static final int CRAMFS_MAGIC = 0x28cd3d45;
  private static final int F2FS_MAGIC = 0xf2f52010;
  private static final int EROFS_MAGIC = 0xe0f5e1e2;

  private final AlignedReader reader;

  public ImageContents(BlockDevice image) {
    reader = new AlignedReader(image);
  }

  /** Returns whether the image has a known partition table, file system or volume. */
  public boolean isRecognized() throws IOException {
    return hasSignature(reader)
        || PartitionTables.find(reader).isPresent()
        || BlkidProbe.find(reader).isPresent();
  }

  private static boolean hasSignature(AlignedReader part) throws IOException {
    return !DiskContentSignature.find(part, _ -> true).isEmpty();
  }

  /** Describes the format of a virtual machine's disk, as in "a qcow2 disk image". */
  public Optional<String> container() throws IOException {
    return DiskContentSignature.find(reader, _ -> true).stream()
        .filter(DiskContentSignature::isDiskImage)
        .map(DiskContentSignature::description)
        .findFirst();
  }

  /** Returns whether the whole image, rather than a partition in it, is a member of an md array. */
  public boolean isArrayMember() throws IOException {
    return SuperblockLocator.readAllLocations(reader).stream()
            .anyMatch(read -> read.examinable().isPresent())
        || (SuperblockLocator.findVersion090(reader).isPresent()
            && PartitionTables.find(reader).isEmpty());
  }

  /** Returns the sector size of the image's GPT, if it has one. */
  public OptionalInt gptSectorBytes() throws IOException {
    // As in Linux, a GPT without a protective MBR is the remainder of an earlier use.
    if (PartitionTables.hasPartition(
        PartitionTables.readMbr(reader), type -> type == PartitionTables.PROTECTIVE_TYPE)) {
      for (int bytes : PartitionTables.LOGICAL_BLOCK_SIZES) {
        if (PartitionTables.isGpt(reader, bytes)) {
          return OptionalInt.of(bytes);
        }
      }
    }
    return OptionalInt.empty();
  }

  /** Returns the sector size that the partition table or the boot sector assumes, if it shows. */
  public OptionalInt sectorBytes() throws IOException {
    OptionalInt gpt = gptSectorBytes();
    if (gpt.isPresent()) {
      return gpt;
    }
    ByteBuffer first = PartitionTables.readMbr(reader);
    int boot = bootSector(first).sectorBytes();
    for (int bytes : PartitionTables.LOGICAL_BLOCK_SIZES) {
      if (boot == bytes || (PartitionTables.isMbr(first) && hasFilledPartition(first, bytes))) {
        return OptionalInt.of(bytes);
      }
    }
    return OptionalInt.empty();
  }

  /** An MBR does not record its unit, but only the correct one leads to a file system. */
  private boolean hasFilledPartition(ByteBuffer mbr, int unit) throws IOException {
    for (int i = 0; i < PartitionTables.MBR_ENTRIES; i++) {
      long start = unsigned(mbr, PartitionTables.entryOffset(i) + 8) * unit;
      long rest = reader.deviceSectors() * SECTOR_BYTES - start;
      if (start > 0
          && rest > 0
          && hasSignature(
              reader.slice(SectorRange.coveringBytes(start, Math.min(rest, 1 << 20))))) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns the smallest size of a disk with these contents, or 0 if they declare none.
   *
   * @param sectorBytes the unit of an MBR
   */
  public long declaredBytes(int sectorBytes) throws IOException {
    int gpt = gptSectorBytes().orElse(0);
    if (gpt > 0) {
      ByteBuffer header = PartitionTables.readSector(reader, gpt / SECTOR_BYTES);
      return LongMath.saturatedMultiply(header.getLong(GPT_BACKUP_LBA) + 1, gpt);
    }
    BootSector boot = bootSector(PartitionTables.readMbr(reader));
    return Longs.max(
        DiskContentSize.mbrEnd(reader, sectorBytes) * SECTOR_BYTES,
        RecordedVolumeSizeReader.read(reader) * SECTOR_BYTES,
        boot.sectors() * boot.sectorBytes(),
        otherFileSystemBytes());
  }

  /** The geometry of FAT, exFAT or NTFS; zeroes for other contents. */
  private record BootSector(int sectorBytes, long sectors) {}

  private static BootSector bootSector(ByteBuffer sector) {
    if (has(sector, 3, "EXFAT   ")) {
      return new BootSector(1 << sector.get(108), sector.getLong(72));
    }
    if (has(sector, 3, "NTFS    ")) {
      return new BootSector(sector.getChar(11), sector.getLong(40));
    }
    if (has(sector, 54, "FAT1") || has(sector, 82, "FAT32")) {
      long small = Short.toUnsignedLong(sector.getShort(19));
      return new BootSector(sector.getChar(11), small != 0 ? small : unsigned(sector, 32));
    }
    return new BootSector(0, 0);
  }

  private long otherFileSystemBytes() throws IOException {
    ByteBuffer first = PartitionTables.readSector(reader, 0);
    if (has(first, 0, "hsqs") && first.getShort(28) == 4) {
      return first.getLong(40);
    }
    if (first.getInt(0) == CRAMFS_MAGIC) {
      return unsigned(first, 4);
    }
    ByteBuffer third = PartitionTables.readSector(reader, 2);
    if (third.getInt(0) == F2FS_MAGIC) {
      return third.getLong(36) * LARGE_SECTOR_BYTES;
    }
    if (third.getInt(0) == EROFS_MAGIC) {
      return unsigned(third, 36) << third.get(12);
    }
    if (third.getInt(0) == 1 && has(PartitionTables.readSector(reader, 7), 502, "SWAPSPACE2")) {
      return (unsigned(third, 4) + 1) * LARGE_SECTOR_BYTES;
    }
    ByteBuffer iso = PartitionTables.readSector(reader, 64);
    return has(iso, 0, "\1CD001") ? unsigned(iso, 80) * iso.getChar(128) : 0;
  }

  private static boolean has(ByteBuffer sector, int at, String text) {
    return sector.slice(at, text.length()).equals(ISO_8859_1.encode(text));
  }

  private static long unsigned(ByteBuffer bytes, int at) {
    return Integer.toUnsignedLong(bytes.getInt(at));
  }
}

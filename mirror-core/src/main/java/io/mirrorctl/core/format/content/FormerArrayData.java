package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;

/** Locates the data that a new array can take over from a disk's present or former array. */
public final class FormerArrayData {
  private static final long MIB_SECTORS = 2048;
  private static final long BLOCK_SECTORS = ChecksumArea.BLOCK_BYTES / SectorRange.SECTOR_BYTES;

  private FormerArrayData() {}

  /** Returns the first data sector, if a superblock records one that a new array can have too. */
  public static OptionalLong start(BlockDevice device) throws IOException {
    return superblock(MemberMetadata.readSuperblock(device)).stream()
        .mapToLong(Superblock::dataOffset)
        .filter(offset -> offset >= MIB_SECTORS && offset % BLOCK_SECTORS == 0)
        .findAny();
  }

  /**
   * Returns the sector at which the data ends, or 0 if the disk shows no sign of an array. If the
   * array's size is unknown, the result is the end of the disk.
   *
   * @param dataOffset the first data sector, in case no superblock records it
   */
  public static long end(BlockDevice device, long dataOffset) throws IOException {
    SuperblockReadResult read = MemberMetadata.readSuperblock(device);
    Optional<Superblock> superblock = superblock(read);
    if (superblock.isPresent()) {
      return superblock.get().dataOffset() + superblock.get().size();
    }
    if (!(read instanceof SuperblockReadResult.Corrupt)
        && !ExistingDataDetector.wasMember(device)) {
      return 0;
    }
    var reader = new AlignedReader(device);
    long bitmap = (Superblock.SUPER_OFFSET + MemberLayout.BITMAP_OFFSET) * SectorRange.SECTOR_BYTES;
    return BitmapHeaderCodec.decode(reader.read(bitmap, SectorRange.SECTOR_BYTES))
            instanceof BitmapHeaderReadResult.Valid(BitmapHeader header)
        ? dataOffset + header.syncSize()
        : reader.deviceSectors();
  }

  /** Returns whether the place of new checksums holds anything other than former checksums. */
  public static boolean mayLieIn(BlockDevice device, long dataOffset, ChecksumArea area)
      throws IOException {
    var reader = new AlignedReader(device);
    long start = dataOffset * SectorRange.SECTOR_BYTES;
    long label = start + ChecksumArea.labelOffset(area.arrayBytes());
    return !ChecksumCodec.looksLikeLabel(reader.read(label, ChecksumArea.BLOCK_BYTES))
        && new BlankDiskScanner(device, reader).findData(label, start + area.end()).isPresent();
  }

  private static Optional<Superblock> superblock(SuperblockReadResult read) {
    return read.examinable().filter(found -> found.superOffset() == Superblock.SUPER_OFFSET);
  }
}

package io.mirrorctl.core.pool;

import static com.google.common.base.Preconditions.checkArgument;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.pool.ManifestLayout.ENTRIES;
import static io.mirrorctl.core.pool.ManifestLayout.LEVELS;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;

/**
 * A reader of the file that describes a snapshot and has the checksum of every block of its image.
 * The reader keeps a few pages in memory, whatever the size of the image is.
 *
 * <p>Every page is verified when it is read. Damage is reported as a {@link DeviceException} of
 * kind {@link IoFailure#MEDIUM}, and affects only the blocks that the page covers.
 *
 * <p>Threading: one thread at a time.
 */
public final class Manifest {
  private final BlockDevice device;
  private final ManifestLayout.Header header;
  private final ManifestLayout layout;

  /** For each level, the page that was read last, and its number. */
  private final ByteBuffer[] pages = new ByteBuffer[LEVELS];

  private final long[] pageNumbers = new long[LEVELS];

  private Manifest(BlockDevice device, ManifestLayout.Header header) {
    this.device = device;
    this.header = header;
    this.layout = new ManifestLayout(header.description().sizeBytes());
    Arrays.fill(pageNumbers, -1);
  }

  /** Returns the size of the manifest of an image. Only the pages for its data occupy storage. */
  public static long fileBytes(long imageBytes) {
    return new ManifestLayout(imageBytes).fileBytes();
  }

  /** Reads the header of a manifest. The caller keeps the device open, and closes it. */
  public static Manifest read(BlockDevice device) throws IOException {
    ByteBuffer block = readBlock(device, 0);
    try {
      return new Manifest(device, ManifestLayout.decode(block));
    } catch (IllegalArgumentException e) {
      throw damaged(device, String.valueOf(e.getMessage()));
    }
  }

  public SnapshotDescription description() {
    return header.description();
  }

  /** Returns false if all checksums are CRC-32C. */
  public boolean isCombined() {
    return header.combined();
  }

  /** Returns the checksums of a range of the image, which must consist of whole blocks. */
  public BlockChecksums checksums(long offset, int length) throws IOException {
    checkRange(offset, length);
    BlockChecksums checksums = BlockChecksums.none(SectorRange.coveringBytes(offset, length));
    for (long block = checksums.firstBlock(); block < checksums.endBlock(); block++) {
      int checksum = entry(0, block) ^ ManifestLayout.ZERO_BLOCK;
      if (checksum == BlockChecksums.NONE) {
        throw damaged(device, "it has no checksum for block " + block);
      }
      checksums.set(block, checksum);
    }
    return checksums;
  }

  /**
   * Returns the position of the first block from {@code offset} whose checksum is not that of
   * zeroes, or the size of the image if there is none. Other data can have the same checksum as
   * zeroes, so a reader may skip the blocks before the result only where the image has a hole.
   */
  public long nextNonZero(long offset) throws IOException {
    checkRange(offset, 0);
    long block = offset / BLOCK_BYTES;
    while (block < layout.blocks()) {
      int level = LEVELS;
      while (level >= 0 && entry(level, block / ManifestLayout.blocksPerEntry(level)) != 0) {
        level--;
      }
      if (level < 0) {
        return block * BLOCK_BYTES;
      }
      long span = ManifestLayout.blocksPerEntry(level);
      block = (block / span + 1) * span;
    }
    return layout.imageBytes();
  }

  private void checkRange(long offset, int length) {
    checkArgument(
        offset >= 0
            && length >= 0
            && offset <= layout.imageBytes() - length
            && (offset | length) % BLOCK_BYTES == 0,
        "%s bytes at %s are not whole blocks of the image",
        length,
        offset);
  }

  private int entry(int level, long index) throws IOException {
    if (level == LEVELS) {
      return header.root().get((int) index);
    }
    long number = index / ENTRIES;
    if (pageNumbers[level] != number) {
      pages[level] = readPage(level, number);
      pageNumbers[level] = number;
    }
    return pages[level].getInt((int) (index % ENTRIES) * Integer.BYTES);
  }

  private ByteBuffer readPage(int level, long number) throws IOException {
    int expected = entry(level + 1, number);
    if (expected == 0) {
      return ManifestLayout.newBlock();
    }
    long offset = layout.pageOffset(level, number);
    ByteBuffer page = readBlock(device, offset);
    if (ManifestLayout.entryFor(page) != expected) {
      throw damaged(device, "the page at byte %d does not match its checksum".formatted(offset));
    }
    return page;
  }

  private static ByteBuffer readBlock(BlockDevice device, long offset) throws IOException {
    if (offset + BLOCK_BYTES > device.sizeBytes()) {
      throw damaged(device, "it is truncated");
    }
    ByteBuffer block = ManifestLayout.newBlock();
    device.read(offset, block);
    return block.clear();
  }

  private static DeviceException damaged(BlockDevice device, String why) {
    return new DeviceException(
            IoFailure.MEDIUM, "manifest %s cannot be used: %s".formatted(device.name(), why))
        .selfExplanatory();
  }
}

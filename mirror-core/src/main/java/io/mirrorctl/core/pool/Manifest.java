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
import java.nio.ByteOrder;
import java.util.concurrent.atomic.AtomicReferenceArray;
import java.util.stream.LongStream;
import org.jspecify.annotations.Nullable;

/**
 * A reader of the file that describes a snapshot and has the checksum of every block of its image.
 * The reader keeps at most about 2 MiB of pages in memory, whatever the size of the image is.
 *
 * <p>Every page is verified when it is read. Damage is reported as a {@link DeviceException} of
 * kind {@link IoFailure#MEDIUM}, and affects only the blocks that the page covers.
 *
 * <p>Threading: thread-safe.
 */
public final class Manifest {
  private static final int CACHED_PAGES = 256;
  private static final int PAGES_PER_READ = 64;

  private record Page(long number, ByteBuffer entries) {}

  private interface Entries {
    int get(int level, long index) throws IOException;
  }

  private final BlockDevice device;
  private final ManifestLayout.Header header;
  private final ManifestLayout layout;

  /** The verified pages. Each page has one possible place, according to its level and number. */
  private final AtomicReferenceArray<@Nullable Page> cache =
      new AtomicReferenceArray<>(LEVELS * CACHED_PAGES);

  private Manifest(BlockDevice device, ManifestLayout.Header header) {
    this.device = device;
    this.header = header;
    this.layout = new ManifestLayout(header.description().sizeBytes());
  }

  /** Returns the size of the manifest of an image. Only the pages for its data occupy storage. */
  public static long fileBytes(long imageBytes) {
    return new ManifestLayout(imageBytes).fileBytes();
  }

  /** Reads the header of a manifest. The caller keeps the device open, and closes it. */
  public static Manifest read(BlockDevice device) throws IOException {
    ByteBuffer block = readBlocks(device, 0, 1);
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
    return search(offset, layout.blocks(), (_, _) -> 0);
  }

  /**
   * Returns the position of the first block from {@code offset} for which another manifest has a
   * different checksum, or the larger size if there is none. An image counts as zeroes beyond its
   * end. Pages with equal checksums are not read. Equal checksums never prove that blocks are
   * equal.
   */
  public long nextDifference(Manifest other, long offset) throws IOException {
    return search(offset, Math.max(layout.blocks(), other.layout.blocks()), other::entry);
  }

  private long search(long offset, long endBlock, Entries other) throws IOException {
    long block = offset / BLOCK_BYTES;
    while (block < endBlock) {
      int level = LEVELS;
      while (level >= 0 && differs(level, block / ManifestLayout.blocksPerEntry(level), other)) {
        level--;
      }
      if (level < 0) {
        return block * BLOCK_BYTES;
      }
      long span = ManifestLayout.blocksPerEntry(level);
      block = (block / span + 1) * span;
    }
    return endBlock * BLOCK_BYTES;
  }

  private boolean differs(int level, long index, Entries other) throws IOException {
    return entry(level, index) != other.get(level, index);
  }

  /**
   * Verifies the next few stored pages.
   *
   * @param offset a position in the image: 0, or the previous result
   * @return the position up to which the pages are verified, which is the image's size at the end
   */
  public long verifyPages(long offset) throws IOException {
    long start = nextNonZero(offset);
    if (start == layout.imageBytes()) {
      return start;
    }
    long first = start / BLOCK_BYTES / ENTRIES;
    int count = 1;
    while (count < PAGES_PER_READ && entry(1, first + count) != 0) {
      count++;
    }
    ByteBuffer pages = readBlocks(device, layout.pageOffset(0, first), count);
    for (int index = 0; index < count; index++) {
      checkPage(0, first + index, pages.slice(index * BLOCK_BYTES, BLOCK_BYTES));
    }
    return Math.min(layout.imageBytes(), (first + count) * ENTRIES * BLOCK_BYTES);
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
    if (index * ManifestLayout.blocksPerEntry(level) >= layout.blocks()) {
      return 0;
    }
    if (level == LEVELS) {
      return header.root().get((int) index);
    }
    long number = index / ENTRIES;
    int place = level * CACHED_PAGES + (int) (number % CACHED_PAGES);
    Page page = cache.get(place);
    if ((page == null || page.number() != number) && level == 0 && followsCachedPages(number)) {
      readAhead(number);
      page = cache.get(place);
    }
    if (page == null || page.number() != number) {
      page = new Page(number, readPage(level, number));
      cache.set(place, page);
    }
    return page.entries().getInt((int) (index % ENTRIES) * Integer.BYTES);
  }

  private boolean followsCachedPages(long number) {
    return LongStream.rangeClosed(number - 2, number - 1)
        .allMatch(earlier -> {
          Page page = earlier < 0 ? null : cache.get((int) (earlier % CACHED_PAGES));
          return page != null && page.number() == earlier;
        });
  }

  /** Caches the next stored pages of level 0. A fault is left to the read that needs its page. */
  private void readAhead(long first) throws IOException {
    try {
      int count = 0;
      while (count < PAGES_PER_READ && entry(1, first + count) != 0) {
        count++;
      }
      if (count == 0) {
        return;
      }
      ByteBuffer pages = readBlocks(device, layout.pageOffset(0, first), count);
      for (int index = 0; index < count; index++) {
        ByteBuffer page = ManifestLayout.newBlock().put(0, pages, index * BLOCK_BYTES, BLOCK_BYTES);
        checkPage(0, first + index, page);
        cache.set((int) ((first + index) % CACHED_PAGES), new Page(first + index, page));
      }
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
    }
  }

  private ByteBuffer readPage(int level, long number) throws IOException {
    if (entry(level + 1, number) == 0) {
      return ManifestLayout.newBlock();
    }
    ByteBuffer page = readBlocks(device, layout.pageOffset(level, number), 1);
    checkPage(level, number, page);
    return page;
  }

  private void checkPage(int level, long number, ByteBuffer page) throws IOException {
    int expected = entry(level + 1, number);
    if (ManifestLayout.entryFor(page) != expected) {
      throw damaged(
          device,
          "the page at byte %d does not match its checksum"
              .formatted(layout.pageOffset(level, number)));
    }
  }

  private static ByteBuffer readBlocks(BlockDevice device, long offset, int count)
      throws IOException {
    ByteBuffer blocks = ByteBuffer.allocate(count * BLOCK_BYTES).order(ByteOrder.LITTLE_ENDIAN);
    if (offset + blocks.capacity() > device.sizeBytes()) {
      throw damaged(device, "it is truncated");
    }
    device.read(offset, blocks);
    return blocks.clear();
  }

  private static DeviceException damaged(BlockDevice device, String why) {
    return new DeviceException(
            IoFailure.MEDIUM, "manifest %s cannot be used: %s".formatted(device.name(), why))
        .selfExplanatory();
  }
}

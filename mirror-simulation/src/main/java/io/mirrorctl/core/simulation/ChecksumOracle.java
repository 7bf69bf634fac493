package io.mirrorctl.core.simulation;

import static java.nio.charset.StandardCharsets.US_ASCII;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Invariant;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.BiPredicate;
import java.util.zip.CRC32;
import java.util.zip.CRC32C;

/**
 * A test oracle that checks invariant I13 on the raw bytes of the disks. I13 says that a valid
 * checksum must match the block on every in-sync member. The oracle shares no code with the
 * implementation under test.
 *
 * <p>A block's checksum is valid if three conditions hold. First, all in-sync members have the
 * checksum flag in their superblocks. Second, the block's chunk is clean and its checksum page is
 * up to date, according to every bitmap slot on every member. Third, the newest valid copy of the
 * checksum page contains the checksum. Only a page of version 2 may hold a combined value, and a
 * converted array may hold no other.
 *
 * <p>The oracle caches disk contents until {@link #invalidate} reports a change.
 *
 * <p>Threading: one thread.
 */
public final class ChecksumOracle {
  private static final int BLOCK = 4096;
  private static final int SECTOR = 512;

  private static final int SUPERBLOCK = 4096;
  private static final int SET_UUID = 16;
  private static final int SIZE = 80;
  private static final int BITMAP_OFFSET = 96;
  private static final int DATA_OFFSET = 128;
  private static final int UTIME = 192;
  private static final long CHECKSUM_FLAG = 1L << 61;

  private static final int CHUNK_SIZE = 52;
  private static final int BITS = 256;

  private static final int VERSION = 16;
  private static final int FLAGS = 56;
  private static final int CONVERTING = 4;
  private static final int CRC = 20;
  private static final int ARRAY = 24;
  private static final int INDEX = 40;
  private static final int NUMBER = 48;
  private static final int VALUES_PER_PAGE = 52;
  private static final int CONTENT = 96;
  private static final int MARKS_PER_BLOCK = 8 * (BLOCK - CONTENT);

  /**
   * A block that was read from a disk.
   *
   * @param crc32c the CRC-32C value of the block, treating the block as array data
   * @param combined its combined value
   * @param magic the block's first line, if the block has a valid CRC in the format of the checksum
   *     area
   */
  private record Block(ByteBuffer bytes, int crc32c, int combined, String magic) {
    boolean has(int value, boolean mayCombine, boolean mustCombine) {
      return value == combined ? mayCombine || value == crc32c : value == crc32c && !mustCombine;
    }
  }

  private record Layout(int blocks, long label, int slots, int valuesPerPage, boolean isConverted) {
    int pages() {
      return Math.ceilDiv(blocks, valuesPerPage);
    }

    long marksOffset(int slot) {
      return label + (1L + slot) * BLOCK;
    }

    long pageOffset(int index) {
      return marksOffset(slots) + (long) index * BLOCK;
    }
  }

  private static final int CRC32_OF_ZEROES = 0xc71c0011;

  private final Map<String, Map<Long, Block>> cache = new HashMap<>();

  /** Invalidates the cache for sectors of the disk that may have changed. */
  public void invalidate(SimDisk disk, SectorRange range) {
    Map<Long, Block> blocks = cache.computeIfAbsent(disk.name(), _ -> new HashMap<>());
    for (long offset = range.startBytes() / BLOCK * BLOCK;
        offset < range.end() * SECTOR;
        offset += BLOCK) {
      blocks.remove(offset);
    }
  }

  /**
   * Checks that every valid checksum matches its block on all in-sync members (I13). On a mismatch,
   * throws an error that names the block and the disk.
   */
  public void check(List<SimDisk> inSync) {
    check(inSync, (_, _) -> false);
  }

  /**
   * Checks that every valid checksum matches its block (I13), taking the members' bad-block logs
   * into account.
   *
   * @param isBadBlock returns whether a disk's bad-block log marks any part of a block
   */
  public void check(List<SimDisk> inSync, BiPredicate<SimDisk, Integer> isBadBlock) {
    var mayCombine = new BitSet();
    int[] checksums = validChecksums(inSync, mayCombine);
    boolean isConverted = layout(inSync).filter(Layout::isConverted).isPresent();
    for (SimDisk disk : inSync) {
      long data = dataStart(disk);
      for (int block = 0; block < checksums.length; block++) {
        if (checksums[block] != 0
            && !read(disk, data + (long) block * BLOCK)
                .has(checksums[block], mayCombine.get(block), isConverted)
            && !isBadBlock.test(disk, block)) {
          throw new AssertionError(
              "I13: among %s a checksum is valid for block %d, but %s holds different data, or the checksum has the wrong kind"
                  .formatted(inSync, block, disk));
        }
      }
    }
  }

  /** Returns whether the members have checksums, and every block has a valid checksum. */
  public boolean isCovered(List<SimDisk> inSync) {
    int[] checksums = validChecksums(inSync, new BitSet());
    return checksums.length > 0 && Arrays.stream(checksums).allMatch(checksum -> checksum != 0);
  }

  /** Returns whether the first {@code blocks} blocks of the array all have valid checksums. */
  public boolean isCovered(List<SimDisk> inSync, int blocks) {
    return Arrays.stream(Arrays.copyOf(validChecksums(inSync, new BitSet()), blocks))
        .allMatch(checksum -> checksum != 0);
  }

  /**
   * Returns whether the members have checksums, no bitmap bit is set, and no checksum page is
   * marked as outdated.
   */
  public boolean isUnmarked(List<SimDisk> inSync) {
    return layout(inSync)
        .filter(layout ->
            outdatedPages(inSync, layout).isEmpty() && dirtyBlocks(inSync, layout).isEmpty())
        .isPresent();
  }

  /**
   * Returns the valid checksum of each block, or 0 for a block without a valid checksum. The result
   * is empty if the array has no checksums.
   *
   * @param mayCombine receives the blocks whose pages have version 2
   */
  private int[] validChecksums(List<SimDisk> inSync, BitSet mayCombine) {
    Layout layout = layout(inSync).orElse(null);
    if (layout == null) {
      return new int[0];
    }
    int[] checksums = new int[layout.blocks];
    BitSet marked = outdatedPages(inSync, layout);
    BitSet dirty = dirtyBlocks(inSync, layout);
    for (int page = marked.nextClearBit(0);
        page < layout.pages();
        page = marked.nextClearBit(page + 1)) {
      Optional<ByteBuffer> newest = newestPageCopy(inSync, layout, page);
      int first = page * layout.valuesPerPage;
      int end = Math.min(layout.blocks, first + layout.valuesPerPage);
      mayCombine.set(first, end, newest.isPresent() && newest.get().getInt(VERSION) == 2);
      for (int block = first; newest.isPresent() && block < end; block++) {
        checksums[block] =
            dirty.get(block) ? 0 : newest.get().getInt(CONTENT + 4 * (block - first));
      }
    }
    return checksums;
  }

  private Optional<Layout> layout(List<SimDisk> inSync) {
    if (inSync.isEmpty()
        || inSync.stream()
            .anyMatch(disk -> (superblock(disk).getLong(UTIME) & CHECKSUM_FLAG) == 0)) {
      return Optional.empty();
    }
    long bytes = superblock(inSync.getFirst()).getLong(SIZE) * SECTOR;
    long offset = Math.ceilDiv(bytes, BLOCK) * BLOCK;
    List<ByteBuffer> labels = validCopies(inSync, offset, "MirrorSumsLabel\n", bytes);
    Invariant.check(
        !labels.isEmpty(), "I13: %s have the checksum flag but no checksum label", inSync);
    ByteBuffer label = labels.getFirst();
    var layout =
        new Layout(
            (int) (bytes / BLOCK),
            offset,
            label.getInt(NUMBER),
            label.getInt(VALUES_PER_PAGE),
            label.getInt(VERSION) == 2 && (label.getInt(FLAGS) & CONVERTING) == 0);
    Invariant.check(layout.pages() <= MARKS_PER_BLOCK, "too many pages for a simulation");
    return Optional.of(layout);
  }

  /**
   * Returns the checksum pages that are marked as outdated. Each slot stores its own record of
   * outdated pages. If no member has a valid copy of a slot's record, all pages count as outdated.
   */
  private BitSet outdatedPages(List<SimDisk> inSync, Layout layout) {
    var marked = new BitSet();
    for (int slot = 0; slot < layout.slots; slot++) {
      boolean isFound = false;
      for (ByteBuffer copy :
          validCopies(inSync, layout.marksOffset(slot), "MirrorSumsMarks\n", 0)) {
        if (copy.getLong(NUMBER) == slot) {
          marked.or(BitSet.valueOf(copy.slice(CONTENT, Math.ceilDiv(layout.pages(), 8))));
          isFound = true;
        }
      }
      if (!isFound) {
        marked.set(0, layout.pages());
      }
    }
    return marked.get(0, layout.pages());
  }

  /**
   * Returns the blocks that belong to dirty chunks. This method assumes that the bitmap of each
   * slot fits into one block.
   */
  private BitSet dirtyBlocks(List<SimDisk> inSync, Layout layout) {
    var dirty = new BitSet();
    for (SimDisk disk : inSync) {
      long bitmap = SUPERBLOCK + (long) superblock(disk).getInt(BITMAP_OFFSET) * SECTOR;
      int blocksPerChunk = read(disk, bitmap).bytes.getInt(CHUNK_SIZE) / BLOCK;
      int bytes = Math.ceilDiv(layout.blocks, 8 * blocksPerChunk);
      for (int slot = 0; slot < layout.slots; slot++) {
        BitSet.valueOf(read(disk, bitmap + (long) slot * BLOCK).bytes.slice(BITS, bytes)).stream()
            .forEach(chunk -> dirty.set(chunk * blocksPerChunk, (chunk + 1) * blocksPerChunk));
      }
    }
    return dirty.get(0, layout.blocks);
  }

  private Optional<ByteBuffer> newestPageCopy(List<SimDisk> inSync, Layout layout, int page) {
    return validCopies(inSync, layout.pageOffset(page), "MirrorSumsValue\n", page).stream()
        .max(Comparator.comparingLong(copy -> copy.getLong(NUMBER)));
  }

  /**
   * Returns the members' valid copies of a metadata block. The block's offset is relative to the
   * start of the data area.
   */
  private List<ByteBuffer> validCopies(
      List<SimDisk> inSync, long offset, String magic, long index) {
    ByteBuffer uuid = superblock(inSync.getFirst()).slice(SET_UUID, 16);
    return inSync.stream()
        .map(disk -> read(disk, dataStart(disk) + offset))
        .filter(block -> block.magic.equals(magic))
        .map(Block::bytes)
        .filter(bytes -> bytes.slice(ARRAY, 16).equals(uuid) && bytes.getLong(INDEX) == index)
        .toList();
  }

  private ByteBuffer superblock(SimDisk disk) {
    return read(disk, SUPERBLOCK).bytes;
  }

  private long dataStart(SimDisk disk) {
    return superblock(disk).getLong(DATA_OFFSET) * SECTOR;
  }

  private Block read(SimDisk disk, long offset) {
    return cache
        .computeIfAbsent(disk.name(), _ -> new HashMap<>())
        .computeIfAbsent(offset, _ -> decode(disk.peek(offset, BLOCK)));
  }

  private static Block decode(byte[] content) {
    ByteBuffer bytes = ByteBuffer.wrap(content).order(ByteOrder.LITTLE_ENDIAN);
    int checksum = crc(content);
    var crc32 = new CRC32();
    crc32.update(content);
    int combined = checksum ^ (int) crc32.getValue() ^ CRC32_OF_ZEROES;
    int stored = bytes.getInt(CRC);
    boolean isValid = crc(bytes.putInt(CRC, 0).array()) == stored;
    return new Block(
        bytes.putInt(CRC, stored),
        checksum == 0 ? 1 : checksum,
        combined == 0 ? 1 : combined,
        isValid ? new String(content, 0, 16, US_ASCII) : "");
  }

  private static int crc(byte[] bytes) {
    var crc = new CRC32C();
    crc.update(bytes);
    return (int) crc.getValue();
  }
}

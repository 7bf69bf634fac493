package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;
import static com.google.common.base.Preconditions.checkElementIndex;

import io.mirrorctl.core.block.SectorRange;

/**
 * Where each member keeps the checksums of an array: docs/reference/formats.md. The area follows
 * the array's data, so clients, copies and Linux do not see it. It holds a label, then the marks of
 * each slot, then the pages.
 *
 * <p>A <em>value</em> is the checksum of one block of the array, a <em>page</em> holds the values
 * of adjoining blocks, and a <em>mark</em> is a bit that says that a page does not count.
 *
 * <p>Units: places are bytes from the start of the array's data.
 *
 * @param arrayBytes size of the array; a last block that is not whole has no value
 * @param slots of the array's bitmap
 * @param valuesPerPage {@link #MOST_VALUES}; fewer give a small array several pages
 */
public record ChecksumArea(long arrayBytes, int slots, int valuesPerPage) {
  /**
   * The data that one value stands for; also the size of the label, a page and a block of marks.
   */
  public static final int BLOCK_BYTES = 4096;

  /** As many as a page has room for. */
  public static final int MOST_VALUES = 1000;

  /** So many marks are in one block. */
  public static final int MARKS_PER_BLOCK = MOST_VALUES * Integer.SIZE;

  private static final long MOST_PAGES = 1 << 28;

  public ChecksumArea {
    checkArgument(
        isPossible(arrayBytes, slots, valuesPerPage),
        "no checksums: %s bytes, %s slots, %s values in a page",
        arrayBytes,
        slots,
        valuesPerPage);
  }

  /** Whether there is such an area: the array has one block at least, and about 1 PB at most. */
  public static boolean isPossible(long arrayBytes, int slots, int valuesPerPage) {
    return slots >= 1
        && slots <= BitmapHeaderCodec.MAX_NODES
        && valuesPerPage >= 1
        && valuesPerPage <= MOST_VALUES
        && arrayBytes >= BLOCK_BYTES
        && arrayBytes / BLOCK_BYTES <= MOST_PAGES * valuesPerPage;
  }

  /** Bytes of the largest array that fits into this room with its checksums; 0 if none does. */
  public static long largestArray(long roomBytes, int slots, int valuesPerPage) {
    long fits = 0;
    long tooMany = Math.min(roomBytes / BLOCK_BYTES, MOST_PAGES * valuesPerPage) + 1;
    while (tooMany - fits > 1) {
      long blocks = (fits + tooMany) / 2;
      if (new ChecksumArea(blocks * BLOCK_BYTES, slots, valuesPerPage).end() <= roomBytes) {
        fits = blocks;
      } else {
        tooMany = blocks;
      }
    }
    return fits * BLOCK_BYTES;
  }

  /** Where the label of an array of this size is, if it has one. */
  public static long labelAt(long arrayBytes) {
    return Math.ceilDiv(arrayBytes, BLOCK_BYTES) * BLOCK_BYTES;
  }

  /** Returns the area of the same array at another size. */
  public ChecksumArea resized(long bytes) {
    return new ChecksumArea(bytes, slots, valuesPerPage);
  }

  /** How many blocks can have a value. */
  public long blocks() {
    return arrayBytes / BLOCK_BYTES;
  }

  public int pages() {
    return (int) Math.ceilDiv(blocks(), valuesPerPage);
  }

  /** How many blocks of marks each slot has. */
  public int markBlocks() {
    return Math.ceilDiv(pages(), MARKS_PER_BLOCK);
  }

  /** Where a block of marks is. */
  public long marksAt(int slot, int index) {
    checkElementIndex(slot, slots, "slot");
    checkElementIndex(index, markBlocks(), "block of marks");
    return labelAt(arrayBytes) + (1 + (long) slot * markBlocks() + index) * BLOCK_BYTES;
  }

  /** Where a page is. */
  public long pageAt(int page) {
    checkElementIndex(page, pages(), "page");
    return labelAt(arrayBytes) + (1 + (long) slots * markBlocks() + page) * BLOCK_BYTES;
  }

  /** Where the area ends: so much room a member needs. */
  public long end() {
    return pageAt(pages() - 1) + BLOCK_BYTES;
  }

  /** The page that has the value of this block. */
  public int pageOf(long block) {
    return (int) (block / valuesPerPage);
  }

  /** The first page with values for this range. */
  public int firstPage(SectorRange range) {
    return pageOf(range.startBytes() / BLOCK_BYTES);
  }

  /** The page after the last one with values for this range. */
  public int endPage(SectorRange range) {
    long end = Math.ceilDiv(range.startBytes() + range.lengthBytes(), BLOCK_BYTES);
    return (int) Math.ceilDiv(Math.min(end, blocks()), valuesPerPage);
  }

  /** How many values a page has: the last one may have fewer than the others. */
  public int valuesOf(int page) {
    return (int) Math.min(valuesPerPage, blocks() - (long) page * valuesPerPage);
  }

  /** The sectors of the array that a page stands for. */
  public SectorRange rangeOf(int page) {
    return SectorRange.coveringBytes(
        (long) page * valuesPerPage * BLOCK_BYTES, (long) valuesOf(page) * BLOCK_BYTES);
  }
}

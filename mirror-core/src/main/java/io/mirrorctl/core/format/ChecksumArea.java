package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;
import static com.google.common.base.Preconditions.checkElementIndex;

import io.mirrorctl.core.block.SectorRange;

/**
 * The layout of the area in which each member stores the checksums of an array; see
 * docs/reference/formats.md. The area follows the array's data, so clients, resyncs, rebuilds and
 * Linux do not see it. The area contains a label, then one bitmap of invalid pages for each slot,
 * and then the checksum pages.
 *
 * <p>A <em>value</em> is the checksum of one block of the array. A <em>page</em> holds the
 * checksums of adjacent blocks. A <em>mark</em> is a bit that flags a checksum page as invalid.
 *
 * <p>Units: offsets are bytes from the start of the array's data.
 *
 * @param arrayBytes the size of the array; a partial last block has no checksum
 * @param slots the number of slots in the array's bitmap
 * @param valuesPerPage the number of checksums in a page, normally {@link #MAX_VALUES_PER_PAGE};
 *     with a lower number, even a small array has several pages
 */
public record ChecksumArea(long arrayBytes, int slots, int valuesPerPage) {
  /**
   * The number of data bytes that one checksum covers. This is also the size of the area's label,
   * checksum pages and bitmap blocks.
   */
  public static final int BLOCK_BYTES = 4096;

  /** The number of checksums that fit into a page. */
  public static final int MAX_VALUES_PER_PAGE = 1000;

  /**
   * The number of bits in one block of an invalid-page bitmap. Each bit flags one checksum page as
   * invalid.
   */
  public static final int MARKS_PER_BLOCK = MAX_VALUES_PER_PAGE * Integer.SIZE;

  /** The number of pages in a group, whose first page lists the others that are omitted. */
  public static final int PAGES_PER_GROUP = 256;

  private static final long MAX_PAGES = 1 << 28;

  /** The number of slots for which an array that fills its disks leaves room. */
  private static final int RESERVED_SLOTS = 8;

  public ChecksumArea {
    checkArgument(
        isValid(arrayBytes, slots, valuesPerPage),
        "invalid checksum area: %s bytes, %s slots, %s values in a page",
        arrayBytes,
        slots,
        valuesPerPage);
  }

  /**
   * Returns whether the parameters describe a valid area. The array must have at least one block,
   * and at most about 1 PB.
   */
  public static boolean isValid(long arrayBytes, int slots, int valuesPerPage) {
    return slots >= 1
        && slots <= BitmapHeaderCodec.MAX_NODES
        && valuesPerPage >= 1
        && valuesPerPage <= MAX_VALUES_PER_PAGE
        && arrayBytes >= BLOCK_BYTES
        && arrayBytes / BLOCK_BYTES <= MAX_PAGES * valuesPerPage;
  }

  /**
   * Returns the size in bytes of the largest array that fits into the given space together with its
   * checksums, or 0 if none fits.
   */
  public static long maxArrayBytes(long availableBytes, int slots, int valuesPerPage) {
    long fits = 0;
    long tooMany = Math.min(availableBytes / BLOCK_BYTES, MAX_PAGES * valuesPerPage) + 1;
    while (tooMany - fits > 1) {
      long blocks = (fits + tooMany) / 2;
      if (new ChecksumArea(blocks * BLOCK_BYTES, slots, valuesPerPage).end() <= availableBytes) {
        fits = blocks;
      } else {
        tooMany = blocks;
      }
    }
    return fits * BLOCK_BYTES;
  }

  /**
   * Returns the size in bytes of an array that is to fill the given space. The array leaves room
   * for more slots than it has, so that it can have checksums again after it has become clustered.
   */
  public static long defaultArrayBytes(long availableBytes, int slots) {
    return maxArrayBytes(availableBytes, Math.max(slots, RESERVED_SLOTS), MAX_VALUES_PER_PAGE);
  }

  /**
   * Returns the offset at which an array of the given size stores its checksum label, if the array
   * has checksums.
   */
  public static long labelOffset(long arrayBytes) {
    return Math.ceilDiv(arrayBytes, BLOCK_BYTES) * BLOCK_BYTES;
  }

  /** Returns the layout that results from resizing the array to the given size. */
  public ChecksumArea resized(long bytes) {
    return new ChecksumArea(bytes, slots, valuesPerPage);
  }

  /** Returns the number of data blocks that can have a checksum. */
  public long blocks() {
    return arrayBytes / BLOCK_BYTES;
  }

  public int pages() {
    return (int) Math.ceilDiv(blocks(), valuesPerPage);
  }

  /** Returns whether pages of zeroes may be omitted. An area of one group would gain too little. */
  public boolean mayOmitPages() {
    return valuesPerPage == MAX_VALUES_PER_PAGE && pages() > PAGES_PER_GROUP;
  }

  /** Returns the first page of the group that contains the given page. */
  public static int leaderOf(int page) {
    return page - page % PAGES_PER_GROUP;
  }

  /** Returns the number of blocks in each slot's bitmap of invalid checksum pages. */
  public int markBlocks() {
    return Math.ceilDiv(pages(), MARKS_PER_BLOCK);
  }

  /** Returns the offset of one block in a slot's bitmap of invalid checksum pages. */
  public long markBlockOffset(int slot, int index) {
    checkElementIndex(slot, slots, "slot");
    checkElementIndex(index, markBlocks(), "block of marks");
    return labelOffset(arrayBytes) + (1 + (long) slot * markBlocks() + index) * BLOCK_BYTES;
  }

  /** Returns the offset of a page. */
  public long pageOffset(int page) {
    checkElementIndex(page, pages(), "page");
    return labelOffset(arrayBytes) + (1 + (long) slots * markBlocks() + page) * BLOCK_BYTES;
  }

  /**
   * Returns the offset at which the checksum area ends. A member needs this many bytes for the data
   * and the checksums together.
   */
  public long end() {
    return pageOffset(pages() - 1) + BLOCK_BYTES;
  }

  /** Returns the page that holds the checksum of the given block. */
  public int pageOf(long block) {
    return (int) (block / valuesPerPage);
  }

  /** Returns the first page that holds checksums for the given range. */
  public int firstPage(SectorRange range) {
    return pageOf(range.startBytes() / BLOCK_BYTES);
  }

  /** Returns the exclusive end index of the pages that hold the checksums of the given range. */
  public int endPage(SectorRange range) {
    long end = Math.ceilDiv(range.startBytes() + range.lengthBytes(), BLOCK_BYTES);
    return (int) Math.ceilDiv(Math.min(end, blocks()), valuesPerPage);
  }

  /**
   * Returns the number of checksums in a page. The last page may have fewer checksums than the
   * other pages.
   */
  public int valueCount(int page) {
    return (int) Math.min(valuesPerPage, blocks() - (long) page * valuesPerPage);
  }

  /** Returns the array sectors that a page covers. */
  public SectorRange rangeOf(int page) {
    return SectorRange.coveringBytes(
        (long) page * valuesPerPage * BLOCK_BYTES, (long) valueCount(page) * BLOCK_BYTES);
  }
}

package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.io.IOException;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.IntStream;

/**
 * The most recent checksums of a range, including checksums that later writes might have made
 * obsolete. These checksums can suggest which copy is correct, but cannot prove it.
 *
 * @param pages the stored checksum pages by index, including pages that are marked as outdated
 * @param unmarked the checksums of the blocks for which this node knows of no later write
 */
record LastKnownChecksums(ChecksumArea area, Map<Integer, Page> pages, BlockChecksums unmarked) {
  /** Reads the pages of a range from the members. */
  static LastKnownChecksums read(ChecksumSubsystem subsystem, SectorRange range)
      throws IOException {
    ChecksumArea area = subsystem.area();
    Map<Integer, Page> pages = new TreeMap<>();
    int end = area.endPage(range);
    for (int page = area.firstPage(range); page < end; ) {
      for (ChecksumStorage.StoredPage found :
          subsystem.storage().readPages(page, Math.min(ChecksumStorage.MAX_BLOCKS, end - page))) {
        pages.put(page++, found.newest());
      }
    }
    return new LastKnownChecksums(area, pages, subsystem.table().valuesOf(range, pages));
  }

  int get(long block) {
    int value = unmarked.get(block);
    return value != BlockChecksums.NONE ? value : pageOf(block).value(indexOf(block));
  }

  /** Returns whether none of the pages has ever been stored. */
  boolean isBlank() {
    return pages.values().stream().allMatch(Page.EMPTY::equals);
  }

  /**
   * Returns whether this block lies in an area whose checksums have been computed at least once.
   * The result is false for space that was recently added to the array, where the members are
   * expected to differ.
   */
  boolean wasCovered(long block) {
    Page page = pageOf(block);
    return IntStream.range(indexOf(block), page.values().length())
        .anyMatch(index -> page.value(index) != BlockChecksums.NONE);
  }

  private Page pageOf(long block) {
    return pages.getOrDefault(area.pageOf(block), Page.EMPTY);
  }

  private int indexOf(long block) {
    return (int) (block % area.valuesPerPage());
  }
}

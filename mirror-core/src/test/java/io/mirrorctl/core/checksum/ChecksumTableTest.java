package io.mirrorctl.core.checksum;

import static io.mirrorctl.core.checksum.BlockChecksums.NONE;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.util.BitSet;
import java.util.Map;
import java.util.Random;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;

class ChecksumTableTest {
  /** An area whose pages hold four, four and two values. */
  private static final ChecksumArea AREA = new ChecksumArea(10 * BLOCK_BYTES + 512, 1, 4);

  private static final Page STORED = new Page(7, ImmutableIntArray.of(11, 12, 13, 14), false);

  private final ChecksumTable table = new ChecksumTable(AREA, 1 << 20, 1 << 20);

  private static SectorRange blocks(long first, long count) {
    return SectorRange.coveringBytes(first * BLOCK_BYTES, count * BLOCK_BYTES);
  }

  private static BlockChecksums values(long first, int... each) {
    BlockChecksums values = BlockChecksums.none(blocks(first, each.length));
    for (int i = 0; i < each.length; i++) {
      values.set(first + i, each[i]);
    }
    return values;
  }

  private static int[] all(BlockChecksums values) {
    return LongStream.range(values.firstBlock(), values.endBlock()).mapToInt(values::get).toArray();
  }

  private int[] firstPage() {
    return all(table.valuesOf(AREA.rangeOf(0), Map.of(0, STORED)));
  }

  @Test
  void aRecordedChecksumUpdatesAValidPageAndMarksItUntilItIsStored() {
    assertThat(firstPage()).containsExactly(11, 12, 13, 14);
    table.recordWritten(values(1, 22, 23));
    assertThat(firstPage()).containsExactly(11, 22, 23, 14);
    assertThat(table.takeMarkBlocks(false).get(0).stream()).containsExactly(0);
    assertThat(table.nextPageToCompute(0)).isEqualTo(-1);

    ChecksumTable.Draft draft = table.createDraft(0, STORED).orElseThrow();
    assertThat(draft.page()).isEqualTo(new Page(8, ImmutableIntArray.of(11, 22, 23, 14), false));
    assertThat(table.hasMarks()).isTrue();
    table.markStored(draft);
    assertThat(table.nextPendingPage(0)).isEqualTo(-1);
    assertThat(table.takeMarkBlocks(false).get(0).stream()).isEmpty();
  }

  @Test
  void anUnknownPageIsNotStoredUntilAllItsChecksumsAreRecorded() {
    table.markUnknown(blocks(3, 1));
    table.recordWritten(values(0, 21, 22, 23));
    assertThat(firstPage()).containsExactly(21, 22, 23, NONE);
    assertThat(table.createDraft(0, STORED)).isEmpty();
    assertThat(table.unknownPages().stream()).containsExactly(0);

    table.recordWritten(values(3, 24));
    assertThat(table.nextPendingPage(0)).isZero();
    assertThat(table.unknownPages().stream()).isEmpty();
  }

  @Test
  void theLastPageIsCompleteWithoutTheTrailingPartialBlock() {
    table.markUnknown(blocks(8, 1));
    table.recordWritten(values(8, 1, 2, 3));
    assertThat(table.createDraft(2, Page.EMPTY).orElseThrow().page().values().toArray())
        .containsExactly(1, 2);
  }

  @Test
  void storingAnOutdatedDraftDoesNotClearTheMark() {
    table.recordWritten(values(0, 21));
    ChecksumTable.Draft before = table.createDraft(0, STORED).orElseThrow();
    table.recordWritten(values(0, 31));
    table.markStored(before);
    assertThat(firstPage()).containsExactly(31, 12, 13, 14);

    table.markUnknown(blocks(0, 1));
    table.recordWritten(values(0, 41)); // The page now has as many notes as the draft has seen.
    table.markStored(before);
    assertThat(firstPage()).containsExactly(41, NONE, NONE, NONE);
  }

  @Test
  void computedChecksumsDoNotReplaceExistingOnes() {
    assertThat(table.recordComputed(values(0, 91, 92), values(0, 11, 12))).isEmpty();
    assertThat(table.recordComputed(values(0, NONE), BlockChecksums.EMPTY)).isEmpty();
    assertThat(table.hasMarks()).isFalse();

    assertThat(table.recordComputed(values(0, 91, 92), values(0, 11, NONE))).containsExactly(0);
    assertThat(firstPage()).containsExactly(11, 92, 13, 14);
  }

  @Test
  void blocksWithoutAComputedChecksumCompleteAPageAndKeepRecordedChecksums() {
    table.markUnknown(blocks(0, 1));
    table.recordWritten(values(1, 22));
    var _ = table.recordComputed(BlockChecksums.none(AREA.rangeOf(0)), BlockChecksums.EMPTY);
    assertThat(table.createDraft(0, STORED).orElseThrow().page().values().toArray())
        .containsExactly(NONE, 22, NONE, NONE);
  }

  @Test
  void onlyAValidPageIsRewrittenUnchanged() {
    table.markUnknown(blocks(4, 1));
    table.scheduleRewrite(0, false);
    table.scheduleRewrite(1, false);
    assertThat(table.createDraft(0, STORED).orElseThrow().page().values())
        .isEqualTo(STORED.values());
    assertThat(table.createDraft(1, STORED)).isEmpty();
  }

  @Test
  void aRewriteNeedsNoStoredMarkUntilABlockOfItsPageIsWritten() {
    table.scheduleRewrite(0, false);
    assertThat(table.takeMarkBlocks(true).get(0).stream()).isEmpty();

    table.invalidate(blocks(1, 1));
    table.scheduleRewrite(0, false);

    assertThat(table.takeMarkBlocks(false).get(0).stream()).containsExactly(0);
  }

  @Test
  void pagesStayMarkedWhenTheirPendingChecksumsAreDiscarded() {
    table.recordWritten(values(3, 24, 25));
    table.invalidateUnstored();
    assertThat(table.takeMarkBlocks(false).get(0).stream()).containsExactly(0, 1);
    assertThat(table.nextRangeToCompute(1, 0)).contains(blocks(4, 1));
    assertThat(firstPage()).containsExactly(11, 12, 13, NONE);
  }

  @Test
  void exceedingTheMemoryBudgetReducesCoverageButYieldsNoWrongChecksum() {
    var area = new ChecksumArea(4000L * BLOCK_BYTES, 1, 40);
    var small = new ChecksumTable(area, 8192, 8192);
    int[] written = new int[4000];
    var random = new Random(1);
    for (int value = 1; value <= 3000; value++) {
      int block = random.nextInt(written.length);
      written[block] = value;
      small.recordWritten(values(block, value));
    }
    assertThat(small.isUnderMemoryPressure()).isTrue();
    assertThat(small.takeMarkBlocks(false).get(0).cardinality()).isEqualTo(area.pages());
    assertThat(small.unknownPages().cardinality()).isBetween(1, area.pages() - 1);
    int[] known = all(small.valuesOf(blocks(0, written.length), Map.of()));
    int notes = 0;
    for (int block = 0; block < written.length; block++) {
      assertThat(known[block]).isIn(NONE, written[block]);
      notes += known[block] == NONE ? 0 : 1;
    }
    assertThat(notes).as("notes of six bytes").isBetween(1, 8192 / 6);

    for (int page = small.nextPendingPage(0); page >= 0; page = small.nextPendingPage(page + 1)) {
      small.markStored(small.createDraft(page, Page.EMPTY).orElseThrow());
    }
    small.markUnknown(small.unknownPages());
    assertThat(small.isUnderMemoryPressure()).isFalse();
  }

  @Test
  void gapsBeyondTheBudgetCountAsWholePagesUntilTheyAreClosed() {
    var small = new ChecksumTable(AREA, 1024, 1024);
    var oneGap = new Page(7, ImmutableIntArray.of(11, NONE, 13, 14), false);
    small.countGaps(0, oneGap);
    small.countGaps(1, oneGap);
    assertThat(small.uncoveredBlocks(new BitSet())).isEqualTo(1 + 4);

    small.countGaps(1, STORED);
    assertThat(small.uncoveredBlocks(new BitSet())).isOne();
  }

  @Test
  void theCacheKeepsTheMostRecentlyUsedPages() {
    var small = new ChecksumTable(AREA, 8192, 2 * BLOCK_BYTES);
    assertThat(small.canCacheAll()).isFalse();
    small.cache(0, STORED);
    small.cache(1, STORED);
    assertThat(all(small.cached(AREA.rangeOf(0)).orElseThrow())).containsExactly(11, 12, 13, 14);
    small.cache(2, STORED);
    assertThat(small.isCached(AREA.rangeOf(0))).isTrue();
    assertThat(small.cached(AREA.rangeOf(1))).isEmpty();

    small.markUnknown(AREA.rangeOf(1));
    assertThat(all(small.cached(AREA.rangeOf(1)).orElseThrow())).containsOnly(NONE);
  }

  @Test
  void onlyChangedMarkBlocksAreReturned() {
    var large =
        new ChecksumTable(new ChecksumArea(3L * MARKS_PER_BLOCK * BLOCK_BYTES, 1, 1), 4096, 4096);
    large.markUnknown(blocks(MARKS_PER_BLOCK + 5, 1));
    assertThat(large.takeMarkBlocks(false))
        .hasSize(1)
        .hasEntrySatisfying(1, marks -> assertThat(marks.stream()).containsExactly(5));
    large.markUnknown(blocks(MARKS_PER_BLOCK + 5, 1));
    assertThat(large.takeMarkBlocks(false)).isEmpty();
    assertThat(large.takeMarkBlocks(true)).containsOnlyKeys(0, 1, 2);
  }

  @Test
  void aReplacedValueNeedsNoStoredMarkUntilItsPageIsWritten() {
    table.replace(0, 21);
    assertThat(table.takeMarkBlocks(true).get(0).stream()).isEmpty();

    table.invalidate(SectorRange.coveringBytes(BLOCK_BYTES, BLOCK_BYTES));
    table.replace(2, 23);

    assertThat(table.takeMarkBlocks(false).get(0).stream()).containsExactly(0);
  }

  @Test
  void anAmendedPageStaysCombinedOnANodeThatHasMissedTheLabel() {
    table.replace(0, 21);

    assertThat(
            table
                .createDraft(0, new Page(7, STORED.values(), true))
                .orElseThrow()
                .page()
                .combined())
        .isTrue();
  }
}

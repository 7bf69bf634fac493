package io.mirrorctl.core.checksum;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.util.List;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Tests that the checksum tables of several arrays share their memory. */
class MemoryBudgetTest {
  private static final int BUDGET_PAGES = 256;
  private static final long BUDGET_BYTES = BUDGET_PAGES * BLOCK_BYTES;
  private static final int SHARE_PAGES = BUDGET_PAGES / 4;
  private static final ChecksumArea AREA = new ChecksumArea(4L << 30, 1, 1000);

  private final MemoryBudget updates = new MemoryBudget(BUDGET_BYTES);
  private final MemoryBudget caches = new MemoryBudget(BUDGET_BYTES);
  private final List<ChecksumTable> tables =
      Stream.generate(() -> new ChecksumTable(AREA, updates, caches, BUDGET_BYTES))
          .limit(4)
          .toList();

  private static void readAll(ChecksumTable table) {
    IntStream.range(0, AREA.pages()).forEach(page -> table.cache(page, Page.EMPTY));
  }

  private static void writeAll(ChecksumTable table) {
    IntStream.range(0, AREA.pages())
        .forEach(page -> table.recordWritten(BlockChecksums.ofZeroes(AREA.rangeOf(page))));
  }

  private List<Long> cachedPages() {
    return tables.stream()
        .map(table ->
            IntStream.range(0, AREA.pages())
                .filter(page -> table.isCached(AREA.rangeOf(page)))
                .count())
        .toList();
  }

  @Test
  void anActiveCacheTakesTheMemoryOfIdleOnesDownToTheirShares() {
    readAll(tables.get(0));
    assertThat(cachedPages()).containsExactly(256L, 0L, 0L, 0L);

    readAll(tables.get(1));
    assertThat(cachedPages()).containsExactly(64L, 192L, 0L, 0L);

    tables.forEach(MemoryBudgetTest::readAll);
    assertThat(cachedPages()).containsOnly((long) SHARE_PAGES);
  }

  @Test
  void aClearedCacheLeavesItsMemoryToTheOthers() {
    readAll(tables.get(0));
    tables.get(0).clearCache();

    readAll(tables.get(1));

    assertThat(cachedPages()).containsExactly(0L, 256L, 0L, 0L);
  }

  @Test
  void unstoredChecksumsHaveTheirShareEvenIfAnotherArrayHoldsTheWholeBudget() {
    tables.forEach(MemoryBudgetTest::writeAll);

    long first = tables.getFirst().unstoredBlocks();
    assertThat(first * Integer.BYTES).isBetween(BUDGET_BYTES / 2, BUDGET_BYTES);
    assertThat(tables.subList(1, 4))
        .allSatisfy(table -> assertThat(table.unstoredBlocks()).isBetween(first / 5, first / 4));
  }
}

package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Splitter;
import io.mirrorctl.core.array.CrashWorkload.Operation;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.tiers.Repetition;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.LongPredicate;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Runs {@link CrashSearch} over all short workloads, and over planted bugs, which it must find. */
class CrashPointsTest {

  private static void searchAll(BitmapKind kind, int operations) throws IOException {
    CrashSearch search = new CrashSearch(kind, UnaryOperator.identity());
    for (int length = 0; length <= operations; length++) {
      CrashSearch.workloads(length).forEach(search::check);
    }
    System.out.printf(
        "bitmap %s, up to %d operations: %s%n", kind, operations, search.statistics());
  }

  @Repetition(of = "invariantsHoldWithEveryKindOfBitmap")
  @Test
  void invariantsHoldAfterAPowerCutAtAnyPointOfTwoOperations() throws IOException {
    searchAll(BitmapKind.INTERNAL, 2);
  }

  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void invariantsHoldWithEveryKindOfBitmap(BitmapKind kind) throws IOException {
    searchAll(kind, 1);
  }

  @Tag("nightly")
  @Test
  void invariantsHoldAfterAPowerCutAtAnyPointOfThreeOperations() throws IOException {
    for (BitmapKind kind : Shard.current().of(List.of(BitmapKind.values()))) {
      searchAll(kind, 3);
    }
  }

  private static void search(BitmapKind kind, String workloads) throws IOException {
    CrashSearch search = new CrashSearch(kind, UnaryOperator.identity());
    workloads
        .lines()
        .map(line -> Splitter.on(' ').splitToStream(line).map(Operation::valueOf).toList())
        .forEach(search::check);
    System.out.printf("bitmap %s, with a third disk: %s%n", kind, search.statistics());
  }

  /** Each power cut occurs in the last operation of a sequence. */
  @Tag("nightly")
  @ParameterizedTest
  @EnumSource
  void invariantsHoldDuringMemberChanges(BitmapKind kind) throws IOException {
    search(
        kind,
        """
        ADD
        ADD GROW
        ADD GROW WRITE_0
        WRITE_0 ADD GROW REST
        GROW
        GROW WRITE_0
        GROW ADD REST
        FAIL_1 WRITE_0 ADD
        FAIL_1 WRITE_0 ADD WRITE_0
        FAIL_1 WRITE_0 ADD WRITE_1 REST
        ADD FAIL_0
        ADD FAIL_0 REST
        REPLACE_0
        REPLACE_0 WRITE_0
        WRITE_0 REPLACE_0 REST
        REPLACE_1 STOP
        WRITE_0 REPLACE_1 REST\
        """);
  }

  /** The members already record that a disk is a replacement, but that disk does not. */
  @Test
  void anArrayStartsAutomaticallyAfterAPowerCutAtTheStartOfAReplacement() throws IOException {
    search(BitmapKind.CLUSTERED, "REPLACE_0");
  }

  @Tag("slow")
  @Test
  void invariantsHoldAfterAPowerCutDuringAnUpdate() throws IOException {
    search(
        BitmapKind.INTERNAL,
        """
        UPDATE_0
        WRITE_0 UPDATE_0
        UPDATE_0 UPDATE_0
        FAIL_1 UPDATE_0
        UPDATE_0 REST\
        """);
  }

  // ---- planted bugs

  /** Returns whether the offset is that of the superblock on these small disks. */
  private static boolean isSuperblock(long offset) {
    return offset == 4096;
  }

  private static boolean isSlot(long offset) {
    return offset == 8192;
  }

  private static boolean isData(long offset) {
    return offset >= 1 << 20;
  }

  private static UnaryOperator<BlockDevice> notDurable(LongPredicate where) {
    return disk -> new FlushDroppingDisk(disk, true, where.negate());
  }

  private static BlockDevice withoutFlush(BlockDevice disk) {
    return new FlushDroppingDisk(disk, false, _ -> true);
  }

  private static UnaryOperator<BlockDevice> onlyOn(
      String name, UnaryOperator<BlockDevice> planted) {
    return disk -> disk.name().equals(name) ? planted.apply(disk) : disk;
  }

  private static void assertFound(
      String expectedMessage, UnaryOperator<BlockDevice> planted, Operation... workload)
      throws IOException {
    CrashSearch sound = new CrashSearch(BitmapKind.INTERNAL, UnaryOperator.identity());
    sound.check(List.of(workload));
    CrashSearch search = new CrashSearch(BitmapKind.INTERNAL, planted);
    assertThatThrownBy(() -> search.check(List.of(workload))).hasMessageContaining(expectedMessage);
  }

  @Tag("slow")
  @Test
  void aBitThatIsNotDurableBeforeItsDataIsFound() throws IOException {
    assertFound(
        "differ in chunk 0",
        notDurable(CrashPointsTest::isSlot),
        Operation.FLUSH,
        Operation.WRITE_0);
  }

  @Tag("slow")
  @Test
  void anUpdateThatIsNotDurableOnAllMembersIsFound() throws IOException {
    assertFound(
        "sector 3", onlyOn("disk1", notDurable(CrashPointsTest::isData)), Operation.UPDATE_0);
  }

  @Tag("slow")
  @Test
  void aMissingFlushBeforeABitIsClearedIsDetected() throws IOException {
    assertFound(
        "differ in chunk 0", CrashPointsTest::withoutFlush, Operation.WRITE_0, Operation.REST);
  }

  @Tag("slow")
  @Test
  void aDurableWriteThatIsDurableOnOneMemberOnlyIsFound() throws IOException {
    assertFound("sector 3", onlyOn("disk1", notDurable(CrashPointsTest::isData)), Operation.FUA_0);
  }

  @Tag("slow")
  @Test
  void aFlushOfOneMemberOnlyIsFound() throws IOException {
    assertFound(
        "sector 3",
        onlyOn("disk1", CrashPointsTest::withoutFlush),
        Operation.WRITE_0,
        Operation.FLUSH);
  }

  @Tag("slow")
  @Test
  void aSuperblockThatIsNotDurableOnTheFirstMemberIsDetected() throws IOException {
    assertFound(
        "members in sync",
        onlyOn("disk0", notDurable(CrashPointsTest::isSuperblock)),
        Operation.STOP);
  }

  @Tag("slow")
  @Test
  void aLossThatIsNotRecordedBeforeTheNextWriteIsFound() throws IOException {
    assertFound(
        "differ in chunk 0",
        notDurable(CrashPointsTest::isSuperblock),
        Operation.FLUSH,
        Operation.FAIL_1,
        Operation.WRITE_0);
  }

  @Tag("slow")
  @Test
  void aBitClearedDuringAReAddIsDetected() throws IOException {
    AtomicBoolean rebuilding = new AtomicBoolean();
    assertFound(
        "differ in chunk 0",
        disk -> new EarlyBitClearingBug(disk, rebuilding),
        Operation.FAIL_1,
        Operation.WRITE_0,
        Operation.READD,
        Operation.REST);
  }
}

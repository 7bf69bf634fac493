package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.assertNoErrorsCounted;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.read;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Mismatch;
import io.mirrorctl.core.array.NewVolume;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that empty space is verified, although its checksum pages are not written. */
@ExtendWith(SuppressLogging.class)
class OmittedPagesTest {
  private static final UUID ARRAY = new UUID(1, 2);
  private static final long MIB = 1 << 20;
  private static final long SIZE = 2048 * MIB;
  private static final ChecksumArea AREA = new ChecksumArea(SIZE, 1, 1000);
  private static final int LEADER = 256;
  private static final int PAGE = 300;
  private static final long BLOCK = PAGE * 1000L + 5;
  private static final long STEP_BLOCKS = 32_000;

  /** All pages would take more than 2 MiB. */
  private static final long MAX_WRITTEN_BYTES = 256 << 10;

  private List<SimDisk> disks = List.of();
  private int slots;

  private static SimDisk disk(String name) {
    return new SimDisk(name, 3 * SIZE);
  }

  private void format(int slots) throws IOException {
    this.slots = slots;
    disks = List.of(disk("a"), disk("b"));
    new NewVolume(
            "db", ARRAY, new VolumeLayout(SIZE, slots), 0, Optional.of("c").filter(_ -> slots > 1))
        .write(disks, Env.system());
  }

  private MirrorArray start() throws IOException {
    disks = ArrayRig.closeAndReopen(disks);
    return ChecksumBench.assemble(disks);
  }

  private MirrorArray create() throws IOException {
    format(1);
    return startAndFill();
  }

  private MirrorArray startAndFill() throws IOException {
    disks.forEach(SimDisk::clearLog);
    MirrorArray array = start();
    fill(array);
    return array;
  }

  private static void fill(MirrorArray array) throws IOException {
    BackgroundChecksumUpdater work = array.checksums().work();
    long step = blocks(0, STEP_BLOCKS).length();
    work.beginTurn();
    for (var next = work.nextRangeToCompute(0, step);
        next.isPresent();
        next = work.nextRangeToCompute(next.get().end(), step)) {
      var _ = array.scrubbing().fill(next.get());
      work.checkpoint();
    }
    work.endTurn();
  }

  private static long writtenBytes(SimDisk disk) {
    return disk.log().stream()
        .map(SimOperation.Logged::operation)
        .filter(operation -> operation.kind() == SimOperation.Kind.WRITE)
        .mapToLong(SimOperation::length)
        .sum();
  }

  private long offsetOf(int page) {
    return MIB + new ChecksumArea(SIZE, slots, 1000).pageOffset(page);
  }

  private Optional<Page> stored(SimDisk disk, int page) {
    return ChecksumCodec.decodePage(ByteBuffer.wrap(disk.peek(offsetOf(page), 4096)), ARRAY, page);
  }

  private static List<String> wrongDisks(MirrorArray array, long block) throws IOException {
    array.checksums().work().beginTurn();
    List<Mismatch> found = array.scrubbing().check(blocks(block, 1), new Correction.Mend());
    array.checksums().work().endTurn();
    return found.stream().flatMap(one -> one.wrong().stream()).distinct().toList();
  }

  /** Corrupts a block on one disk, and expects the checksums to identify that disk. */
  private static void assertVerified(MirrorArray array, SimDisk disk, long block)
      throws IOException {
    disk.corrupt(MIB + block * 4096, content(99));
    assertThat(wrongDisks(array, block))
        .as("disks with a wrong block %s", block)
        .containsExactly(disk.name());
  }

  @Test
  void anEmptyVolumeIsVerifiedWithOnePageForEachGroup() throws IOException {
    create().close();
    assertThat(writtenBytes(disks.getFirst())).isBetween(1L, MAX_WRITTEN_BYTES);
    assertThat(
            IntStream.range(0, AREA.pages())
                .filter(page -> stored(disks.getFirst(), page).isPresent()))
        .containsExactly(0, 256, 512, AREA.pages() - 1);

    try (MirrorArray array = start()) {
      ChecksumBench.store(array);
      assertThat(array.checksums().status().orElseThrow().coveredBytes()).isEqualTo(SIZE);
      for (int i = 0; i < 2; i++) {
        disks.get(i).corrupt(MIB + (BLOCK + i) * 4096, content(7));
        assertThat(read(array, BLOCK + i)).containsOnly(0);
        assertVerified(array, disks.get(i), BLOCK + 1000);
      }
    }
  }

  @Test
  void aLostFirstWriteIsDetected() throws IOException {
    try (MirrorArray array = create()) {
      write(array, BLOCK, 1);
      write(array, BLOCK + 1, 2);
      write(array, LEADER * 1000L, 3);
    }
    disks.getFirst().corrupt(offsetOf(PAGE), new byte[4096]);
    disks.getFirst().corrupt(MIB + BLOCK * 4096, new byte[8192]);
    disks.getLast().corrupt(MIB + (BLOCK + 1) * 4096, new byte[4096]);

    try (MirrorArray array = start()) {
      assertThat(wrongDisks(array, BLOCK)).containsExactly("a");
      assertThat(read(array, BLOCK)).isEqualTo(content(1));
      assertThat(wrongDisks(array, BLOCK + 1)).containsExactly("a", "b");
      assertVerified(array, disks.getFirst(), BLOCK + 2);
      assertVerified(array, disks.getFirst(), BLOCK + 1000);
    }
  }

  @Test
  void pagesThatAllMembersHaveLostAreRecomputed() throws IOException {
    for (int lost : List.of(PAGE, LEADER)) {
      try (MirrorArray array = create()) {
        write(array, BLOCK, 1);
      }
      disks.forEach(disk -> disk.corrupt(offsetOf(lost), new byte[4096]));

      try (MirrorArray array = start()) {
        assertThat(read(array, BLOCK)).isEqualTo(content(1));
        assertNoErrorsCounted(array);
        ChecksumBench.store(array);
        ChecksumBench.store(array);
        fill(array);
        assertVerified(array, disks.getFirst(), BLOCK);
        assertVerified(array, disks.getFirst(), BLOCK + 1000);
      }
    }
  }

  @Test
  void aWrittenPageOverridesItsEntryInTheList() throws IOException {
    byte[] leader;
    try (MirrorArray array = create()) {
      leader = disks.getFirst().peek(offsetOf(LEADER), 4096);
      write(array, BLOCK, 1);
    }
    disks.forEach(disk -> disk.corrupt(offsetOf(LEADER), leader));

    try (MirrorArray array = start()) {
      assertVerified(array, disks.getFirst(), BLOCK);
    }
  }

  @Test
  void aPageThatIsWrittenBeforeItsLeaderIsReadIsFound() throws IOException {
    Page written = Page.OMITTED.withOmitted(1, new BitSet());
    var replies = List.of(Page.OMITTED, Page.EMPTY, written).iterator();

    assertThat(
            OmittedPages.read(
                PAGE,
                1,
                (_, _) -> List.of(new ChecksumStorage.StoredPage(replies.next(), false, false))))
        .map(ChecksumStorage.StoredPage::newest)
        .containsExactly(written);
  }

  @Test
  void aVolumeThatEarlierReleasesCanUseHasAllItsPages() throws IOException {
    format(1);
    ByteBuffer label = ByteBuffer.allocate(4096);
    ChecksumCodec.encodeLabel(
        label, ARRAY, new ChecksumCodec.Label(AREA, false, ChecksumKind.CRC32C));
    disks.forEach(disk -> disk.corrupt(MIB + SIZE, label.array()));
    startAndFill().close();

    assertThat(
            IntStream.range(0, AREA.pages())
                .mapToObj(page -> stored(disks.getFirst(), page).orElseThrow()))
        .allMatch(page -> !page.combined() && page.omitted().isEmpty());
  }

  @ParameterizedTest
  @ValueSource(longs = {40 * 4096, SIZE})
  void aGrowKeepsThePagesOmitted(long added) throws IOException {
    try (MirrorArray array = create()) {
      write(array, BLOCK, 1);
    }
    try (MirrorArray array = startAndFill()) {
      array.members().growZeroed((SIZE + added) / 512);
      fill(array);
    }
    assertThat(writtenBytes(disks.getFirst())).isLessThan(2 * MAX_WRITTEN_BYTES);
    assertThat(disks.getFirst().log())
        .filteredOn(one -> one.operation().kind() == SimOperation.Kind.ZERO)
        .hasSize(1);

    try (MirrorArray array = start()) {
      assertThat(read(array, SIZE / 4096)).containsOnly(0);
      // After the small grow, the third block's page lies where a leader was.
      for (long block :
          List.of(BLOCK, BLOCK + 1000, (LEADER - 40) * 1000L, (SIZE + added) / 4096 - 2000)) {
        assertVerified(array, disks.getFirst(), block);
      }
    }
  }

  @Test
  void aRebuildOmitsThePagesAndErasesOldOnes() throws IOException {
    try (MirrorArray array = create()) {
      write(array, BLOCK, 1);
    }
    SimDisk used = disk("c");
    used.corrupt(offsetOf(PAGE), disks.getFirst().peek(offsetOf(PAGE), 4096));
    create().close();
    try (LocalMirror mirror = ArrayRig.assemble(ArrayRig.reopen(disks))) {
      mirror.array().members().fail("b");
      mirror.array().members().add(used, true);
      ArrayRig.awaitInSync(mirror);
    }
    assertThat(writtenBytes(used)).isBetween(1L, 2 * MAX_WRITTEN_BYTES);

    disks = List.of(used);
    try (MirrorArray array = start()) {
      assertThat(read(array, BLOCK)).containsOnly(0);
      assertNoErrorsCounted(array);
      assertVerified(array, disks.getFirst(), BLOCK);
    }
  }

  @Test
  void nodesKeepEachOthersEntriesInAList() throws Exception {
    format(InProcessTestCluster.SLOTS);
    var cluster = new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
    List<MirrorArray> nodes = List.of(cluster.joinIdle().array(), cluster.joinIdle().array());
    fill(nodes.getFirst());
    for (int i = 0; i < 2; i++) {
      write(nodes.get(i), BLOCK + 1000L * i, 1);
      assertThat(read(nodes.get(1 - i), BLOCK + 1000L * i)).isEqualTo(content(1));
      assertThat(wrongDisks(nodes.get(1 - i), BLOCK + 1000L * i)).isEmpty();
      nodes.get(i).clearIdleBits();
      fill(nodes.get(i));
    }
    for (MirrorArray node : nodes) {
      for (long block : List.of(BLOCK, BLOCK + 1, BLOCK + 1000, BLOCK + 2000)) {
        assertVerified(node, disks.getFirst(), block);
      }
    }
  }

  @Test
  void aTakeoverAndAReAddLeaveNoWrittenPageListed() throws Exception {
    format(InProcessTestCluster.SLOTS);
    var cluster = new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
    var survivor = cluster.joinIdle();
    var victim = cluster.joinIdle();
    MirrorArray array = survivor.array();
    fill(array);
    write(victim.array(), BLOCK, 1);
    victim.array().clearIdleBits();
    cluster.kill(victim);
    assertThat(wrongDisks(array, BLOCK)).isEmpty();

    survivor.fail(1);
    write(array, BLOCK + 1000, 2);
    survivor.reAdd(1);
    CrashBench.copyAll(array);
    array.clearIdleBits();
    fill(array);

    assertNoErrorsCounted(array);
    for (SimDisk disk : disks) {
      assertThat(stored(disk, LEADER).orElseThrow().omitted().stream())
          .hasSize(253)
          .doesNotContain(PAGE - LEADER, PAGE + 1 - LEADER);
      for (long block : List.of(BLOCK, BLOCK + 1000, BLOCK + 2000)) {
        assertVerified(array, disk, block);
      }
    }
  }

  @Test
  void anOldListDoesNotJudgeDataThatWasWrittenWithoutChecksums() throws IOException {
    try (MirrorArray array = create()) {
      array.checksums().turnOff();
      write(array, BLOCK, 1);
      array.checksums().turnOn(Checksums.Verify.ALL);
    }
    try (MirrorArray array = start()) {
      assertThat(wrongDisks(array, BLOCK)).isEmpty();
      fill(array);
      assertNoErrorsCounted(array);
      assertVerified(array, disks.getFirst(), BLOCK);
      assertThat(read(array, BLOCK)).isEqualTo(content(1));
    }
  }

  @Test
  @Tag("slow")
  void thePowerMayFailWhileAnOmittedPageIsReplaced() throws IOException {
    for (int cut = 0; ; cut++) {
      MirrorArray array = create();
      write(array, BLOCK, 1);
      array.clearIdleBits();
      var left = new AtomicInteger(cut);
      var random = Env.seeded(cut);
      for (SimDisk disk : disks) {
        disk.setHook(operation -> {
          if (operation.kind() != SimOperation.Kind.READ && left.getAndDecrement() == 0) {
            disks.forEach(one -> one.powerCut(random));
          }
        });
      }
      try {
        ChecksumBench.store(array);
      } catch (IOException e) {
        assertThat(left).hasNegativeValue();
      }
      if (left.get() >= 0) {
        assertThat(cut).isGreaterThanOrEqualTo(6);
        return;
      }
      try (MirrorArray again = startAndFill()) {
        assertThat(read(again, BLOCK)).isEqualTo(content(1));
        assertNoErrorsCounted(again);
        assertVerified(again, disks.getFirst(), BLOCK);
        assertVerified(again, disks.getFirst(), BLOCK + 1000);
      }
      for (SimDisk disk : disks) {
        assertThat(stored(disk, LEADER).orElseThrow().omitted().stream())
            .hasSize(254)
            .doesNotContain(PAGE - LEADER);
      }
    }
  }
}

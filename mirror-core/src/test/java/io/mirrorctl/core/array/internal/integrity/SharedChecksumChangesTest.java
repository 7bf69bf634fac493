package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.BLOCKS;
import static io.mirrorctl.core.array.ChecksumBench.DATA;
import static io.mirrorctl.core.array.ChecksumBench.VALUES_PER_PAGE;
import static io.mirrorctl.core.array.ChecksumBench.assertNoChecksumErrors;
import static io.mirrorctl.core.array.ChecksumBench.assertStoredChecksumsValid;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumBench.check;
import static io.mirrorctl.core.array.ChecksumBench.computeChecksums;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.once;
import static io.mirrorctl.core.array.ChecksumBench.read;
import static io.mirrorctl.core.array.ChecksumBench.store;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Scripted schedules in which checksums are turned on, turned off and moved while three nodes run.
 */
@ExtendWith(SuppressLogging.class)
class SharedChecksumChangesTest {
  /** Sizes in blocks at which the new checksum area does and does not overlap the old one. */
  private static final int OVERLAPPING = BLOCKS + 2;

  private static final int DISJOINT = 3 * BLOCKS;

  private final List<SimDisk> disks =
      ChecksumBench.covered(
          BitmapKind.CLUSTERED,
          List.of(new SimDisk("disk0", 2 * DATA), new SimDisk("disk1", 2 * DATA)));
  private final InProcessTestCluster cluster =
      new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
  private final TestNode first = cluster.joinIdle();
  private final TestNode second = cluster.joinIdle();
  private final TestNode third = cluster.joinIdle();
  private final MirrorArray one = first.array();
  private final MirrorArray two = second.array();

  SharedChecksumChangesTest() throws Exception {}

  private void turnOn() throws IOException {
    one.checksums().turnOn(Checksums.Verify.CACHED, VALUES_PER_PAGE);
  }

  private void grow(int blocks) throws IOException {
    one.members().growSize(blocks(0, blocks).end(), false, true);
  }

  /**
   * Lets every node write data and compute checksums, and verifies the stored checksums after each
   * step.
   */
  private void assertAllNodesMaintainChecksums() throws IOException {
    for (TestNode node : cluster.nodes()) {
      CrashBench.copyAll(node.array());
      store(node.array());
      node.array().clearIdleBits();
      computeChecksums(node.array());
      assertStoredChecksumsValid(disks);
    }
    for (TestNode node : cluster.nodes()) {
      write(node.array(), node.array().device().sizeBytes() / BLOCK_BYTES - 1, 10 + node.slot());
      node.array().clearIdleBits();
      assertStoredChecksumsValid(disks);
      computeChecksums(node.array());
      assertNoChecksumErrors(node.array());
    }
    assertThat(new ChecksumOracle().isCovered(disks)).isTrue();
  }

  private static CompletableFuture<Void> start(IoTask task) {
    return Await.start(
        Env.system().io(),
        () -> {
          task.run();
          return null;
        });
  }

  @Test
  void disablingAndEnablingChecksumsAppliesToAllNodes() throws IOException {
    one.checksums().turnOff();
    assertThat(two.checksums().status()).isEmpty();
    write(two, 0, 1);
    turnOn();
    assertAllNodesMaintainChecksums();
  }

  @Test
  void aWriteThatBeganBeforeTheSwitchIsMarked() throws Exception {
    one.checksums().turnOff();
    second.control().suspend(third.slot(), List.of(blocks(0, 1)));
    CompletableFuture<Void> waiting = start(() -> write(two, 0, 1));
    await().until(() -> two.waits().stream().anyMatch(ArrayWait.Suspended.class::isInstance));
    turnOn();
    computeChecksums(one);
    second.control().suspend(third.slot(), List.of());
    waiting.get();
    two.clearIdleBits();
    assertStoredChecksumsValid(disks);
  }

  @ParameterizedTest
  @ValueSource(ints = {OVERLAPPING, DISJOINT})
  void growingPreservesTheChecksums(int blocks) throws IOException {
    write(two, 0, 1);
    two.clearIdleBits();
    for (long block = 1; block < BLOCKS; block++) {
      disks.getFirst().corrupt(DATA + block * BLOCK_BYTES, content(99));
    }
    grow(blocks);
    var _ = check(third.array(), new Correction.Mend());
    assertThat(disks.getFirst().peek(DATA + BLOCK_BYTES, (BLOCKS - 1) * BLOCK_BYTES))
        .containsOnly(0);
    assertStoredChecksumsValid(disks);
  }

  @Test
  void marksThatAreSetJustBeforeTheHoldAreMoved() throws IOException {
    AtomicBoolean written =
        cluster.once(
            "held itself",
            () -> {
              write(two, 0, 1);
              two.clearIdleBits();
            });
    grow(DISJOINT);
    assertThat(written).isTrue();
    assertStoredChecksumsValid(disks);
    assertAllNodesMaintainChecksums();
  }

  @Test
  void delayedMarksDoNotOverwriteTheNewDataArea() throws Exception {
    write(two, 0, 1);
    ArrayInternals.of(two).gate().pause();
    CompletableFuture<Void> delayed = start(ArrayInternals.of(two).checksums()::writeMarks);
    await()
        .until(() ->
            two.waits().stream()
                .anyMatch(
                    wait -> wait instanceof ArrayWait.Held(int waiting, _, _) && waiting > 0));
    grow(DISJOINT);
    int oldMarks = BLOCKS + 1 + second.slot();
    write(one, oldMarks, 7);
    ArrayInternals.of(two).gate().resume();
    delayed.get();
    assertThat(read(one, oldMarks)).as("client data").isEqualTo(content(7));
    assertAllNodesMaintainChecksums();
  }

  static Stream<Arguments> deaths() {
    return Stream.of("on", "off", "grow", "overlap")
        .flatMap(change ->
            Stream.of(
                    "proposed checksums",
                    "held itself",
                    "held 1",
                    "first superblock",
                    "committed",
                    "settled 1",
                    "concluded",
                    "resumed 1")
                .map(step -> Arguments.of(change, step)));
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource("deaths")
  void theSurvivorsAndAJoiningNodeAgreeAfterADeath(String change, String step) throws Exception {
    if (change.equals("on")) {
      one.checksums().turnOff();
    }
    write(two, 0, 1);
    two.clearIdleBits();
    AtomicBoolean died =
        step.equals("first superblock")
            ? once(
                first.disk(1)::hook,
                operation -> operation.changes(SectorRange.ofLength(8, 1)),
                () -> first.die("killed"))
            : cluster.once(step, () -> first.die("killed"));
    assertThatThrownBy(
            () -> {
              switch (change) {
                case "on" -> turnOn();
                case "off" -> one.checksums().turnOff();
                default -> grow(change.equals("grow") ? DISJOINT : OVERLAPPING);
              }
            })
        .isInstanceOf(IOException.class);
    assertThat(died).isTrue();
    assertStoredChecksumsValid(disks);
    cluster.recoverFrom(first);
    var _ = cluster.joinIdle();

    boolean enabled = cluster.superblock(0).keepsChecksums();
    assertThat(enabled || change.equals("on") || change.equals("off")).isTrue();
    assertThat(cluster.nodes())
        .hasSize(3)
        .allMatch(node -> !node.isDead() && node.array().checksums().isEnabled() == enabled);
    if (enabled) {
      assertAllNodesMaintainChecksums();
    }
  }
}

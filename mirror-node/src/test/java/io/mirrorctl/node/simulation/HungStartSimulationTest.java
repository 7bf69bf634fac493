package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedVolumes.DATA_OFFSET;
import static io.mirrorctl.node.simulation.SimulatedVolumes.SIZE;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.Iterables;
import io.mirrorctl.core.format.MemberMetadata;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.LongPredicate;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests a pool that stops responding while a node starts a volume. */
@SimulatesNodes
class HungStartSimulationTest {
  /** A start makes more than 100 reads of each member, and similar ones follow each other. */
  private static final int READS_PER_STEP = 12;

  private static final Duration HANG_TIME = Duration.ofSeconds(10);

  @Tag("slow")
  @Test
  void aVolumeKeepsItsChecksumsAndRegainsTheCopy() throws IOException {
    for (int read = 0; ; read += READS_PER_STEP) {
      SimulatedVolumes world = SimulatedVolumes.cluster(0, 2);
      world.create("v");
      if (!hangsDuringStart(world, isRead(read), List.of(world.pool("h2:p")))) {
        return;
      }
      SimulatedPoolFile other = fileIn(world.pool("h1:p"));
      assertThat(world.simulation().runUntil(() -> !keepsChecksums(other), HANG_TIME))
          .as("the checksum flag is cleared after a hang at read %d", read)
          .isFalse();
      assertRecovers(world);
    }
  }

  @Tag("slow")
  @Test
  void theNodeDoesNotHaltIfAllCopiesHangAtTheChecksumLabel() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(0, 2);
    world.create("v");
    assertThat(hangsDuringStart(world, at -> at == DATA_OFFSET + SIZE, world.pools())).isTrue();
    world.run(HANG_TIME);

    assertRecovers(world);
    assertThat(world.hasAnyNodeHalted()).as("a node has halted").isFalse();
  }

  @Tag("slow")
  @Test
  void aSpareThatHangsAtItsOwnershipRecordIsUsedLater() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(0, 3);
    world.setReplaceAfter(Optional.empty());
    world.create("v", "h1:p", "h2:p");
    world.execute(node -> node.volumes().addMember("v", "h3:p", false));
    world.run(HANG_TIME);
    SimulatedPool spare = world.pool("h3:p");
    // The ownership records are the only metadata just below the data.
    assertThat(
            hangsDuringStart(world, at -> at > DATA_OFFSET / 2 && at < DATA_OFFSET, List.of(spare)))
        .isTrue();
    world.run(HANG_TIME);
    spare.heal();
    world.run(HANG_TIME);

    world.pool("h2:p").setReachable(false);
    world.write("v");
    world.awaitInSync("v");
  }

  private static LongPredicate isRead(int number) {
    var reads = new AtomicInteger();
    return _ -> reads.getAndIncrement() == number;
  }

  /**
   * Restarts the first node alone, and hangs the pools when the first of them gets a matching read.
   * Returns false if the start makes no such read.
   */
  private static boolean hangsDuringStart(
      SimulatedVolumes world, LongPredicate matches, List<SimulatedPool> hung) {
    world.stopNodes();
    var hasHung = new AtomicBoolean();
    fileIn(hung.getFirst())
        .setReadListener(offset -> {
          if (matches.test(offset) && !hasHung.getAndSet(true)) {
            hung.forEach(SimulatedPool::hang);
          }
        });
    world.restart(1);
    world.await(
        "v runs, or its pool hangs", () -> hasHung.get() || world.node(1).running("v").isPresent());
    return hasHung.get();
  }

  private static void assertRecovers(SimulatedVolumes world) throws IOException {
    world.heal();
    world.awaitInSync("v");
    world.verify("v");
  }

  private static SimulatedPoolFile fileIn(SimulatedPool pool) {
    return Iterables.getOnlyElement(pool.disk().files().values());
  }

  private static boolean keepsChecksums(SimulatedPoolFile file) {
    try {
      return MemberMetadata.readSuperblock(file.local())
          .examinable()
          .orElseThrow()
          .keepsChecksums();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}

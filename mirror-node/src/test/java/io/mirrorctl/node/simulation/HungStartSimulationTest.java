package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.Iterables;
import io.mirrorctl.core.format.MemberMetadata;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests a pool that stops responding while a node starts a volume. */
@SimulatesNodes
class HungStartSimulationTest {
  /** A start makes more than 100 reads of each member, and similar ones follow each other. */
  private static final int READS_PER_STEP = 12;

  @Tag("slow")
  @Test
  void aVolumeKeepsItsChecksumsAndRegainsTheCopy() throws IOException {
    int read = 0;
    while (hangAt(read)) {
      read += READS_PER_STEP;
    }
  }

  /** Returns whether the start has made that many reads. */
  private static boolean hangAt(int read) throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(0, 2);
    world.create("v");
    world.stopNodes();
    SimulatedPool hung = world.pool("h2:p");
    SimulatedPoolFile other = fileIn(world.pool("h1:p"));
    var reads = new AtomicInteger();
    fileIn(hung)
        .setReadListener(() -> {
          if (reads.getAndIncrement() == read) {
            hung.hang();
          }
        });
    world.restart(1);
    world.await(
        "v runs, or its pool hangs",
        () -> reads.get() > read || world.node(1).running("v").isPresent());
    if (reads.get() <= read) {
      return false;
    }
    assertThat(world.simulation().runUntil(() -> !keepsChecksums(other), Duration.ofSeconds(10)))
        .as("the checksum flag is cleared after a hang at read %d", read)
        .isFalse();
    world.heal();
    world.awaitInSync("v");
    world.verify("v");
    return true;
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

package io.mirrorctl.core.array.internal.sync;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests that a sync pass copies exactly the ranges that it predicts. */
@Tag("slow")
class SyncRangePredictionTest {
  private final long seed = System.nanoTime();
  private final SplittableRandom random = new SplittableRandom(seed);

  @Test
  void aPassPredictsExactlyWhatItWillCopy() throws Exception {
    for (int run = 0; run < 60; run++) {
      boolean rebuilding = random.nextBoolean();
      int chunk = 4096 << (4 * random.nextInt(3));
      List<SimDisk> disks = ArrayRig.smallDisks(3);
      create(disks, chunk);
      try (MirrorArray array =
          MirrorArray.assemble(
              "test", disks, ArrayOptions.DEFAULT, ClusterPort.singleNode(), Env.system())) {
        if (rebuilding) {
          rebuildPartially(array, disks);
        }
        markRandomRangesNeeded(array);
        assertPredictionMatches(array);
      }
    }
  }

  private static void create(List<SimDisk> disks, int chunk) throws IOException {
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "any:test",
                disks.subList(0, 2),
                disks.subList(2, 3),
                List.of(),
                BitmapKind.INTERNAL,
                0,
                "",
                chunk,
                0,
                true,
                false,
                false),
            Env.system())
        .write();
  }

  /** Lets a spare take a role and rebuilds it partially. */
  private void rebuildPartially(MirrorArray array, List<SimDisk> disks) throws IOException {
    array.members().fail(disks.get(1).name());
    SyncCopyPass pass = array.sync().begin().orElseThrow();
    long end = 0;
    Optional<SectorRange> next = pass.next(0);
    for (int n = random.nextInt(4); n > 0 && next.isPresent(); n--) {
      assertThat(pass.copy(next.get())).isTrue();
      end = next.get().end();
      next = pass.next(end);
    }
    if (end > 0 && !pass.isAtEnd(end)) {
      pass.checkpoint(end);
    }
    pass.abort();
  }

  private void markRandomRangesNeeded(MirrorArray array) throws IOException {
    long size = ArrayInternals.of(array).members().current().sizeSectors();
    for (int n = random.nextInt(12); n > 0; n--) {
      long start = random.nextLong(size);
      ArrayInternals.of(array)
          .bitmap()
          .markNeeded(new SectorRange(start, Math.min(size, start + 1 + random.nextInt(40))));
    }
  }

  private void assertPredictionMatches(MirrorArray array) throws IOException {
    Optional<SyncCopyPass> begun = array.sync().begin();
    if (begun.isEmpty()) {
      return;
    }
    SyncCopyPass pass = begun.get();
    BitSet expected = predictedSectors(pass, 0);
    BitSet copied = new BitSet();
    Optional<SectorRange> next = pass.next(0);
    while (next.isPresent()) {
      SectorRange range = next.get();
      copied.set((int) range.start(), (int) range.end());
      assertThat(predictedSectors(pass, range.start()))
          .as("seed %d: at %s", seed, range)
          .isEqualTo(from(expected, range.start()));
      SectorRange first = pass.lookAhead(range.start(), 1).orElseThrow();
      assertThat(first).as("seed %d: ends where the range does", seed).isEqualTo(range);
      next = pass.next(range.end());
    }
    assertThat(copied).as("seed %d", seed).isEqualTo(expected);
    assertThat(predictedSectors(pass, ArrayInternals.of(array).members().current().sizeSectors()))
        .isEqualTo(new BitSet());
    pass.abort();
  }

  private static BitSet from(BitSet all, long start) {
    BitSet rest = (BitSet) all.clone();
    rest.clear(0, (int) start);
    return rest;
  }

  private BitSet predictedSectors(SyncCopyPass pass, long from) {
    BitSet predicted = new BitSet();
    long at = from;
    Optional<SectorRange> next = pass.lookAhead(at, 1 + random.nextInt(3000));
    while (next.isPresent()) {
      assertThat(next.get().start()).as("seed %d", seed).isGreaterThanOrEqualTo(at);
      predicted.set((int) next.get().start(), (int) next.get().end());
      at = next.get().end();
      next = pass.lookAhead(at, 1 + random.nextInt(3000));
    }
    return predicted;
  }
}

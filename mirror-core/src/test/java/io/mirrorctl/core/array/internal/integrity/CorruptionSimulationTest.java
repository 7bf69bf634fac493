package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.BLOCKS;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumBench.check;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.read;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.array.CrashBench.copyAll;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.array.internal.io.DamagedDataException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.SplittableRandom;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Simulates a single-node array in which one disk corrupts blocks while clients read and write, the
 * process crashes, and members leave, return and are replaced. A seed determines the entire run.
 *
 * <p>At the end of each round, every member must hold what the clients last wrote or read. There is
 * one exception: a restart while the corrupt disk is the only in-sync member removes the proof that
 * a block is unwritten. {@link RecoverySourceTest} covers that case.
 */
@ExtendWith(SuppressLogging.class)
class CorruptionSimulationTest {
  private static final int SEEDS = Integer.getInteger("corruption.seeds", 20);
  private static final int ROUNDS = 6;
  private static final int STEPS = 12;
  private static final int CORRUPT = 255;

  @Test
  void noCorruptionSpreadsAndNoWriteIsLost() throws IOException {
    for (int seed = 0; seed < SEEDS; seed++) {
      var run = new Run(seed);
      try {
        for (int round = 0; round < ROUNDS; round++) {
          run.round();
        }
      } catch (AssertionError | IOException e) {
        throw new AssertionError("seed %d, %s: %s".formatted(seed, run.trace, e.getMessage()), e);
      }
    }
  }

  private enum Step {
    WRITE,
    PARTIAL_WRITE,
    READ,
    READ_ERROR,
    SETTLE,
    CRASH,
    TORN_WRITE,
    RESTART,
    UNPLUG_OR_RETURN,
    REPLACE
  }

  private static final class Run {
    private final RecoveryBench bench = new RecoveryBench();
    private final SplittableRandom random;
    private final List<String> trace = new ArrayList<>();
    private final int[] expected = new int[BLOCKS];
    private final Set<Integer> corrupted = new HashSet<>();
    private int version;
    private int victim;
    private int unplugged = -1;

    Run(int seed) throws IOException {
      random = new SplittableRandom(seed);
      if (seed % 2 == 1) {
        bench.addMember();
      }
    }

    void round() throws IOException {
      trace.clear();
      corrupted.clear();
      victim = random.nextInt(bench.disks.size());
      random.ints(3, 0, BLOCKS).forEach(corrupted::add);
      corrupted.forEach(block -> bench.corrupt(victim, block, CORRUPT));
      trace.add("disk %d corrupts %s".formatted(victim, corrupted));
      boolean mayBeUndecided = false;
      for (int i = 0; i < STEPS && !mayBeUndecided; i++) {
        Step step = List.of(Step.values()).get(random.nextInt(Step.values().length));
        int block = random.nextInt(BLOCKS);
        int disk = random.nextInt(bench.disks.size());
        trace.add("%s block %d disk %d".formatted(step, block, disk));
        MirrorArray before = bench.array;
        perform(step, block, disk);
        mayBeUndecided = bench.array != before && unplugged == victim;
      }
      plugIn();
      bench.finishBackgroundWork();
      var _ = check(bench.array, new Correction.Mend());
      if (mayBeUndecided) {
        restoreListedBlocks();
      }
      for (int block = 0; block < BLOCKS; block++) {
        bench.assertOnAllDisks(block, expected[block]);
      }
      assertThat(bench.findings().damaged().union(bench.findings().differing()).ranges())
          .as("stale findings")
          .isEmpty();
    }

    /** A restart discards checksums that were never compared with the absent disk. */
    private void restoreListedBlocks() throws IOException {
      for (int block : corrupted) {
        if (bench.findings().differing().overlaps(blocks(block, 1))) {
          bench.corrupt(victim, block, expected[block]);
        }
      }
      var _ = check(bench.array, new Correction.Off());
    }

    private void perform(Step step, int block, int disk) throws IOException {
      boolean onlyVictimLeft = bench.disks.size() == 2 && unplugged == 1 - victim;
      if (onlyVictimLeft && step != Step.WRITE && step != Step.UNPLUG_OR_RETURN) {
        readLastCopy(block);
        return;
      }
      switch (step) {
        case WRITE -> {
          expected[block] = ++version;
          write(bench.array, block, version);
          bench.array.device().flush();
        }
        case PARTIAL_WRITE -> {
          // The last sector always holds zeroes, so the content remains the same.
          bench
              .array
              .device()
              .write((block + 1L) * BLOCK_BYTES - 512, ByteBuffer.allocate(512), WriteOption.NONE);
        }
        case READ ->
            assertThat(read(bench.array, block))
                .as("I15: read")
                .isEqualTo(content(expected[block]));
        case READ_ERROR -> readWithError(block, disk);
        case SETTLE -> bench.finishBackgroundWork();
        case CRASH -> bench.crash();
        case TORN_WRITE -> tearWrite(block);
        case RESTART -> bench.restart();
        case UNPLUG_OR_RETURN -> {
          if (unplugged >= 0) {
            plugIn();
          } else {
            copyAll(bench.array);
            bench.unplug(disk);
            unplugged = disk;
          }
        }
        case REPLACE -> {
          plugIn();
          bench.replace(disk);
        }
      }
    }

    /** Reads a block of which only the corrupt disk may have a readable copy. */
    private void readLastCopy(int block) throws IOException {
      try {
        assertThat(read(bench.array, block)).as("I14: read").isEqualTo(content(expected[block]));
      } catch (DamagedDataException e) {
        assertThat(bench.stored(victim, block))
            .as("I14: a block whose read fails")
            .isEqualTo(content(CORRUPT));
      }
    }

    private void readWithError(int block, int disk) throws IOException {
      if (unplugged < 0) {
        copyAll(bench.array);
        bench
            .disks
            .get(disk)
            .inject(
                SimFault.reads(RecoveryBench.onDisk(block), IoFailure.MEDIUM).healedByRewrite());
        readLastCopy(block);
        bench.disks.get(disk).heal();
      }
    }

    private void tearWrite(int block) throws IOException {
      if (!corrupted.contains(block)) {
        bench.crashDuringWrite(block, ++version);
        int seen = Byte.toUnsignedInt(read(bench.array, block)[0]);
        assertThat(seen).as("I1: a torn write").isIn(expected[block], version);
        expected[block] = seen;
      }
    }

    private void plugIn() throws IOException {
      if (unplugged >= 0) {
        bench.reAdd(unplugged);
        copyAll(bench.array);
        unplugged = -1;
      }
    }
  }
}

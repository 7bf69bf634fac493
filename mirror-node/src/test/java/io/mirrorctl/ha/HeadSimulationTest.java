package io.mirrorctl.ha;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.tiers.Shard;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Runs {@link HeadSimulation} and {@link SingleHeadSimulation} simulations. {@code
 * -Dheads.seed=NUMBER} replays one run, and {@code -Dheads.lives} sets the number of runs per
 * build.
 */
@ExtendWith(SuppressLogging.class)
class HeadSimulationTest {
  /** An ordinary build has one run in each mode, and {@code .ci/long} has two. */
  private static final int RUNS = Integer.getInteger("heads.lives", Math.min(10, Seeds.count(60)));

  private static LongStream seeds(long first, long end) {
    Long one = Long.getLong("heads.seed");
    return one == null
        ? LongStream.range(Seeds.first() + first, Seeds.first() + end)
        : LongStream.of(one);
  }

  private static void run(boolean calm, long first, long end) {
    seeds(first, end).forEach(seed -> new HeadSimulation(seed, calm).run());
  }

  @Test
  void aSingleHeadRejectsNoCommandWithoutFaults() {
    seeds(0, Math.ceilDiv(RUNS, 10)).forEach(seed -> new SingleHeadSimulation(seed, true).run());
  }

  @Test
  void invariantsHoldForASingleHeadUnderRandomFaults() {
    seeds(0, RUNS).forEach(seed -> new SingleHeadSimulation(seed, false).run());
  }

  @Tag("slow")
  @Test
  void noCommandIsRejectedWithoutFaults() {
    run(true, 0, Math.ceilDiv(RUNS, 10));
  }

  @Tag("slow")
  @Test
  void invariantsHoldUnderRandomFaults() {
    run(false, 0, RUNS);
  }

  @Tag("nightly")
  @Test
  void noCommandIsRejectedInHundredsOfFaultFreeRuns() {
    Shard shard = Shard.current();
    run(true, shard.start(1000, 1300), shard.end(1000, 1300));
  }

  @Tag("nightly")
  @Test
  void invariantsHoldInThousandsOfRuns() {
    Shard shard = Shard.current();
    run(false, shard.start(1000, 4000), shard.end(1000, 4000));
  }
}

package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assertions.assertAll;

import com.google.common.primitives.Longs;
import io.mirrorctl.cluster.simulation.WholeClusterSimulation.RunResult;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.tiers.Repetition;
import io.mirrorctl.tiers.Shard;
import java.util.List;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

@ExtendWith(SuppressLogging.class)
class WholeClusterSimulationTest {
  private static final int SEEDS = 700;
  private static final int QUICK_SEEDS = 2;

  private static RunResult run(long seed) {
    return WholeClusterSimulation.run(SimulationProfile.of(seed), seed);
  }

  @Test
  void nothingIsLostInTheFirstRuns() {
    nothingIsLost(LongStream.rangeClosed(Seeds.first() + 1, Seeds.first() + QUICK_SEEDS));
  }

  @Tag("slow")
  @Test
  void nothingIsLost() {
    nothingIsLost(laterSeeds().filter(WholeClusterSimulationTest::alwaysRuns));
  }

  @Repetition(of = "nothingIsLost")
  @Test
  void nothingIsLostInTheOtherRequestMode() {
    nothingIsLost(laterSeeds().filter(seed -> !alwaysRuns(seed)));
  }

  @Tag("slow")
  @Test
  void theClusterRecoversFromALateWriteThatCompletesDuringAnAssembly() {
    nothingIsLost(LongStream.of(5_916));
  }

  @Tag("slow")
  @Test
  void aReadOfPartOfABlockIsRepeatedAfterAnErrorInThatBlock() {
    nothingIsLost(LongStream.of(8_204_371));
  }

  /** Consecutive seeds select consecutive profiles, so each profile runs at least once. */
  private static LongStream laterSeeds() {
    int runs = Math.max(SimulationProfile.ALL.size(), Seeds.count(SEEDS));
    return LongStream.rangeClosed(Seeds.first() + QUICK_SEEDS + 1, Seeds.first() + runs);
  }

  /** Selects every scenario, alternating between its two request modes. */
  private static boolean alwaysRuns(long seed) {
    int scenarios = SimulationProfile.ALL.size() / 2;
    return seed % scenarios % 2 == seed / scenarios % 2;
  }

  @Tag("nightly")
  @Test
  void nothingIsLostInThousandsOfRuns() {
    nothingIsLost(Shard.current().range(SEEDS + 1, 20_001));
  }

  private static void nothingIsLost(LongStream seeds) {
    List<RunResult> results = seeds.parallel().mapToObj(WholeClusterSimulationTest::run).toList();
    assertAll(
        results.stream()
            .map(result ->
                () -> {
                  String label = "%s, seed %d".formatted(result.profile(), result.seed());
                  assertThat(result.finding()).as(label).isEmpty();
                  assertThat(result.steps()).as(label).isGreaterThan(1000);
                  assertThat(result.faults()).as(label).isGreaterThanOrEqualTo(3);
                }));
  }

  @Tag("slow")
  @Test
  void aSeedGivesTheSameRunRegardlessOfEarlierAndConcurrentRuns() {
    int last = Seeds.count(40) - 1;
    long[] sequential = LongStream.rangeClosed(0, last).map(seed -> run(seed).hash()).toArray();
    long[] concurrent =
        LongStream.rangeClosed(0, last).parallel().map(seed -> run(last - seed).hash()).toArray();
    assertThat(Longs.asList(sequential)).doesNotHaveDuplicates();
    assertThat(Longs.asList(concurrent).reversed()).isEqualTo(Longs.asList(sequential));
  }
}

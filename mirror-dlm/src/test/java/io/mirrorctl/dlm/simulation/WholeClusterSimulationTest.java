package io.mirrorctl.dlm.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.primitives.Longs;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.simulation.WholeClusterSimulation.RunResult;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

@ExtendWith(SuppressLogging.class)
class WholeClusterSimulationTest {
  private static final int SEEDS = 700;

  private static RunResult run(long seed) {
    return WholeClusterSimulation.run(SimulationProfile.of(seed), seed);
  }

  @Test
  void nothingIsLost() {
    // Consecutive seeds select consecutive profiles, so each profile runs at least once.
    int runs = Math.max(SimulationProfile.ALL.size(), Seeds.count(SEEDS));
    nothingIsLost(Seeds.first() + 1, Seeds.first() + runs);
  }

  @Tag("nightly")
  @Test
  void nothingIsLostInThousandsOfLives() {
    nothingIsLost(SEEDS + 1, 20_000);
  }

  private static void nothingIsLost(long first, long last) {
    LongStream.rangeClosed(first, last)
        .parallel()
        .mapToObj(WholeClusterSimulationTest::run)
        .toList()
        .forEach(life -> {
          assertThat(life.finding()).as("%s, seed %d", life.profile(), life.seed()).isEmpty();
          assertThat(life.steps())
              .as("%s, seed %d", life.profile(), life.seed())
              .isGreaterThan(1000);
          assertThat(life.faults())
              .as("%s, seed %d", life.profile(), life.seed())
              .isGreaterThanOrEqualTo(3);
        });
  }

  @Tag("slow")
  @Test
  void aSeedGivesTheSameRunRegardlessOfEarlierAndConcurrentRuns() {
    int last = Seeds.count(40) - 1;
    long[] alone = LongStream.rangeClosed(0, last).map(seed -> run(seed).hash()).toArray();
    long[] beside =
        LongStream.rangeClosed(0, last).parallel().map(seed -> run(last - seed).hash()).toArray();
    assertThat(Longs.asList(alone)).doesNotHaveDuplicates();
    assertThat(Longs.asList(beside).reversed()).isEqualTo(Longs.asList(alone));
  }
}

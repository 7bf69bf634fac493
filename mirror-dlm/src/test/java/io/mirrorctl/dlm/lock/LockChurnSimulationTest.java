package io.mirrorctl.dlm.lock;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.tiers.Repetition;
import java.util.function.UnaryOperator;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Simulates years of use of a lockspace. {@code -Dmirrorctl.lock.seed=SEED} replays one run. */
@Tag("slow")
class LockChurnSimulationTest {
  @Test
  void hundredsOfNodesAndLocksLeaveNothingBehind() {
    assertNothingIsLeftAfter(400);
  }

  @Repetition(of = "hundredsOfNodesAndLocksLeaveNothingBehind")
  @Test
  void thousandsOfNodesAndLocksLeaveNothingBehind() {
    assertNothingIsLeftAfter(2_000);
  }

  private static void assertNothingIsLeftAfter(int nodes) {
    var simulation = new LockChurnSimulation(1, UnaryOperator.identity());
    assertThat(simulation.run(nodes)).isEmpty();
    assertThat(simulation.granted()).isGreaterThan(nodes * 5 / 2);
    assertThat(simulation.records()).isLessThan(300);
  }

  @Test
  void removalsViolateNoInvariant() {
    Seeds.of(300)
        .parallel()
        .forEach(seed ->
            assertThat(new LockChurnSimulation(seed, UnaryOperator.identity()).run(40))
                .as("seed %d", seed)
                .isEmpty());
  }

  @ParameterizedTest
  @EnumSource
  void aPlantedRemovalBugIsDetected(FaultyCleanupStore.Bug bug) {
    assertThat(
            LongStream.range(0, 300)
                .filter(seed -> findsViolation(seed, s -> new FaultyCleanupStore(s, bug)))
                .findFirst())
        .as("a seed that finds %s", bug)
        .isPresent();
  }

  private static boolean findsViolation(long seed, UnaryOperator<Store> storeWrapper) {
    try {
      return !new LockChurnSimulation(seed, storeWrapper).run(40).isEmpty();
    } catch (AssertionError _) {
      return true;
    }
  }
}

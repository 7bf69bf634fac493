package io.mirrorctl.dlm.lock;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.tiers.Shard;
import java.util.List;
import java.util.Optional;
import java.util.function.UnaryOperator;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/**
 * Runs many simulations of a lockspace. {@code -Dmirrorctl.lock.seed=SEED} replays one run and
 * prints its log.
 *
 * <p>The test's sensitivity was verified with planted bugs. The bugs of {@link
 * SafeguardRemovingStore} remain part of the test. The following were each planted once, manually,
 * in the lock manager: grants reported between prep and done, a death reported without prep, a lost
 * response treated as a failed commit, no re-read after a reconnection, a watch set too late, a
 * change not recognized as new, a purge that grants no waiting request, a purge that only its
 * initiator continues, and a joining node treated as dead.
 *
 * <p>The test does not detect an incorrect grant order, a deadlocked request that is queued, or a
 * cancelled request that leaves later requests blocked, because all requests here are eventually
 * cancelled; {@link GrantQueueHistoriesTest} covers those. It also does not detect the removal of
 * two redundant checks: the view check in the batches of a purge, and the generation check of a
 * grant that is read early.
 */
class LockSimulationTest {
  private static final Optional<Long> REPLAY_SEED =
      Optional.ofNullable(Long.getLong("mirrorctl.lock.seed"));

  private static List<String> violations(long seed, UnaryOperator<Store> storeWrapper) {
    try {
      LockSimulation simulation = new LockSimulation(seed, storeWrapper);
      List<String> violations = simulation.run();
      if (REPLAY_SEED.isPresent()) {
        System.out.println(simulation.trace());
      }
      return violations;
    } catch (AssertionError e) {
      throw new AssertionError("seed " + seed + ": " + e.getMessage(), e);
    }
  }

  private static void runSeeds(LongStream seeds) {
    REPLAY_SEED
        .map(LongStream::of)
        .orElseGet(seeds::parallel)
        .forEach(seed ->
            assertThat(violations(seed, UnaryOperator.identity())).as("seed %d", seed).isEmpty());
  }

  /** R12. */
  @Test
  void everyGuaranteeHolds() {
    runSeeds(Seeds.of(1_500));
  }

  @Test
  void everyGuaranteeHoldsForRegressionSeeds() {
    runSeeds(LongStream.of(46_316));
  }

  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void aPlantedBugIsDetected(SafeguardRemovingStore.Bug bug) {
    long found =
        LongStream.range(0, 1000)
            .filter(seed -> findsViolation(seed, store -> new SafeguardRemovingStore(store, bug)))
            .findFirst()
            .orElse(-1);
    assertThat(found).as("a seed that finds %s", bug).isNotNegative();
  }

  private static boolean findsViolation(long seed, UnaryOperator<Store> storeWrapper) {
    try {
      return !new LockSimulation(seed, storeWrapper).run().isEmpty();
    } catch (AssertionError _) {
      return true;
    }
  }

  @Tag("nightly")
  @Test
  void everyGuaranteeHoldsInAHundredThousandRuns() {
    runSeeds(Shard.current().range(1_500, 100_000));
  }
}

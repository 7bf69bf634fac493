package io.mirrorctl.dlm.member;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.tiers.Shard;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.slf4j.LoggerFactory;

/**
 * Runs {@link MembershipSimulation} simulations. The failure message contains the seed, and {@code
 * -Dmembership.seed=NUMBER} replays it.
 */
class MembershipSimulationTest {
  private static final Logger LOG = (Logger) LoggerFactory.getLogger("io.mirrorctl.dlm.member");
  private static Level level;

  @BeforeAll
  static void setLogLevel() {
    level = LOG.getLevel();
    LOG.setLevel(Long.getLong("membership.seed") == null ? Level.OFF : Level.DEBUG);
  }

  @AfterAll
  static void restoreLogLevel() {
    LOG.setLevel(level);
  }

  /** R1, R2. */
  @Tag("slow")
  @Test
  void invariantsHoldInEveryRun() {
    Long one = Long.getLong("membership.seed");
    if (one != null) {
      new MembershipSimulation(one).run();
    } else {
      Seeds.of(400).forEach(seed -> new MembershipSimulation(seed).run());
    }
  }

  @Test
  void invariantsHoldWhenNodesCannotReachEachOther() {
    Seeds.of(100).forEach(seed -> new MembershipSimulation(seed, true).run());
  }

  @Test
  void exactlyTheDeadNodesAreFencedAfterAnOutage() {
    Seeds.of(150).forEach(seed -> new OutageSimulation(seed).run());
  }

  @ParameterizedTest
  @ValueSource(longs = {1_020_786, 1_026_156})
  void invariantsHoldForRegressionSeeds(long seed) {
    new MembershipSimulation(seed).run();
  }

  @ParameterizedTest
  @ValueSource(longs = 1_248)
  void invariantsHoldForRegressionSeedsWithPartitions(long seed) {
    new MembershipSimulation(seed, true).run();
  }

  /**
   * The first three outages are brief. In the last, one node rejoins before another node's session
   * ends.
   */
  @ParameterizedTest
  @ValueSource(longs = {266, 6_843, 14_622, 17_511})
  void noLiveNodeIsFencedForRegressionSeedsWithOutages(long seed) {
    new OutageSimulation(seed).run();
  }

  @Test
  @Tag("nightly")
  void invariantsHoldInManyMoreRuns() {
    Shard.current()
        .range(1_000_000, 1_100_000)
        .parallel()
        .forEach(seed -> new MembershipSimulation(seed).run());
    Shard.current()
        .range(0, 20_000)
        .parallel()
        .forEach(seed -> new MembershipSimulation(seed, true).run());
    Shard.current().range(0, 20_000).parallel().forEach(seed -> new OutageSimulation(seed).run());
  }
}

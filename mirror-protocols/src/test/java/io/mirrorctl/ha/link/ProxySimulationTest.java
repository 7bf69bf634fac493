package io.mirrorctl.ha.link;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import io.mirrorctl.planted.SeedSearch;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Runs the {@link ProxySimulation} simulation with many seeds. {@code -Dproxy.seed=NUMBER} runs
 * only one seed.
 */
class ProxySimulationTest {
  private static final int RUNS = Integer.getInteger("proxy.lives", 5);

  @Test
  void noOldWriteOverwritesANewerOneWhateverHappensToTheInterlink() throws IOException {
    Long one = Long.getLong("proxy.seed");
    for (long seed = 0; seed < RUNS; seed++) {
      new ProxySimulation(one == null ? seed : one).run();
    }
  }

  @Tag("nightly")
  @Test
  void noOldWriteOverwritesANewerOneInThousandsOfRuns() throws IOException {
    for (long seed : Shard.current().range(1000, 4000).toArray()) {
      new ProxySimulation(seed).run();
    }
  }

  static List<PlantedBug> bugs() {
    return List.of(
        PlantedBug.of(
            "the master ignores the age of the ping that a forwarded command refers to",
            "ha/ForwardedCommandExecutor",
            "long since = link.nanosSince(ping);",
            "long since = 0;"),
        PlantedBug.of(
            "the forwarding head does not wait for the master's deadline to expire",
            "ha/ForwardedCommandSender",
            "long left = expiresAt - env.ticker().read(); left > 0;",
            "long left = 0; left > 0;"),
        PlantedBug.of(
            "the master starts a forwarded command that has waited past its deadline",
            "ha/ForwardedCommandExecutor",
            "(begun || maxWaitNanos() > 0)",
            "(begun || remainingValidityNanos() > 0)"));
  }

  @PlantsBugs
  @ParameterizedTest
  @MethodSource("bugs")
  void aMissingRuleIsNoticed(PlantedBug bug) throws Exception {
    new SeedSearch(ProxySimulationRun.class, "default", 10 * RUNS).assertFinds(bug, "lands behind");
  }
}

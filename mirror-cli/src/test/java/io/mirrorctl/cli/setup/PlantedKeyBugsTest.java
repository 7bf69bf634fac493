package io.mirrorctl.cli.setup;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Verifies that a test fails when a rule for the replacement of a cluster's key is removed. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedKeyBugsTest {
  private static final String TEST =
      "cli.setup.KeyReplacementTest#anExistingEnsembleRefusesTheOldPassword";

  @Test
  void aHostRunsAhead() throws Exception {
    PlantedBug.of(
            "key-order: a host makes a pass before the others have made the previous one",
            "cli/setup/KeyReplacement",
            "progress.step() < keys.step()",
            "false")
        .assertFoundBy(TEST, "has completed pass 3 of 3");
  }

  @Test
  void theOldPasswordStays() throws Exception {
    PlantedBug.of(
            "key-password: the entries in an existing ensemble keep the old password",
            "cli/setup/KeyReplacement",
            "keys.pass() > 0 && !dryRun",
            "keys.pass() == 1 && !dryRun")
        .assertFoundBy(TEST, "the old password");
  }
}

package io.mirrorctl.cluster.upgrade;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one rule by which hosts take turns to upgrade. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedUpgradeBugsTest {
  private static final String TAKER = "cluster/upgrade/TurnTaker";
  private static final String FAULTS =
      "theTurnSurvivesLostResponsesRestartsOfZooKeeperAndOfTheCommand";
  private static final String TWO_DOWN = "never two hosts down";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "upgrade-race: a host restarts although another one has won the turn",
                TAKER,
                "if (!take(state, store)) {",
                "if (!take(state, store) && !involved) {"),
            FAULTS,
            TWO_DOWN),
        Arguments.of(
            PlantedBug.of(
                "upgrade-takeover: a turn is taken over as soon as its session has ended",
                TAKER,
                "env.millis() - abandonedSince >= TAKEOVER_DELAY.toMillis()",
                "env.millis() >= abandonedSince"),
            "theOthersContinueAfterACommandHasDied",
            TWO_DOWN),
        Arguments.of(
            PlantedBug.of(
                "upgrade-dead: the turn of a dead command never ends",
                TAKER,
                "expired && state.record().isPresent()",
                "expired && state.record().isEmpty()"),
            "theOthersContinueAfterACommandHasDied",
            "all hosts finish"),
        Arguments.of(
            PlantedBug.of(
                "upgrade-paused: a paused holder uses a permission that has expired",
                TAKER,
                "env.millis() - sent < PERMISSION_LIFETIME.toMillis()",
                "env.millis() >= sent"),
            "aPausedHolderDoesNotUseItsOldPermission",
            TWO_DOWN),
        Arguments.of(
            PlantedBug.of(
                "upgrade-resume: a resumed command forgets what its host must restore",
                TAKER,
                "goals.addAll(state.goals());",
                ""),
            FAULTS,
            "a command ends after the recovery"),
        Arguments.of(
            PlantedBug.of(
                "upgrade-deadlock: a host keeps its turn while it waits for another host",
                TAKER,
                "var _ = releaseIfRecovered(state, store);",
                ""),
            "aHostThatWaitsLetsTheHostThatItNeedsGoFirst",
            "all hosts finish"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("cluster.upgrade.UpgradeSimulationTest#" + test, symptom);
  }
}

package io.mirrorctl.cli.command.watch;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one rule of {@link IncidentTracker}. */
@PlantsBugs
class PlantedAlertBugsTest {
  private static Arguments bug(String name, String original, String replacement, String test) {
    return Arguments.of(
        PlantedBug.of(name, "cli/command/watch/IncidentTracker", original, replacement), test);
  }

  static Stream<Arguments> bugs() {
    return Stream.of(
        bug(
            "alert-early: an alert does not wait for further findings",
            "ages.stream().allMatch(age -> age >= delay)",
            "true",
            "aPowerCutGivesOneAlertAndOneAllClear"),
        bug(
            "alert-claim: a claim is ignored",
            "isDue && !isClaimed()",
            "isDue",
            "aPowerCutGivesOneAlertAndOneAllClear"),
        bug(
            "alert-dead: the claim of a dead host never expires",
            "&& claimed.millis(own.claim()) < claimLimit",
            "",
            "anotherHostSendsIfTheSenderDies"),
        bug(
            "alert-hook: a failed hook counts as delivery",
            "boolean delivered = port.deliver(message);",
            "boolean delivered = port.deliver(message) | true;",
            "anotherHostSendsIfAHookFails"),
        bug(
            "alert-backoff: a failed hook is retried immediately",
            "delay << failures",
            "0",
            "anAlertWaitsUntilAHookWorks"),
        bug(
            "alert-minority: a host without the record stays silent",
            "boolean isAlone = now - savedMillis >= delay;",
            "boolean isAlone = false;",
            "aHostWithoutAMajoritySendsItsOwnAlert"),
        bug(
            "alert-impatient: one failed write makes a host send alone",
            "boolean isAlone = now - savedMillis >= delay;",
            "boolean isAlone = true;",
            "aBriefLossOfTheRecordCausesNoDuplicate"),
        bug(
            "alert-reboot: a reboot explains nothing",
            "case TENTATIVE -> now < transitionEndMillis",
            "case TENTATIVE -> false",
            "aPlannedRebootSendsNothing"),
        bug(
            "alert-brief: a brief problem is dropped without a reboot",
            "case TENTATIVE -> now < transitionEndMillis",
            "case TENTATIVE -> true",
            "aBriefStallAlertsButABlipDoesNot"),
        bug(
            "alert-blip: a problem counts before it has settled",
            "present.millis(key) >= SETTLE_MILLIS",
            "true",
            "aBriefStallAlertsButABlipDoesNot"),
        bug(
            "alert-limit: restarts postpone an alert indefinitely",
            "age >= 2 * delay",
            "false",
            "aProblemThatOutlastsARebootAlerts"),
        bug(
            "alert-return: a problem that was reported as ended may return unreported",
            "entry.state() == State.REPORTED_AS_ENDED",
            "false",
            "aProblemThatWasReportedAsEndedAlertsIfItReturns"),
        bug(
            "alert-rebuild: the failure of a disk is no news while the array is degraded",
            "return entry != null && !isUnsent(entry);",
            "return false;",
            "aDiskThatFailsDuringItsRebuildAlerts"),
        bug(
            "alert-unsettled: the all-clear ignores missing reports",
            "view.filter(AlertView::settled).isPresent()",
            "view.isPresent()",
            "theAllClearWaitsForPlannedWorkButNotForever"),
        bug(
            "alert-flap: the all-clear does not wait",
            "absentAndSettled.millis(key) >= delay",
            "absentAndSettled.millis(key) >= 0",
            "aFlappingProblemIsOneIncident"),
        bug(
            "alert-lost-record: a lost record is not restored",
            "decoded.isPresent() ? saved : Incident.NONE",
            "saved",
            "restartsAndALostRecordRepeatNothing"),
        bug(
            "alert-full: a record that cannot be written revives what was sent",
            "entries.remove(key, entry);",
            "",
            "aSingleHostAlertsOnceWithAFullStateDirectory"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String test) throws Exception {
    bug.assertFoundBy("cli.command.watch.IncidentTrackerTest#" + test, "the mails");
  }
}

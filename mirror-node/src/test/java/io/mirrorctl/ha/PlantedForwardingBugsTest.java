package io.mirrorctl.ha;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.List;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Verifies that a test fails when a rule for commands forwarded between heads is removed. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedForwardingBugsTest {
  private static final String SCHEDULES = "scsi.CommandForwardingSchedulesTest#";
  private static final String THIRD_NODE =
      SCHEDULES + "aHeadExecutesLocallyIfAThirdNodeHoldsTheRange";
  private static final String RESERVATION =
      SCHEDULES + "aReservationRejectsAForwardedCommandWithoutWaitingForIt";
  private static final String RUNNER = "scsi/ScsiTaskDispatcher";

  /**
   * A planted bug and the test that must detect it.
   *
   * @param shows a part of the expected failure message
   */
  record BugCase(PlantedBug bug, String test, String shows) {
    @Override
    public String toString() {
      return bug.name();
    }
  }

  private static BugCase bug(
      String name, String file, String right, String wrong, String test, String shows) {
    var bug = PlantedBug.of(name, file, right, wrong);
    return new BugCase(bug, test, shows);
  }

  static List<BugCase> bugs() {
    return List.of(
        bug(
            "a head serves a visit without holding the range lock",
            "ha/ForwardedCommandExecutor",
            "if (visit == Visit.REFUSED) {",
            "if (false) {",
            THIRD_NODE,
            "[writers]"),
        bug(
            "a head executes a visit that it has refused",
            "ha/ForwardedCommandExecutor",
            "if (visit == Visit.REFUSED) { end(ForwardedCommandResult.RETRY); return;",
            "if (visit == Visit.REFUSED) { end(ForwardedCommandResult.RETRY);",
            THIRD_NODE,
            "[writers]"),
        bug(
            "a head keeps the gate during a visit",
            RUNNER,
            "task.unlockRecord(); // See enterAndHandle for the reason. return new CommandForwardedToRangeOwner",
            "return new CommandForwardedToRangeOwner",
            RESERVATION,
            "[the reservation]"),
        bug(
            "a refused visit is sent again",
            RUNNER,
            "return definition.handler().run(task);",
            """
            SharedRanges ranges = task.unit().device().ranges();
            if (modifies() && !task.nexus().isForwarded() && ranges.areElsewhere(task.offset(), task.bytes())) {
              task.unlockRecord();
              return new CommandForwardedToRangeOwner(task, ranges).execute(task.unit().groups().peerForwarder());
            }
            return definition.handler().run(task);
            """,
            THIRD_NODE,
            "never ends"),
        bug(
            "a lost visit is retried immediately",
            "ha/ForwardedCommandSender",
            "if (!forwarded.modifies()) {",
            "if (!forwarded.modifies() || forwarded.targetsRangeOwner()) {",
            SCHEDULES + "aLostForwardedCommandIsRetriedOnlyWhenItCanNoLongerStart",
            "[the block]"),
        bug(
            "a head executes a forwarded write without checking its deadlines",
            "ha/ForwardedCommandExecutor",
            "boolean may = remainingValidityNanos() > 0 && (begun || maxWaitNanos() > 0);",
            "boolean may = true;",
            SCHEDULES + "aLostForwardedCommandDoesNotStartAfterItsRetry",
            "[writers]"),
        bug(
            "a head skips the admission check for a forwarded command",
            "scsi/ScsiTask",
            "ScsiCommandAdmissionChecks.check(",
            "if (!nexus().isForwarded()) ScsiCommandAdmissionChecks.check(",
            RESERVATION,
            "[the write]"),
        bug(
            "a head returns the master's response without checking its own lease",
            "node/targets/LeaseGuardedScsiCommand",
            "caller.onEnded(guardResult(result));",
            "caller.onEnded(result);",
            "node.targets.LeaseGuardedScsiCommandTest#aResponseFromTheMasterRequiresTheLocalLease",
            "[the answer]"),
        bug(
            "a forwarded command omits the version of the LUN record that admitted it",
            "ha/ForwardedCommandSender",
            "putLong(forwarded.version())",
            "putLong(0)",
            SCHEDULES + "aForwardedCommandDoesNotStartAfterAReset",
            "[writers]"),
        bug(
            "a forwarded command waits for a head that is dead",
            "ha/ScsiCommandForwarder",
            "standing.isGone(peer) ||",
            "",
            SCHEDULES + "aVisitEndsWhenItsHeadIsDeadAndDoesNotStartLater",
            "[the link has ended]"),
        bug(
            "a halted head waits for the commands that it has forwarded",
            "ha/ScsiCommandForwarder",
            "|| standing.end().isPresent()",
            "",
            SCHEDULES + "aHaltedHeadDoesNotWaitForTheMaster",
            "[it ends]"),
        bug(
            "a visit waits for a long write",
            RUNNER,
            "sentToRangeOwner = true; return canStart()",
            "return !task.isRefused() && definition.starter() != null && task.blocks() > 0",
            SCHEDULES + "commandsForwardedInBothDirectionsDoNotWaitForLongWrites",
            "[it ends]"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(BugCase bugCase) throws Exception {
    bugCase.bug().assertFoundBy(bugCase.test(), bugCase.shows());
  }
}

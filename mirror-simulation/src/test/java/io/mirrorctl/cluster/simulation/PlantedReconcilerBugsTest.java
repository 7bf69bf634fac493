package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one rule of the reconciler. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedReconcilerBugsTest {
  private static final String RECONCILER = "cluster/reconcile/ArrayReconciler";
  private static final String STARTER = "cluster/reconcile/AutomaticStarter";
  private static final String TABLE = "cluster/reconcile/DesiredArrayTable";
  private static final String TRANSITIONS = "cluster/reconcile/ArrayTransitions";
  private static final String CLUSTER = "cluster.simulation.ReconcilerSimulationTest#";
  private static final String NODE = "cluster.reconcile.AutomaticStartTest#";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "reconciler-cancel: an assembly in progress survives an operator's stop",
                RECONCILER,
                "row.cancelled = true;",
                ""),
            CLUSTER + "aStopOvertakesAnAssembly",
            "I16:"),
        Arguments.of(
            PlantedBug.of(
                "reconciler-stop: retries continue after an operator's stop",
                STARTER,
                "row.attempt != number || table.closed",
                "row.state.running().isPresent() || table.closed"),
            CLUSTER + "aStopEndsTheRetries",
            "I16:"),
        Arguments.of(
            PlantedBug.of(
                    "reconciler-run: a restart repeats the operator's --run",
                    STARTER,
                    "StartPermission.of(run, false)",
                    "row.permission")
                .with(
                    TABLE,
                    "boolean cancelled;",
                    "boolean cancelled; StartPermission permission = StartPermission.NONE;")
                .with(
                    TRANSITIONS,
                    "host.offer(array);",
                    "host.offer(array); row.permission = permission;"),
            CLUSTER + "aRestartAfterARejoinDoesNotRepeatRun",
            "I16:"),
        Arguments.of(
            PlantedBug.of(
                "reconciler-serial: arrays start one at a time",
                TABLE,
                "if (row.activity == Activity.IDLE) {",
                "if (rows().stream().allMatch(one -> one.activity == Activity.IDLE)) {"),
            CLUSTER + "aWaitingArrayStartsWhenItsDisksReturn",
            "beside their blocked one"),
        Arguments.of(
            PlantedBug.of(
                "reconciler-retry: a failed start is not retried",
                STARTER,
                "schedule(row, backoff.after(delay));",
                ""),
            CLUSTER + "aWaitingArrayStartsWhenItsDisksReturn",
            "the array has started"),
        Arguments.of(
            PlantedBug.of(
                "reconciler-rejoin: a halted array is not restarted",
                RECONCILER,
                "offline.cause() == OfflineCause.HALTED",
                "false"),
            CLUSTER + "aRestartAfterARejoinDoesNotRepeatRun",
            "the array has restarted"),
        Arguments.of(
            PlantedBug.of(
                "reconciler-halt: an array of an ended incarnation is offered",
                TRANSITIONS,
                "table.halts != halts",
                "false"),
            NODE + "anArrayThatWasAssembledAcrossAHaltIsNotOffered",
            "Expecting empty"),
        Arguments.of(
            PlantedBug.of(
                "reconciler-grace: a degraded start does not wait for late disks",
                STARTER,
                "&& hasElapsed(timing.gracePeriod(), sinceMillis)",
                ""),
            NODE + "aProvenDegradedStartFollowsTheGracePeriod",
            "31L"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy(test, symptom);
  }
}

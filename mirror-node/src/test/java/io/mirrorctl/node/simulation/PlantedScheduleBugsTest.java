package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one of the rules in docs/protocols/schedules.md. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedScheduleBugsTest {

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "schedule-by-name: a name makes a snapshot count as scheduled",
                "volume/snapshot/ScheduleRules",
                "SnapshotId.isScheduled(record.uuid())",
                "record.name().startsWith(\"auto-\")"),
            "manualSnapshotsAndThoseOfAnEarlierVolumeSurvive",
            "the snapshots of others"),
        Arguments.of(
            PlantedBug.of(
                "schedule-namesake: the snapshots of an earlier volume of the name are pruned",
                "volume/snapshot/ScheduleRules",
                "ReplicaIds.belongsTo(record.array(), array)",
                "true"),
            "manualSnapshotsAndThoseOfAnEarlierVolumeSurvive",
            "the snapshots of others"),
        Arguments.of(
            PlantedBug.of(
                "schedule-evict: snapshots are pruned although the new one was refused",
                "volume/snapshot/SnapshotScheduler",
                "!take(volume, name.get())",
                "(take(volume, name.get()) && false)"),
            "aRefusedSnapshotEvictsNothingAndIsReported",
            "the snapshots after a refusal"),
        Arguments.of(
            PlantedBug.of(
                "schedule-unlimited: all expired snapshots are pruned together",
                "volume/snapshot/SnapshotScheduler",
                "MAX_DELETIONS = 4",
                "MAX_DELETIONS = 400"),
            "aRefusedSnapshotEvictsNothingAndIsReported",
            "the snapshots after one pruning"),
        Arguments.of(
            PlantedBug.of(
                "schedule-open: an open snapshot is pruned",
                "volume/snapshot/Snapshots",
                "pool.images().isInUse(id)",
                "false"),
            "anOpenSnapshotIsKeptAndDelaysNoOther",
            "the snapshots while one is open"),
        Arguments.of(
            PlantedBug.of(
                "schedule-future: a future-dated snapshot displaces another",
                "volume/snapshot/ScheduleRules",
                "!one.record().time().isAfter(now)",
                "true"),
            "clocksThatJumpByAYearExpireOneSnapshotAtMost",
            "the snapshots beside a future one"),
        Arguments.of(
            PlantedBug.of(
                "schedule-unavailable: an unavailable snapshot is pruned",
                "volume/snapshot/ScheduleRules",
                "isReadable(one) || isLost(one)",
                "true"),
            "anUnavailableSnapshotIsKept",
            "the snapshots while a pool is unavailable"),
        Arguments.of(
            PlantedBug.of(
                "schedule-lost: a lost snapshot displaces a readable one",
                "volume/snapshot/ScheduleRules",
                ".filter(ScheduleRules::isReadable)",
                ""),
            "aLostSnapshotDisplacesNoReadableOne",
            "the snapshots beside a lost one"),
        Arguments.of(
            PlantedBug.of(
                "schedule-incomplete: pruning continues during an incomplete rollback",
                "volume/snapshot/SnapshotScheduler",
                "!running.array().incomplete().refusesClients()",
                "true"),
            "anIncompleteRollbackStopsTheSchedule",
            "the snapshots of a stopped schedule"),
        Arguments.of(
            PlantedBug.of(
                    "schedule-off: a policy that is off keeps nothing",
                    "volume/snapshot/SnapshotScheduler",
                    "!policy.isOff()",
                    "true")
                .with(
                    "volume/snapshot/ScheduleRules",
                    "boolean isDue() {",
                    "boolean isDue() { if (policy.isOff()) { return false; }"),
            "aScheduleThatIsTurnedOffDeletesNothing",
            "the snapshots of a stopped schedule"),
        Arguments.of(
            PlantedBug.of(
                "schedule-duplicate: a period gets a second snapshot",
                "volume/snapshot/ScheduleRules",
                "policy.nextPeriod(one.record().time()).equals(end)",
                "false"),
            "aPeriodGetsOneSnapshot",
            "the steps later in the period"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node.simulation.ScheduleSimulationTest#" + test, symptom);
  }
}

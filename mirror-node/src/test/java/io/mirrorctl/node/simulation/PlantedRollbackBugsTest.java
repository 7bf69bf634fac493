package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one of the rules in docs/protocols/rollback.md. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedRollbackBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "rollback-no-flag: a rollback writes without marking the volume",
                "volume/restore/RollbackSteps",
                "array.incomplete().set();",
                ""),
            "anInterruptedRollbackServesNobodyUntilItIsUndone",
            "a mixture"),
        Arguments.of(
            PlantedBug.of(
                "rollback-no-bar: clients are admitted between the undo snapshot and the flag",
                "node/daemon/volumes/VolumeUseGuard",
                "Optional.empty(), true)",
                "Optional.empty(), false)"),
            "noClientIsAdmittedAfterTheUndoSnapshot",
            "a client during the rollback"),
        Arguments.of(
            PlantedBug.of(
                "rollback-client: a connected client is ignored",
                "node/daemon/volumes/VolumeUseGuard",
                "return user.orElse(\"\");",
                "return \"\";"),
            "aConnectedClientPreventsARollback",
            "a rollback beneath a client"),
        Arguments.of(
            PlantedBug.of(
                    "rollback-reservation: a reservation is ignored",
                    "node/daemon/volumes/ReturningHosts",
                    "claim.hasActiveHolder()",
                    "false")
                .with(
                    "node/daemon/volumes/VolumeUseGuard",
                    "return user.orElse(\"\");",
                    "return \"\";"),
            "aReservationPreventsARollback",
            "a rollback beneath a reservation"),
        Arguments.of(
            PlantedBug.of(
                "rollback-race: two nodes roll a volume back concurrently",
                "volume/state/VolumeRecords",
                "isOwnedElsewhere(now) ? now :",
                ""),
            "twoRollbacksRunOneAfterTheOther",
            "the content of the volume"),
        Arguments.of(
            PlantedBug.of(
                "rollback-unverified: a rollback writes before it has verified its target",
                "volume/restore/RollbackSteps",
                "source.transferChanges(array, changes);",
                "changes.progress(0);"),
            "aCorruptTargetChangesNothing",
            "a corrupt target"),
        Arguments.of(
            PlantedBug.of(
                "rollback-space: a rollback starts in a full pool",
                "volume/restore/RollbackRules",
                "needed > Math.max(0, room)",
                "false"),
            "aLackOfSpaceChangesNothing",
            "a rollback into a full pool"),
        Arguments.of(
            PlantedBug.of(
                "rollback-namesake: the snapshot of another volume is restored",
                "volume/restore/RollbackRules",
                "!ReplicaIds.belongsTo(target.array(), volume.uuid())",
                "false"),
            "theSnapshotOfANamesakeIsRefused",
            "the snapshot of another volume"),
        Arguments.of(
            PlantedBug.of(
                "rollback-atomic: a volume with a journal is rolled back",
                "volume/restore/RollbackRules",
                "array.redo().isReserved()",
                "false"),
            "aVolumeWithAtomicWritesIsRefused",
            "a volume with a redo area"),
        Arguments.of(
            PlantedBug.of(
                "rollback-tail: a grown volume keeps the data beyond the snapshot",
                "core/copy/ArrayDifference",
                "array.scrubbing().sizeSectors() *",
                "0 *"),
            "aGrownVolumeKeepsItsSizeWithAZeroedTail",
            "a mixture"),
        Arguments.of(
            PlantedBug.of(
                "rollback-one-member: the comparison reads only one member",
                "core/array/internal/integrity/ContentComparison",
                "byMember.values().forEach(differing::or);",
                "byMember.keySet().stream().filter(leg -> leg.role() == 0).map(byMember::get).forEach(differing::or);"),
            "aWriteThatOneMemberHasDroppedIsRolledBackOnTheOther",
            "a mixture"),
        Arguments.of(
            PlantedBug.of(
                "rollback-damage: a damaged block with the right bytes is skipped",
                "core/array/internal/integrity/ContentComparison",
                "holes.checksums().damage().isListed(sectors)",
                "false"),
            "aDamagedVolumeIsRepairedWithoutUndo",
            "the damaged sectors"),
        Arguments.of(
            PlantedBug.of(
                "rollback-checksum: a block keeps the checksum of a write that all members have dropped",
                "core/array/internal/integrity/ContentComparison",
                "wrong.overlaps(sectors)",
                "false"),
            "damageThatNoCheckHasFoundIsRepairedWithoutUndo",
            "no fault explains the error"),
        Arguments.of(
            PlantedBug.of(
                "rollback-resync: the comparison does not wait for the takeover and its resync",
                "volume/restore/RollbackSteps",
                "EnumSet.allOf(",
                "EnumSet.noneOf("),
            "aRepeatedRollbackWaitsForTheTakeoverAndItsResync",
            "a comparison before the resync"),
        Arguments.of(
            PlantedBug.of(
                "rollback-lost-writes: the flag is cleared after an outage without writing again",
                "volume/restore/RollbackSteps",
                "source.reopen();",
                "array.incomplete().clear(); if (attempt > 1) { return; }"),
            "writesThatAnOutageHasLostAreRepeated",
            "a mixture"),
        Arguments.of(
            PlantedBug.of(
                "rollback-resumed: a node resumes the rollback that a restored record names",
                "volume/restore/Rollbacks",
                "unfinished = found;",
                "for (VolumeRecord v : context.records().cached().all()) { if (context.records().readRollback(v.uuid()).isPresent() && !context.records().isBusy(v)) { try { run(new VolumeCopies.Source(\"v\", \"old\", \"\"), true, (_, _) -> () -> {}, (_, _, _) -> {}); } catch (InterruptedException e) { return; } } }"),
            "aRestoredRecordResumesNothing",
            "the content of the volume"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node.simulation.RollbackSimulationTest#" + test, symptom);
  }
}

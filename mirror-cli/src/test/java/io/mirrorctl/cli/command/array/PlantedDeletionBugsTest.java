package io.mirrorctl.cli.command.array;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Verifies that a test fails when a rule that keeps a used volume from being deleted is removed.
 */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedDeletionBugsTest {
  private static final String TEST = "cli.command.array.DeleteInUseTest#";

  @Test
  void anObjectionIsIgnored() throws Exception {
    PlantedBug.of(
            "volume-delete-objection: a delete ignores the clients of other nodes",
            "node/daemon/volumes/VolumeUseGuard",
            "refuseIfUsed(request, answer.orElse(\"\"));",
            "")
        .assertFoundBy(TEST + "anOpenVolumeIsNotDeleted", "[delete, db, --force]");
  }

  @Test
  void aReservationIsIgnored() throws Exception {
    PlantedBug.of(
            "volume-delete-reserved: a delete ignores the claim of a volume that runs on no node",
            "node/daemon/volumes/VolumeUsers",
            "claim.hasActiveHolder()",
            "false")
        .assertFoundBy(
            TEST + "aReservedVolumeThatRunsNowhereIsNotDeleted", "[delete, db, --force]");
  }

  @Test
  void aClientIsAdmitted() throws Exception {
    PlantedBug.of(
            "volume-delete-bar: a node admits a client after it has agreed to a delete",
            "node/daemon/volumes/VolumeUsers",
            "volumes.forEach((name, purpose) -> exports.refuseNewClients(name, purpose.refusal(name)));",
            "")
        .assertFoundBy(
            TEST + "noClientIsAdmittedWhileADeletionIsInProgress", "a client is admitted");
  }

  @Test
  void aLunThatIgnoresTheBarIsFound() throws Exception {
    PlantedBug.of(
            "rollback-lun: an initiator writes between the undo snapshot and the flag",
            "node/daemon/iscsi/LunDevice",
            "arrays.isBarred(usable.get().name())",
            "false")
        .assertFoundBy(
            "cli.command.array.RollbackInUseTest#aLunServesNobodyDuringItsRollbackAndKeepsItsRegistrations",
            "an initiator is admitted");
  }

  @Test
  void anUnrecordedLoginIsFound() throws Exception {
    PlantedBug.of(
            "rollback-session: a head does not record a login, so its death hides the initiator",
            "node/targets/ServedTarget",
            "journal.onLogin(initiator.name());",
            "")
        .assertFoundBy(
            "cli.command.array.RollbackInitiatorsTest#aSessionWhoseNodeDiedPreventsARollbackUntilTheOperatorConfirms",
            "a rollback is allowed");
  }
}

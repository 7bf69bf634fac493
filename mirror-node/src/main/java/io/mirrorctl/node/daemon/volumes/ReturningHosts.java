package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.nbd.ExclusiveClientAttachLock.Claim;
import io.mirrorctl.nbd.failover.FailoverAdmission;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.node.daemon.arrays.ClusterWideAttachmentLock;
import java.util.List;
import java.util.Optional;

/**
 * The hosts that have reserved a volume or stand by for it, and the rules by which they prevent a
 * rollback. A reservation counts however old it is, because its host would replay its writes.
 *
 * @param sharers the hosts that hold the claim together, if the volume is shared
 */
record ReturningHosts(String volume, Claim claim, List<String> sharers, FailoverRecord failover) {
  /**
   * Returns why the volume cannot be rolled back, with advice, as a clause that follows its name.
   *
   * @param detaching a host that will pause the failover and detach the volume first
   */
  Optional<String> objection(Optional<String> detaching, boolean isIncomplete) {
    boolean hasOnlineHost =
        failover.hosts().stream().anyMatch(host -> host.state() == FailoverRecord.State.ONLINE);
    if (hasOnlineHost && failover.servesPods()) {
      return Optional.of(FailoverAdmission.USED_BY_PODS);
    }
    if (failover.inUse() && failover.move().isPresent()) {
      return Optional.of(
          "it is moving to %s; wait until mirrorctl status shows the new holder"
              .formatted(failover.move().get().to()));
    }
    if (claim.hasActiveHolder() && detaching.filter(this::isOnlyHolder).isEmpty()) {
      return Optional.of(describeReservation(isIncomplete));
    }
    boolean mayStart = !failover.paused() && hasOnlineHost;
    // No host gets the lease of an incomplete volume.
    return mayStart && detaching.isEmpty() && !isIncomplete
        ? Optional.of(
            "a standby could start its services; first run mirrorctl failover %s --pause"
                .formatted(volume))
        : Optional.empty();
  }

  private boolean isOnlyHolder(String host) {
    return sharers.equals(List.of(host))
        || claim.holder().name().equals(host)
        || ClusterWideAttachmentLock.isHeldExclusivelyBy(claim, host);
  }

  private String describeReservation(boolean isIncomplete) {
    if (!sharers.isEmpty()) {
      return "it is attached with --shared on %2$s; first run mirrorctl detach %1$s on the other hosts; for a host that is lost, run mirrorctl detach %1$s --host HOST"
          .formatted(volume, String.join(", ", sharers));
    }
    // An incomplete volume admits no attachment that could replace the reservation.
    String preparation =
        isIncomplete
            ? "run mirrorctl rollback %s --accept-incomplete --force, and then ".formatted(volume)
            : "";
    return "it is attached on %2$s; run the command there, or first run mirrorctl detach %1$s there; if %2$s is lost, %3$sattach the volume on another host without mounting it, and detach it again"
        .formatted(volume, claim.holder().name(), preparation);
  }
}

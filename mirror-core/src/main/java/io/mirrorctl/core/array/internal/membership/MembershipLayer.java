package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.env.Env;

/** The set of members of an array, and the locks and policies that govern its changes. */
public record MembershipLayer(
    MemberSetManager members,
    MemberIoQuiesceGate gate,
    ResyncThreadCoordinator resyncCoordinator,
    AdminCommandLock commandLock,
    UnresponsiveDiskPolicy unresponsivePolicy,
    RemovedDiskIoTracker removedDisks) {

  /** Creates the layer for the members that were found at assembly. */
  public static MembershipLayer create(
      ArrayContext context, DiskWatchdog watchdog, MemberSet initial) {
    ClusterPort cluster = context.cluster();
    Env env = context.env();
    var gate = new MemberIoQuiesceGate(env.ticker());
    var members = new MemberSetManager(initial, gate, cluster, !context.options().readOnly(), env);
    if (cluster.isShared() || context.options().claimedBy().isPresent()) {
      members.spareAssigner().expectPolicy(); // A node runs the array.
    }
    return new MembershipLayer(
        members,
        gate,
        new ResyncThreadCoordinator(cluster),
        new AdminCommandLock(),
        new UnresponsiveDiskPolicy(members, gate, watchdog, cluster, env),
        new RemovedDiskIoTracker());
  }
}

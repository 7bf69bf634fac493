package io.mirrorctl.core.array.internal.membership;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.AbandonableDevice;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.env.Timeouts;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;

/**
 * The policy that fails a member of a shared array when no node can reach the member's disk server.
 * With this policy, a dead host stalls clients for only one session timeout. {@link
 * UnresponsiveDiskPolicy} has a longer timeout and handles all other cases, such as a server that
 * is connected but slow.
 *
 * <p>The policy applies only while this node holds a lease and can reach another copy of the data.
 * After this node regains its lease or its access to another copy, it waits for a short grace
 * period before it fails any disk. Without a grace period, the first disk to reconnect after a
 * network outage would cause the array to fail all other disks.
 *
 * <p>Threading: any thread.
 */
public final class UnreachableDiskHandler {
  private final MemberSetManager members;
  private final ClusterPort cluster;
  private final BooleanSupplier isReAddEnabled;
  private final Ticker ticker;

  /**
   * The end of the grace period in which disks can reconnect after this node has been isolated. No
   * disk is failed as unreachable before this time.
   */
  private volatile long graceEndNanos;

  /**
   * Creates the policy.
   *
   * @param isReAddEnabled whether a failed member will be re-added automatically
   */
  public UnreachableDiskHandler(
      MemberSetManager members,
      ClusterPort cluster,
      BooleanSupplier isReAddEnabled,
      Ticker ticker) {
    this.members = members;
    this.cluster = cluster;
    this.isReAddEnabled = isReAddEnabled;
    this.ticker = ticker;
    this.graceEndNanos = ticker.read();
  }

  /**
   * Decides whether to fail a disconnected disk that has requests waiting. This method does not
   * block.
   */
  public void check(AbandonableDevice device) {
    cluster.serverUnreachable();
    if (!device.hasLease() || availableCopies().findAny().isEmpty()) {
      graceEndNanos = ticker.read() + Timeouts.RECONNECT_AFTER_OUTAGE.toNanos();
    } else if (isOverdue(device)) {
      // Abandon the requests in flight, because the regroup that removes the dead host's node must
      // not wait for that host's disk.
      device.excludeFromDrain();
      members
          .current()
          .findFirst(member -> member.device() == device)
          .map(MirrorLeg::member)
          .ifPresent(member -> cluster.confirmUnreachable(member.devNumber(), () -> fail(member)));
    }
  }

  private boolean isOverdue(AbandonableDevice device) {
    return device.isUnreachableFor(cluster.unreachableDiskTimeout().toNanos())
        && ticker.read() - graceEndNanos >= 0
        && isReAddEnabled.getAsBoolean()
        && availableCopies().anyMatch(copy -> !copy.isStalled());
  }

  private Stream<AbandonableDevice> availableCopies() {
    return members.current().inSync().stream()
        .map(leg -> leg.member().device())
        .filter(AbandonableDevice::isAvailable);
  }

  private void fail(Member member) {
    if (isOverdue(member.device())) {
      String cause =
          "no answer for %d s; %s"
              .formatted(
                  cluster.unreachableDiskTimeout().toSeconds(),
                  member.device().trouble().orElse("its disk server is unreachable"));
      boolean _ =
          members.markFailing(
              member, UnrecordedMemberFailures.Verdict.of(new MemberState.Faulty(cause)));
    }
  }
}

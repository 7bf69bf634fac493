package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.AbandonableDevice;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.UnrecordedMemberFailures.Verdict;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.MemberMetadata;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/**
 * The policy for members whose disks are unresponsive or are known to be unreachable.
 *
 * <p>If a disk has not responded for a long time, all nodes mark it as failed, including nodes that
 * can still reach it. All nodes must stop using an unresponsive disk, because the outstanding
 * requests could still modify the disk at any time. Before failing a remote disk, this node
 * consults the other nodes, because a broken connection on this node alone is more likely than a
 * failed disk.
 *
 * <p>Threading: safe to call from any thread, but calls to {@link #poll} must not overlap.
 */
public final class UnresponsiveDiskPolicy {
  private final MemberIoQuiesceGate gate;
  private final DiskWatchdog watchdog;
  private final Env env;
  private final MemberSetManager members;
  private final ClusterPort cluster;

  /**
   * The time at which each member was first found to be disconnected while another member was still
   * healthy.
   */
  private Map<Member, Long> disconnectedSince = Map.of();

  /** The spares that were abandoned before {@link #enable}. Only the starting thread uses this. */
  private List<AbandonableDevice> abandonedSpares = List.of();

  public UnresponsiveDiskPolicy(
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      DiskWatchdog watchdog,
      ClusterPort cluster,
      Env env) {
    this.gate = gate;
    this.watchdog = watchdog;
    this.env = env;
    this.members = members;
    this.cluster = cluster;
  }

  /**
   * Starts to fail the members that time out, which writes the superblocks. Until this call, the
   * watchdog only abandons such a disk, so that its requests fail.
   *
   * @throws DeviceException if every in-sync member has been abandoned
   */
  public void enable() throws DeviceException {
    watchdog.setTimeoutHandler(this::onTimeout);
    if (members.current().inSync().stream().allMatch(leg -> leg.member().device().isAbandoned())) {
      throw new DeviceException(IoFailure.TIMEOUT, "no in-sync disk has answered in time");
    }
    abandonedSpares =
        members.current().spares().stream()
            .map(leg -> leg.member().device())
            .filter(AbandonableDevice::isAbandoned)
            .toList();
  }

  /**
   * Fails the spares that the start has abandoned, which no write would do. This begins a change of
   * members, so the start must have written its metadata.
   */
  public void failAbandonedSpares() {
    abandonedSpares.forEach(spare -> onTimeout(spare, "no answer in time"));
  }

  /**
   * Handles a disk that has not responded for a long time. If the disk is the last in-sync member,
   * the array keeps waiting for it, unless the array is being closed.
   */
  public void onTimeout(AbandonableDevice device, String cause) {
    boolean remainsInUse = !fail(device, cause);
    if (remainsInUse && watchdog.isClosing() && !cluster.isShared()) {
      device.abandon(cause);
    }
    if (cluster.isShared() && (!remainsInUse || gate.isPaused())) {
      // Shorten the wait for the disk, because a node that keeps other nodes waiting for 35 s
      // halts.
      device.cancelRetryExtension();
    }
  }

  /**
   * Marks an unresponsive disk as failed.
   *
   * @return false if the member is the last in-sync member or all other in-sync members have a
   *     known fault; the member then remains in the array, but other nodes are not kept waiting for
   *     it
   */
  private boolean fail(AbandonableDevice device, String cause) {
    if (legOf(device).filter(leg -> !leg.isFaulty()).isEmpty()) {
      // Do not take the lock, because a change that is accessing this disk may hold it.
      device.abandon(cause);
      return true;
    }
    return members.withLock(() -> fail(legOf(device), device, cause));
  }

  private boolean fail(Optional<MirrorLeg> leg, AbandonableDevice device, String cause) {
    if (leg.filter(this::isLastOnlyInProposal).isPresent()) {
      // Abandoning the disk makes the pending change fail. The current set of members, which has
      // another in-sync member, then stays active.
      device.abandon(cause);
      return true;
    }
    boolean suspect = cluster.checksPaths() && !device.isRemovalPending() && device.isRemote();
    Verdict.PathSuspicion suspicion =
        suspect ? Verdict.PathSuspicion.UNRESPONSIVE : Verdict.PathSuspicion.NONE;
    var verdict = new Verdict(new MemberState.Faulty(cause), BadBlockLog.EMPTY, false, suspicion);
    if (leg.isPresent()) {
      Member member = leg.get().member();
      if (areAllOthersGone(leg.get()) || !members.markFailing(member, verdict)) {
        if (members.committer().hasUrgentRead()) {
          device.abandon(cause);
        }
        return false;
      }
      if (!suspect) {
        // The member may already have failed with an error.
        members.confirm(Set.of(member.devNumber()));
      }
    }
    // Abandon the disk only if the superblocks record, or are about to record, that it is excluded.
    // Until then, other nodes may still rely on the disk.
    if (leg.isEmpty()
        || leg.get().isFaulty()
        || members.isProposing()
        || members.committer().hasUrgentOperation()) {
      device.abandon(cause);
    }
    return true;
  }

  private Optional<MirrorLeg> legOf(AbandonableDevice device) {
    return members.current().findFirst(member -> member.device() == device);
  }

  /**
   * Returns whether the member is in sync and in use, and at least one other usable member is in
   * sync too.
   */
  private boolean isRedundant(MirrorLeg leg) {
    return leg.isInSync()
        && !members.isFailing(leg.member())
        && !members.isLastInSync(leg.member());
  }

  private boolean isLastOnlyInProposal(MirrorLeg leg) {
    return isRedundant(leg) && members.isLastInProposal(leg.member());
  }

  /**
   * Returns whether this member is the last usable one, because all other in-sync members have a
   * known fault, such as a lost connection. The last in-sync member cannot be marked as failed,
   * because no disk would be left on which to record the failure. If the result is true, this
   * method also notifies the cluster that all members have failed.
   */
  private boolean areAllOthersGone(MirrorLeg leg) {
    Member member = leg.member();
    boolean remainsInUse =
        isRedundant(leg) && !member.device().isRemovalPending() && !isAnyOtherHealthy(member);
    if (remainsInUse) {
      cluster.allFailed();
    }
    return remainsInUse;
  }

  /** Returns whether another in-sync member is in use and has no known fault. */
  private boolean isAnyOtherHealthy(Member member) {
    return members.readable().stream()
        .anyMatch(leg -> leg.member() != member && leg.member().device().trouble().isEmpty());
  }

  /**
   * Fails members whose disks are known to be unreachable, even while no client uses the array. A
   * member is failed only while another in-sync member is healthy, because the healthy member has
   * to record the failure. If all disk servers of an idle array go down together, no member is
   * failed.
   *
   * <p>This method does not read from a disconnected disk. Such a read would have to wait for a
   * long timeout before the member could be failed. By then, the other members might be offline
   * too.
   */
  public void poll() {
    Map<Member, Long> before = disconnectedSince;
    disconnectedSince = new HashMap<>();
    for (MirrorLeg leg : members.current().writable()) {
      Member member = leg.member();
      Optional<String> fault = member.device().trouble();
      if (fault.isEmpty() || !isAnyOtherHealthy(member)) {
        continue;
      }
      if (!member.device().isConnected()) {
        long now = env.ticker().read();
        long since = before.getOrDefault(member, now);
        disconnectedSince.put(member, since);
        if (now - since >= watchdog.timeoutNanos()) {
          long seconds = TimeUnit.NANOSECONDS.toSeconds(watchdog.timeoutNanos());
          var _ = fail(member.device(), "no answer for %d s; %s".formatted(seconds, fault.get()));
        }
      } else {
        ParallelMemberIo.attempt(leg, one -> MemberMetadata.readSuperblock(one.member().device()))
            .ifPresent(members::markFailing);
      }
    }
  }
}

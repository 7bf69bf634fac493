package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.DiskWatch;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Legs;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MemberDevice;
import io.mirrorctl.core.array.internal.membership.Condemned.Verdict;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.MemberMetadata;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/**
 * Decides about members whose disks do not answer, or are known to be gone.
 *
 * <p>A disk that has answered nothing for long fails for all nodes, even if others reach it: what
 * is out there could change it at any later time. But a remote disk is more likely to be cut off
 * from this node alone, so other nodes are asked.
 *
 * <p>Threading: any thread; one {@link #look} after another.
 */
public final class SilentDisks {
  private final IoGate gate;
  private final DiskWatch watch;
  private final Env env;
  private final MemberChanges members;
  private final ClusterPort cluster;

  /** Since when members have had no connection while another was well. */
  private Map<Member, Long> away = Map.of();

  public SilentDisks(
      MemberChanges members, IoGate gate, DiskWatch watch, ClusterPort cluster, Env env) {
    this.gate = gate;
    this.watch = watch;
    this.env = env;
    this.members = members;
    this.cluster = cluster;
  }

  /**
   * The disk has answered nothing for long. The last in-sync member is waited for; but not when the
   * array is closed.
   */
  public void judge(MemberDevice device, String cause) {
    boolean stays = !fail(device, cause);
    if (stays && watch.isClosing() && !cluster.isShared()) {
      device.giveUp(cause);
    }
    if (cluster.isShared() && (!stays || gate.isHeld())) {
      device.hurry(); // a node that keeps others waiting for 35 s halts
    }
  }

  /**
   * Fails the member of a silent disk.
   *
   * @return false if it is the last in-sync member, or all others are known to be gone: it stays,
   *     but other nodes are not kept waiting for it
   */
  private boolean fail(MemberDevice device, String cause) {
    if (legOf(device).filter(leg -> !leg.isFaulty()).isEmpty()) {
      device.giveUp(cause); // without the lock: a change that asks this disk may have it
      return true;
    }
    return members.locked(() -> fail(legOf(device), device, cause));
  }

  private boolean fail(Optional<Leg> leg, MemberDevice device, String cause) {
    if (leg.filter(this::isOnlyProposedAsLast).isPresent()) {
      device.giveUp(cause); // the change fails by it, and the set stays that has another
      return true;
    }
    boolean suspect = cluster.checksPaths() && !device.isDismissed() && device.isRemote();
    Verdict.Doubt doubt = suspect ? Verdict.Doubt.SILENT : Verdict.Doubt.NONE;
    var verdict = new Verdict(new MemberState.Faulty(cause), BadBlockLog.EMPTY, false, doubt);
    if (leg.isPresent()) {
      Member member = leg.get().member();
      if (isAwayWithAll(leg.get()) || !members.condemn(member, verdict)) {
        if (members.commits().isReading()) {
          device.giveUp(cause);
        }
        return false;
      }
      if (!suspect) {
        members.confirm(Set.of(member.devNumber())); // it may have failed by an error before
      }
    }
    // the superblocks being written say that it is out; else other nodes may count on the disk
    if (leg.isEmpty()
        || leg.get().isFaulty()
        || members.isProposing()
        || members.commits().isUrgent()) {
      device.giveUp(cause);
    }
    return true;
  }

  private Optional<Leg> legOf(MemberDevice device) {
    return members.current().first(member -> member.device() == device);
  }

  /** Whether it is in sync and in use, and not the last such member. */
  private boolean isOneOfSeveral(Leg leg) {
    return leg.isInSync() && !members.isCondemned(leg.member()) && !members.isLast(leg.member());
  }

  private boolean isOnlyProposedAsLast(Leg leg) {
    return isOneOfSeveral(leg) && members.isProposedAsLast(leg.member());
  }

  /**
   * Whether it counts as the last member, as all others with the data are known to be gone: none of
   * them could record its loss.
   */
  private boolean isAwayWithAll(Leg leg) {
    Member member = leg.member();
    boolean stays = isOneOfSeveral(leg) && !member.device().isDismissed() && !isAnyWellBut(member);
    if (stays) {
      cluster.allFailed();
    }
    return stays;
  }

  /** Whether another in-sync member is in use and has no known trouble. */
  private boolean isAnyWellBut(Member member) {
    return members.readable().stream()
        .anyMatch(leg -> leg.member() != member && leg.member().device().trouble().isEmpty());
  }

  /**
   * Fails members that are known to be gone, also while no client uses the array. It does so only
   * while another in-sync member is well: that member has to record the loss. So an idle array
   * outlasts an outage of all its disk servers.
   *
   * <p>A disk without a connection is not read. The read would fail it much later, when the other
   * members may be away too.
   */
  public void look() {
    Map<Member, Long> before = away;
    away = new HashMap<>();
    for (Leg leg : members.current().receiving()) {
      Member member = leg.member();
      Optional<String> trouble = member.device().trouble();
      if (trouble.isEmpty() || !isAnyWellBut(member)) {
        continue;
      }
      if (!member.device().isConnected()) {
        long now = env.ticker().read();
        long since = before.getOrDefault(member, now);
        away.put(member, since);
        if (now - since >= watch.limitNanos()) {
          long seconds = TimeUnit.NANOSECONDS.toSeconds(watch.limitNanos());
          var _ = fail(member.device(), "no answer for %d s; %s".formatted(seconds, trouble.get()));
        }
      } else {
        Legs.attempt(leg, one -> MemberMetadata.readSuperblock(one.member().device()))
            .ifPresent(members::condemn);
      }
    }
  }
}

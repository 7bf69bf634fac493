package io.mirrorctl.dlm.member;

import com.google.common.base.Throwables;
import io.mirrorctl.dlm.member.Diagnostics.Agent;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The component that decides when an unreachable cluster node is declared dead and can be removed
 * from the view. A member is declared dead only after its lease has certainly expired
 * (docs/protocols/membership.md, The lease). In addition, a fence agent or an operator must have
 * confirmed that the member is fenced. This class also decides how a membership change (regroup)
 * proceeds when a member is unreachable but not yet declared dead.
 *
 * <p>Threading: confined to the event loop.
 */
final class DeathDetector {
  private static final String WRITES_IN_FLIGHT_REASON =
      "it is an earlier incarnation of this node, and the disks have not answered all"
          + " of its requests yet";

  private static final String NO_AGENT_REASON =
      "fencing is required, and no node that is up has a fence agent";

  /**
   * The reciprocal of the allowed clock drift. A value of 100 means that the clock rates of
   * different nodes are assumed to differ by at most 1%.
   */
  private static final int CLOCK_DRIFT_DIVISOR = 100;

  /**
   * How long fencing is delayed after an outage of several nodes. The delay gives each node time to
   * rejoin and confirm that none of its old writes are still in flight. Nodes without a fence agent
   * skip the delay, because they rely on fencing by the disk servers. A disk server blocks only the
   * old incarnation, so it does not harm a returning node.
   *
   * <p>Nodes that run the first release of mirrorctl ignore the delay. Those nodes never confirm
   * that their own earlier incarnations have stopped writing, but they accept such confirmations
   * from other nodes.
   */
  static final Duration OUTAGE_GRACE_PERIOD = Duration.ofSeconds(20);

  /** The progress that this node has made in fencing a lost node. */
  private enum FenceState {
    /**
     * The fence agent has not been called. Every member is in this state until its lease has
     * expired.
     */
    NOT_REQUESTED,

    /**
     * The member was lost in an outage, and fencing is delayed for {@link #OUTAGE_GRACE_PERIOD}.
     * The delay gives the lost node time to rejoin and confirm that none of its old writes can
     * still reach the disks.
     */
    GRACE_PERIOD,

    /**
     * The member to be fenced is this node's own earlier incarnation, which still has disk requests
     * in flight. The fence agent is never called in this state.
     */
    WRITES_IN_FLIGHT,

    /** The fence agent has been called for the first time and has not responded yet. */
    REQUESTED,

    /** The fence agent has not succeeded yet, and is retried until it succeeds. */
    RETRYING,

    /** The agent has confirmed that the member can no longer write. */
    FENCED;

    /** Returns whether the decision to call the fence agent is still pending on this node. */
    boolean isUndecided() {
      return this == NOT_REQUESTED || this == GRACE_PERIOD;
    }
  }

  /** Whether an earlier incarnation that ran in this process still has disk requests in flight. */
  private enum LocalIo {
    /** This process has no record of having run the member's incarnation. */
    UNKNOWN,

    /**
     * The member is an earlier incarnation of this node, and its last requests may still reach a
     * disk.
     */
    DRAINING,

    /** The member is an earlier incarnation of this node and can no longer write. */
    ENDED
  }

  /**
   * The evidence that shows whether a node can still write to the disks. The node can no longer
   * write once its fencing state is {@link FenceState#FENCED} or its I/O state is {@link
   * LocalIo#ENDED}. The fencing state and the I/O state change independently of each other.
   */
  private static final class Evidence {
    FenceState fence = FenceState.NOT_REQUESTED;
    LocalIo io = LocalIo.UNKNOWN;

    /**
     * The reason why the fence agent's last attempt failed. This field is meaningful only in the
     * state {@link FenceState#RETRYING}.
     */
    String agentFailure = "";

    /** Whether the listener has been notified that the member is not fenced. */
    boolean reported;
  }

  private final Store store;
  private final PeerLivenessTracker peers;
  private final FencingPolicy fencing;
  private final PastIncarnationIoTracker pastIncarnations;
  private final int node;
  private final FenceAgent agent;
  private final MembershipListener listener;
  private final FailStopEventLoop loop;
  private final Duration ioMargin;
  private final Duration fenceRetryDelay;
  private final Runnable onProgress;

  /**
   * The fencing evidence for each member of the view. An entry is removed when its member leaves
   * the view, so that late callbacks have no effect.
   */
  private final Map<Incarnation, Evidence> evidence = new HashMap<>();

  private boolean closed;

  /**
   * Creates the detector.
   *
   * @param onProgress called when the result of {@link #advanceAndGetDead} may have changed
   */
  DeathDetector(
      Store store,
      PeerLivenessTracker peers,
      FencingPolicy fencing,
      MemberPorts ports,
      FailStopEventLoop loop,
      MemberSettings settings,
      Runnable onProgress) {
    this.store = store;
    this.peers = peers;
    this.fencing = fencing;
    this.pastIncarnations = ports.past();
    this.node = settings.node();
    this.agent = ports.fence();
    this.listener = ports.listener();
    this.loop = loop;
    this.ioMargin = settings.ioMargin();
    this.fenceRetryDelay = settings.fenceRetry();
    this.onProgress = onProgress;
  }

  void close() {
    closed = true;
  }

  /**
   * Returns the members that are unreachable and have not left, whether or not they have been
   * declared dead.
   */
  List<MembershipViewEntry> unreachableMembers(ClusterView view) {
    return view.members().stream()
        .filter(m -> !m.hasDeparted() && peers.isUnableToRenew(m.id()))
        .toList();
  }

  /**
   * Returns the unreachable members that are safe to remove from the view. For the other
   * unreachable members, this method starts the timers and the fencing that will allow their
   * removal.
   */
  Set<Incarnation> advanceAndGetDead(ClusterView view) {
    evidence.keySet().removeIf(id -> view.member(id).isEmpty());
    view.members().forEach(this::trackPastIo);
    return unreachableMembers(view).stream()
        .filter(this::advanceAndCheckDead)
        .map(MembershipViewEntry::id)
        .collect(Collectors.toUnmodifiableSet());
  }

  /**
   * Computes the next view, which accounts for the members that are unreachable or have left.
   * Members that are declared dead are removed. If all other unreachable members have already
   * paused their I/O, the regroup continues without them. If one of them might still be doing I/O,
   * the regroup is postponed. If a fenced member has to remain in the view, {@link
   * #withConfirmedFences} flags it as fenced. Returns the same view if there is nothing to do.
   */
  ClusterView nextView(ClusterView view) {
    return withConfirmedFences(nextView(view, advanceAndGetDead(view)));
  }

  /**
   * Returns a copy of the view that flags nodes as fenced if they can no longer write. A member is
   * flagged when this node's fence agent has confirmed the fence. This node's own earlier
   * incarnations are flagged without a fence agent, because the node knows that they have stopped
   * writing. Other nodes, which might have no fence agent, then do not have to fence a flagged node
   * again.
   */
  ClusterView withConfirmedFences(ClusterView view) {
    ClusterView next = view;
    for (MembershipViewEntry member : view.members()) {
      if (isConfirmedByAgent(member.id()) || hasIoEnded(member.id())) {
        next = ClusterViewTransitionRules.confirmFence(next, member.id());
      }
    }
    return next;
  }

  private boolean isConfirmedByAgent(Incarnation id) {
    return !agent.isNone() && fenceState(id) == FenceState.FENCED;
  }

  /** Returns the fencing evidence for a member of the view, and creates the entry if necessary. */
  private Evidence evidenceOf(Incarnation id) {
    return evidence.computeIfAbsent(id, _ -> new Evidence());
  }

  private FenceState fenceState(Incarnation id) {
    Evidence memberEvidence = evidence.get(id);
    return memberEvidence == null ? FenceState.NOT_REQUESTED : memberEvidence.fence;
  }

  private LocalIo localIo(Incarnation id) {
    Evidence memberEvidence = evidence.get(id);
    return memberEvidence == null ? LocalIo.UNKNOWN : memberEvidence.io;
  }

  private boolean hasIoEnded(Incarnation id) {
    return localIo(id) == LocalIo.ENDED;
  }

  /**
   * Returns whether this node has decided to fence the member and this detector is still open. If
   * this method returns false, the outcome of any fencing step for the member can be discarded.
   */
  private boolean isBeingFenced(Incarnation id) {
    return !closed && !fenceState(id).isUndecided();
  }

  /**
   * Starts waiting for the member's I/O to end, if the member is an earlier incarnation of this
   * node. An earlier incarnation may still have requests in flight.
   */
  private void trackPastIo(MembershipViewEntry member) {
    Incarnation id = member.id();
    pastIncarnations
        .whenDrained(member)
        .filter(_ -> localIo(id) == LocalIo.UNKNOWN)
        .ifPresent(end -> {
          evidenceOf(id).io = LocalIo.DRAINING;
          loop.whenCompleteOnLoop(end, (_, _) -> loop.after(ioMargin, () -> markIoEnded(id)));
        });
  }

  /**
   * Records that an earlier incarnation can no longer write. This method is called only after a
   * safety delay that lets the incarnation's I/O drain. When a path breaks, its requests are
   * reported as failed, but the disk might still execute them.
   */
  private void markIoEnded(Incarnation id) {
    if (localIo(id) != LocalIo.UNKNOWN) {
      evidenceOf(id).io = LocalIo.ENDED;
      notifyProgress();
    }
  }

  private ClusterView nextView(ClusterView view, Set<Incarnation> confirmedDead) {
    List<MembershipViewEntry> awaited =
        unreachableMembers(view).stream()
            .filter(m ->
                !confirmedDead.contains(m.id()) && m.state() != MembershipViewEntry.State.QUIET)
            .toList();
    if (awaited.isEmpty()) {
      boolean atRest = view.isStable() || view.stage() == Stage.PUT_OFF;
      boolean left = view.members().stream().anyMatch(MembershipViewEntry::hasDeparted);
      return confirmedDead.isEmpty() && !(left && atRest) && view.stage() != Stage.PUT_OFF
          ? view
          : ClusterViewTransitionRules.beginRegroup(
              view, confirmedDead, Optional.empty(), describeDepartures(view, confirmedDead));
    }
    Set<Incarnation> quiet =
        awaited.stream()
            .filter(m -> ClusterViewTransitionRules.isQuiet(view, m))
            .map(MembershipViewEntry::id)
            .collect(Collectors.toUnmodifiableSet());
    if (quiet.size() == awaited.size()) {
      return ClusterViewTransitionRules.restart(
          view, confirmedDead, quiet, "without " + names(quiet.stream()));
    }
    return switch (view.stage()) {
      case HOLD ->
          view.furthestStage() == Stage.HOLD
              ? ClusterViewTransitionRules.postpone(
                  view,
                  quiet,
                  "put off: " + names(awaited.stream().map(MembershipViewEntry::id)) + " is away")
              : view;
      // I/O is already running under the new view.
      case RESUME, TELL -> completeStageFor(view, awaited);
      default -> view;
    };
  }

  private static ClusterView completeStageFor(
      ClusterView view, List<MembershipViewEntry> unreachable) {
    ClusterView next = view;
    for (MembershipViewEntry member : unreachable) {
      next =
          ClusterViewTransitionRules.completeStage(
              next, member.id(), view.epoch(), view.stage(), MembershipViewEntry.Vote.NONE);
    }
    return next;
  }

  private static String describeDepartures(ClusterView view, Set<Incarnation> dead) {
    List<Incarnation> left = view.ids(MembershipViewEntry::hasDeparted);
    if (dead.isEmpty() && left.isEmpty()) {
      return "goes on";
    }
    return names(Stream.concat(dead.stream(), left.stream()))
        + (dead.isEmpty() ? " left" : " gone");
  }

  private static String names(Stream<Incarnation> nodes) {
    return nodes.sorted().map(Incarnation::toString).collect(Collectors.joining(", "));
  }

  private boolean advanceAndCheckDead(MembershipViewEntry member) {
    if (member.state() == MembershipViewEntry.State.STOPPING) {
      // The member itself has reported that its I/O has ended.
      return true;
    }
    Duration left = remainingLease(member);
    if (left.isPositive()) {
      loop.after(left, this::notifyProgress);
      return false;
    }
    return member.fenceConfirmed() || hasIoEnded(member.id()) || fenceIfDue(member);
  }

  /**
   * Returns how long to wait until the member's lease has certainly expired and its last I/O has
   * ended. The result allows for clock drift between nodes.
   */
  private Duration remainingLease(MembershipViewEntry member) {
    Duration wait = member.leaseLength().plus(ioMargin);
    return wait.plus(wait.dividedBy(CLOCK_DRIFT_DIVISOR)).minus(peers.leaseAge(member.id()));
  }

  /**
   * Returns how much longer this node waits before it asks its fence agent to fence the member.
   * Called only after the member's lease has expired.
   */
  private Duration remainingGracePeriod(MembershipViewEntry member) {
    Incarnation id = member.id();
    // The grace period is pointless for an earlier process of this node, because no returning
    // incarnation could confirm that its I/O has ended.
    boolean canReturn = id.node() != node || pastIncarnations.whenDrained(member).isPresent();
    if (!agent.isNone() && canReturn && (isInGracePeriod(id) || peers.isOutage(id))) {
      evidenceOf(id).fence = FenceState.GRACE_PERIOD;
      return OUTAGE_GRACE_PERIOD.minus(peers.sinceUnableToRenew(id));
    }
    return Duration.ZERO;
  }

  /**
   * Returns whether this node's fence agent has fenced the member. Calls the agent if fencing is
   * due and has not been requested yet.
   */
  private boolean fenceIfDue(MembershipViewEntry member) {
    Incarnation id = member.id();
    if (fenceState(id).isUndecided()) {
      Duration left = remainingGracePeriod(member);
      if (left.isPositive()) {
        loop.after(left, this::notifyProgress);
        return false;
      }
      if (!agent.isNone() && pastIncarnations.whenDrained(member).isPresent()) {
        // A fence agent is reliable only for other hosts. For its own host, the agent may report
        // success without stopping any writes.
        evidenceOf(id).fence = FenceState.WRITES_IN_FLIGHT;
        reportUnfenced(id, WRITES_IN_FLIGHT_REASON);
        return false;
      }
      boolean hadGracePeriod = isInGracePeriod(id);
      evidenceOf(id).fence = FenceState.REQUESTED;
      if (hadGracePeriod) {
        requestFenceIfNeeded(id);
      } else {
        requestFence(id);
      }
    }
    if (fenceState(id) == FenceState.FENCED && !isAgentAuthoritative() && !mayPeerHaveAgent()) {
      reportUnfenced(id, NO_AGENT_REASON);
    }
    return isFenced(id);
  }

  private boolean isFenced(Incarnation id) {
    return fenceState(id) == FenceState.FENCED && isAgentAuthoritative();
  }

  /**
   * Returns whether a confirmation from this node's fence agent can be trusted. A real agent is
   * always trusted. The placeholder {@link FenceAgent#none} is trusted only if the cluster does not
   * require fencing.
   */
  private boolean isAgentAuthoritative() {
    return !agent.isNone() || !fencing.isRequired();
  }

  /** Returns whether another node has, or might have, a fence agent. */
  private boolean mayPeerHaveAgent() {
    return !fencing.isKnown()
        || peers.liveMembers().stream()
            .anyMatch(id ->
                peers
                    .record(id)
                    .map(NodeMembershipRecord::fenceAgent)
                    .filter(Agent.NO::equals)
                    .isEmpty());
  }

  private void reportUnfenced(Incarnation id, String why) {
    Evidence memberEvidence = evidenceOf(id);
    if (!memberEvidence.reported) {
      memberEvidence.reported = true;
      listener.unfenced(id, why);
    }
  }

  /**
   * Rereads the cluster view, and then calls the fence agent if the given member still needs
   * fencing. Fencing is unnecessary if another node has already confirmed that the member cannot
   * write. The view is reread because this node may have been paused while another node confirmed
   * the fencing.
   */
  private void requestFenceIfNeeded(Incarnation id) {
    loop.whenComplete(
        store.read(MembershipZnodes.VIEW),
        (entry, failure) -> {
          if (!isBeingFenced(id)) {
            return;
          }
          if (failure == null && entry.filter(newest -> needsFencing(newest, id)).isPresent()) {
            requestFence(id);
          } else {
            // The change of the view is reported separately.
            evidenceOf(id).fence = FenceState.GRACE_PERIOD;
          }
        });
  }

  private static boolean needsFencing(StoreEntry view, Incarnation id) {
    try {
      return ClusterViewCodec.decode(MembershipZnodes.VIEW, view.data())
          .member(id)
          .filter(member -> !member.hasDeparted() && !member.fenceConfirmed())
          .isPresent();
    } catch (UnreadableRecordException e) {
      return false;
    }
  }

  private void requestFence(Incarnation id) {
    try {
      loop.whenCompleteOnLoop(
          agent.fence(id), (answer, failure) -> onFenceResult(id, answer, failure));
    } catch (RuntimeException e) {
      onFenceResult(id, null, e);
    }
  }

  private void onFenceResult(Incarnation id, FenceAgent.Answer answer, Throwable failure) {
    if (!isBeingFenced(id)) {
      return;
    }
    if (failure == null && answer instanceof FenceAgent.Answer.Fenced) {
      evidenceOf(id).fence = FenceState.FENCED;
      notifyProgress();
      return;
    }
    String reason =
        failure != null
            ? "the fence agent failed: " + Throwables.getRootCause(failure)
            : ((FenceAgent.Answer.NotYet) answer).reason();
    Evidence memberEvidence = evidenceOf(id);
    memberEvidence.fence = FenceState.RETRYING;
    memberEvidence.agentFailure = reason;
    reportUnfenced(id, reason);
    loop.after(
        fenceRetryDelay,
        () -> {
          if (isBeingFenced(id)) {
            requestFence(id);
          }
        });
  }

  private void notifyProgress() {
    if (!closed) {
      onProgress.run();
    }
  }

  /**
   * Returns whether the member is still unfenced although its lease has certainly expired. A member
   * is unfenced until there is confirmation that it can no longer write.
   */
  boolean isUnfenced(MembershipViewEntry member) {
    return peers.isUnableToRenew(member.id())
        && !member.hasDeparted()
        && member.state() != MembershipViewEntry.State.STOPPING
        && !remainingLease(member).isPositive()
        && !member.fenceConfirmed()
        && !hasIoEnded(member.id())
        && !isInGracePeriod(member.id())
        && !isFenced(member.id());
  }

  /** Returns whether fencing is being delayed to give the node time to rejoin after an outage. */
  private boolean isInGracePeriod(Incarnation id) {
    return fenceState(id) == FenceState.GRACE_PERIOD;
  }

  /**
   * Describes what must happen before the member is removed from the view. Returns empty if the
   * member is reachable or has announced its departure.
   */
  Optional<String> describeWait(MembershipViewEntry member) {
    if (!peers.isUnableToRenew(member.id()) || member.hasDeparted()) {
      return Optional.empty();
    }
    String why = peers.hasSessionEnded(member.id()) ? "its session has ended" : "it was ejected";
    Duration left = remainingLease(member);
    if (left.isPositive() && member.state() != MembershipViewEntry.State.STOPPING) {
      return Optional.of("%s, its lease expires in %d ms".formatted(why, left.toMillis() + 1));
    }
    if (member.fenceConfirmed() || hasIoEnded(member.id())) {
      return Optional.of(why + ", it can no longer write");
    }
    Incarnation id = member.id();
    return Optional.of(
        switch (fenceState(id)) {
          case NOT_REQUESTED -> why;
          case GRACE_PERIOD ->
              "%s, the fence agent will be called in %d ms unless the node returns"
                  .formatted(
                      why,
                      Math.max(
                          0,
                          OUTAGE_GRACE_PERIOD.minus(peers.sinceUnableToRenew(id)).toMillis() + 1));
          case WRITES_IN_FLIGHT -> why + ", " + WRITES_IN_FLIGHT_REASON;
          case REQUESTED -> why + ", fencing is in progress";
          case RETRYING -> why + ", fencing has not succeeded yet: " + evidenceOf(id).agentFailure;
          case FENCED -> why + ", " + describeConfirmation();
        });
  }

  private String describeConfirmation() {
    if (isAgentAuthoritative()) {
      return "it is fenced";
    }
    return mayPeerHaveAgent() ? "waiting for the fence agent of another node" : NO_AGENT_REASON;
  }
}

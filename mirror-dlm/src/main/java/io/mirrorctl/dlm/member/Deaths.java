package io.mirrorctl.dlm.member;

import com.google.common.base.Throwables;
import io.mirrorctl.dlm.member.Diagnostics.Agent;
import io.mirrorctl.dlm.member.RecordText.UnreadableRecordException;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Says when a member that can renew its lease no more may be taken out of the view: when its lease
 * is surely over (docs/protocols/membership.md, The lease) and a fence agent, or an operator in its
 * stead, has said yes. And what becomes of the others' regroups until then.
 *
 * <p>Threading: the loop.
 */
final class Deaths {
  private static final String WRITES =
      "it was this node, and disks have not answered all of its requests yet";

  private static final String NOBODY =
      "fencing is required, and no node that is up has a fence agent";

  /** Clocks of different nodes run alike to one part in so many. */
  private static final int DRIFT = 100;

  /**
   * After an outage that others had too, a member that lives has so long to come back and vouch for
   * its earlier life before a fence agent is asked. Nodes without an agent need not wait: disk
   * servers refuse the earlier life alone.
   *
   * <p>Nodes of the first release neither wait nor vouch, but go by what others vouch for.
   */
  static final Duration RESPITE = Duration.ofSeconds(20);

  /** How far this node has come with fencing a member. */
  private enum FenceState {
    /** The agent has not been asked. Every member is in this state until its lease has expired. */
    NOT_ASKED,

    /** The member was lost in an outage and has {@link #RESPITE} to return and vouch for itself. */
    GRACE_PERIOD,

    /**
     * The member is an earlier incarnation of this node with requests in flight. The agent is never
     * asked about it.
     */
    WRITES_IN_FLIGHT,

    /** The first request to the agent is in progress. */
    ASKED,

    /** The agent has not succeeded so far, and is asked again until it does. */
    RETRYING,

    /** The agent has confirmed that the member can no longer write. */
    FENCED;

    /** Whether it is still open if the agent will be asked. */
    boolean isUndecided() {
      return this == NOT_ASKED || this == GRACE_PERIOD;
    }
  }

  /** What this process knows first-hand about a member's disk requests. */
  private enum LocalIo {
    /** The member is not known to be an earlier incarnation in this process. */
    UNKNOWN,

    /** The member is an earlier incarnation whose last requests may still reach a disk. */
    DRAINING,

    /** The member is an earlier incarnation that can no longer write. */
    ENDED
  }

  /**
   * The evidence that one member can no longer write. Either {@link FenceState#FENCED} or {@link
   * LocalIo#ENDED} is sufficient, and the two states advance independently.
   */
  private static final class Evidence {
    FenceState fence = FenceState.NOT_ASKED;
    LocalIo io = LocalIo.UNKNOWN;

    /** Why the agent's last attempt did not succeed, in the state {@link FenceState#RETRYING}. */
    String agentFailure = "";

    /** Whether the listener has been notified that the member is not fenced. */
    boolean reported;
  }

  private final Store store;
  private final Peers peers;
  private final Fencing fencing;
  private final PastLives past;
  private final int node;
  private final FenceAgent agent;
  private final MembershipListener listener;
  private final OwnLoop loop;
  private final Duration ioMargin;
  private final Duration retry;
  private final Runnable progress;

  /** An entry is removed when its member leaves the view. Late callbacks then have no effect. */
  private final Map<Incarnation, Evidence> evidence = new HashMap<>();

  private boolean closed;

  /**
   * @param progress called when {@link #sure} may return something else
   */
  Deaths(
      Store store,
      Peers peers,
      Fencing fencing,
      MemberPorts ports,
      OwnLoop loop,
      MemberSettings settings,
      Runnable progress) {
    this.store = store;
    this.peers = peers;
    this.fencing = fencing;
    this.past = ports.past();
    this.node = settings.node();
    this.agent = ports.fence();
    this.listener = ports.listener();
    this.loop = loop;
    this.ioMargin = settings.ioMargin();
    this.retry = settings.fenceRetry();
    this.progress = progress;
  }

  void close() {
    closed = true;
  }

  /** Members that are away and have not left, whether their death is sure or not. */
  List<ViewMember> pending(View view) {
    return view.members().stream().filter(m -> !m.isOut() && peers.isAway(m.id())).toList();
  }

  /** The pending members that may be removed from the view; ensures that the others will be. */
  Set<Incarnation> sure(View view) {
    evidence.keySet().removeIf(id -> view.member(id).isEmpty());
    view.members().forEach(this::awaitEnd);
    return pending(view).stream()
        .filter(this::isSure)
        .map(ViewMember::id)
        .collect(Collectors.toUnmodifiableSet());
  }

  /**
   * The view as it has to be, given the members that are away or have left. Surely dead members are
   * removed; a regroup continues without members that are only quiet, or is put off. The same view
   * if there is nothing to be done. Members that have to stay in it are {@link #marked}.
   */
  View onward(View now) {
    return marked(onward(now, sure(now)));
  }

  /**
   * The view with a mark on members that can no longer write, as confirmed by this node's agent, or
   * by this node for its own earlier incarnations. The others need not ask then, and may have
   * nobody to ask.
   */
  View marked(View now) {
    View next = now;
    for (ViewMember member : now.members()) {
      if (hasAgentsYes(member.id()) || hasEnded(member.id())) {
        next = Regroup.vouched(next, member.id());
      }
    }
    return next;
  }

  private boolean hasAgentsYes(Incarnation id) {
    return !agent.isNone() && fenceState(id) == FenceState.FENCED;
  }

  /** Returns the entry of a member of the view, and creates it if necessary. */
  private Evidence evidenceOf(Incarnation id) {
    return evidence.computeIfAbsent(id, _ -> new Evidence());
  }

  private FenceState fenceState(Incarnation id) {
    Evidence known = evidence.get(id);
    return known == null ? FenceState.NOT_ASKED : known.fence;
  }

  private LocalIo localIo(Incarnation id) {
    Evidence known = evidence.get(id);
    return known == null ? LocalIo.UNKNOWN : known.io;
  }

  private boolean hasEnded(Incarnation id) {
    return localIo(id) == LocalIo.ENDED;
  }

  /** Whether the result of a fencing step is still needed. */
  private boolean isBeingFenced(Incarnation id) {
    return !closed && !fenceState(id).isUndecided();
  }

  /** An earlier life of this node may end only now. */
  private void awaitEnd(ViewMember member) {
    Incarnation id = member.id();
    past.end(member)
        .filter(_ -> localIo(id) == LocalIo.UNKNOWN)
        .ifPresent(end -> {
          evidenceOf(id).io = LocalIo.DRAINING;
          loop.then(end, (_, _) -> loop.after(ioMargin, () -> markEnded(id)));
        });
  }

  /** What failed because its path broke may have been carried out until now. */
  private void markEnded(Incarnation id) {
    if (localIo(id) != LocalIo.UNKNOWN) {
      evidenceOf(id).io = LocalIo.ENDED;
      tell();
    }
  }

  private View onward(View now, Set<Incarnation> sure) {
    List<ViewMember> awaited =
        pending(now).stream()
            .filter(m -> !sure.contains(m.id()) && m.state() != ViewMember.State.QUIET)
            .toList();
    if (awaited.isEmpty()) {
      boolean atRest = now.stable() || now.stage() == Stage.PUT_OFF;
      boolean left = now.members().stream().anyMatch(ViewMember::isOut);
      return sure.isEmpty() && !(left && atRest) && now.stage() != Stage.PUT_OFF
          ? now
          : Regroup.begin(now, sure, Optional.empty(), gone(now, sure));
    }
    Set<Incarnation> quiet =
        awaited.stream()
            .filter(m -> Regroup.isQuiet(now, m))
            .map(ViewMember::id)
            .collect(Collectors.toUnmodifiableSet());
    if (quiet.size() == awaited.size()) {
      return Regroup.again(now, sure, quiet, "without " + names(quiet.stream()));
    }
    return switch (now.stage()) {
      case HOLD ->
          now.reached() == Stage.HOLD
              ? Regroup.putOff(
                  now,
                  quiet,
                  "put off: " + names(awaited.stream().map(ViewMember::id)) + " is away")
              : now;
      // I/O runs by the new view already
      case RESUME, TELL -> passedFor(now, awaited);
      default -> now;
    };
  }

  private static View passedFor(View now, List<ViewMember> away) {
    View next = now;
    for (ViewMember member : away) {
      next = Regroup.passed(next, member.id(), now.epoch(), now.stage(), ViewMember.Vote.NONE);
    }
    return next;
  }

  private static String gone(View now, Set<Incarnation> dead) {
    List<Incarnation> left = now.ids(ViewMember::isOut);
    if (dead.isEmpty() && left.isEmpty()) {
      return "goes on";
    }
    return names(Stream.concat(dead.stream(), left.stream()))
        + (dead.isEmpty() ? " left" : " gone");
  }

  private static String names(Stream<Incarnation> who) {
    return who.sorted().map(Incarnation::toString).collect(Collectors.joining(", "));
  }

  private boolean isSure(ViewMember member) {
    if (member.state() == ViewMember.State.STOPPING) {
      // it has said itself that its I/O has ended
      return true;
    }
    Duration left = leaseLeft(member);
    if (left.isPositive()) {
      loop.after(left, this::tell);
      return false;
    }
    return member.vouched() || hasEnded(member.id()) || isFencedOrAsked(member);
  }

  /** Until nobody's clock can show the lease as valid and its last I/O has ended. */
  private Duration leaseLeft(ViewMember member) {
    Duration wait = member.leaseLength().plus(ioMargin);
    return wait.plus(wait.dividedBy(DRIFT)).minus(peers.leaseAge(member.id()));
  }

  /** Until this node's agent is asked about a member whose lease is over. */
  private Duration respiteLeft(ViewMember member) {
    Incarnation id = member.id();
    // nobody else could vouch for an earlier process of this node
    boolean canReturn = id.node() != node || past.end(member).isPresent();
    if (!agent.isNone() && canReturn && (isSpared(id) || peers.isOutage(id))) {
      evidenceOf(id).fence = FenceState.GRACE_PERIOD;
      return RESPITE.minus(peers.sinceAway(id));
    }
    return Duration.ZERO;
  }

  /** By the word of this node's agent; asks it, if nobody has yet and it is time to. */
  private boolean isFencedOrAsked(ViewMember member) {
    Incarnation id = member.id();
    if (fenceState(id).isUndecided()) {
      Duration left = respiteLeft(member);
      if (left.isPositive()) {
        loop.after(left, this::tell);
        return false;
      }
      if (!agent.isNone() && past.end(member).isPresent()) {
        // an agent answers for other hosts: on its own one it can say yes to anything
        evidenceOf(id).fence = FenceState.WRITES_IN_FLIGHT;
        tellUnfenced(id, WRITES);
        return false;
      }
      boolean hadGracePeriod = isSpared(id);
      evidenceOf(id).fence = FenceState.ASKED;
      if (hadGracePeriod) {
        askUnlessVouched(id);
      } else {
        ask(id);
      }
    }
    if (fenceState(id) == FenceState.FENCED && !counts() && !isForOthers()) {
      tellUnfenced(id, NOBODY);
    }
    return isFenced(id);
  }

  private boolean isFenced(Incarnation id) {
    return fenceState(id) == FenceState.FENCED && counts();
  }

  /** Whether the yes of this node's agent does. */
  private boolean counts() {
    return !agent.isNone() || !fencing.isRequired();
  }

  /** Whether another node may have a fence agent. */
  private boolean isForOthers() {
    return !fencing.isKnown()
        || peers.living().stream()
            .anyMatch(id ->
                peers.record(id).map(MemberRecord::fenceAgent).filter(Agent.NO::equals).isEmpty());
  }

  private void tellUnfenced(Incarnation id, String why) {
    Evidence known = evidenceOf(id);
    if (!known.reported) {
      known.reported = true;
      listener.unfenced(id, why);
    }
  }

  /** If this node was paused, the other node's confirmation may be stored but not yet reported. */
  private void askUnlessVouched(Incarnation id) {
    loop.when(
        store.read(MembershipZnodes.VIEW),
        (entry, failure) -> {
          if (!isBeingFenced(id)) {
            return;
          }
          if (failure == null && entry.filter(newest -> isOpen(newest, id)).isPresent()) {
            ask(id);
          } else {
            // the change is reported separately
            evidenceOf(id).fence = FenceState.GRACE_PERIOD;
          }
        });
  }

  private static boolean isOpen(Entry view, Incarnation id) {
    try {
      return ViewCodec.decode(MembershipZnodes.VIEW, view.data())
          .member(id)
          .filter(member -> !member.isOut() && !member.vouched())
          .isPresent();
    } catch (UnreadableRecordException e) {
      return false;
    }
  }

  private void ask(Incarnation id) {
    try {
      loop.then(agent.fence(id), (answer, failure) -> said(id, answer, failure));
    } catch (RuntimeException e) {
      said(id, null, e);
    }
  }

  private void said(Incarnation id, FenceAgent.Answer answer, Throwable failure) {
    if (!isBeingFenced(id)) {
      return;
    }
    if (failure == null && answer instanceof FenceAgent.Answer.Fenced) {
      evidenceOf(id).fence = FenceState.FENCED;
      tell();
      return;
    }
    String reason =
        failure != null
            ? "it failed: " + Throwables.getRootCause(failure)
            : ((FenceAgent.Answer.NotYet) answer).reason();
    Evidence known = evidenceOf(id);
    known.fence = FenceState.RETRYING;
    known.agentFailure = reason;
    tellUnfenced(id, reason);
    loop.after(
        retry,
        () -> {
          if (isBeingFenced(id)) {
            ask(id);
          }
        });
  }

  private void tell() {
    if (!closed) {
      progress.run();
    }
  }

  /** Whether its lease is surely over, and nobody has said yet that it can write no more. */
  boolean isUnfenced(ViewMember member) {
    return peers.isAway(member.id())
        && !member.isOut()
        && member.state() != ViewMember.State.STOPPING
        && !leaseLeft(member).isPositive()
        && !member.vouched()
        && !hasEnded(member.id())
        && !isSpared(member.id())
        && !isFenced(member.id());
  }

  /** Whether it still has its respite. */
  private boolean isSpared(Incarnation id) {
    return fenceState(id) == FenceState.GRACE_PERIOD;
  }

  /** What is waited for before the member leaves the view; empty while it is not away. */
  Optional<String> waiting(ViewMember member) {
    if (!peers.isAway(member.id()) || member.isOut()) {
      return Optional.empty();
    }
    String why = peers.isGone(member.id()) ? "its session is over" : "it was ejected";
    Duration left = leaseLeft(member);
    if (left.isPositive() && member.state() != ViewMember.State.STOPPING) {
      return Optional.of("%s, its lease expires in %d ms".formatted(why, left.toMillis() + 1));
    }
    if (member.vouched() || hasEnded(member.id())) {
      return Optional.of(why + ", it can no longer write");
    }
    Incarnation id = member.id();
    return Optional.of(
        switch (fenceState(id)) {
          case NOT_ASKED -> why;
          case GRACE_PERIOD ->
              "%s, the fence agent is asked in %d ms unless it comes back"
                  .formatted(why, Math.max(0, RESPITE.minus(peers.sinceAway(id)).toMillis() + 1));
          case WRITES_IN_FLIGHT -> why + ", " + WRITES;
          case ASKED -> why + ", fencing is in progress";
          case RETRYING -> why + ", fencing has not succeeded yet: " + evidenceOf(id).agentFailure;
          case FENCED -> why + ", " + describeConfirmation();
        });
  }

  private String describeConfirmation() {
    if (counts()) {
      return "it is fenced";
    }
    return isForOthers() ? "the fence agent of another node is asked" : NOBODY;
  }
}

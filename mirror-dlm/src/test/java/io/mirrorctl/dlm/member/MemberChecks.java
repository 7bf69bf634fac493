package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.member.ClusterView.UnreachableReport;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Checks the invariants of every {@link MembershipSimulation} run:
 *
 * <ul>
 *   <li>No two processes act as the same incarnation or perform I/O under the same node number.
 *   <li>A death has no visible effect while the dead node's lease is still valid by its own clocks
 *       (invariant I4).
 *   <li>In a cluster that requires fencing, a death also has no visible effect until a fence agent
 *       or an operator has confirmed that the node can no longer write. Fencing is required once
 *       the first node with an agent has joined.
 *   <li>A stage begins only when all participating members have passed the previous stage, and no
 *       member of the view performs I/O between NEW_VIEW and RESUME.
 *   <li>No node settles a regroup that has been restarted, or writes under a view that other nodes
 *       have superseded.
 *   <li>All nodes whose I/O is running use the same view.
 *   <li>An ejected node can no longer change anything, and a node that keeps up is ejected only on
 *       request.
 *   <li>A report of an unreachable node takes effect, and the arbiters are consulted once about two
 *       nodes that report each other. A node is removed if it has lost against a node that it
 *       cannot reach or that cannot reach it.
 *   <li>All nodes settle with the same set of members.
 *   <li>All nodes receive the same notifications in the same order.
 *   <li>At the end no node hangs: all requests have completed and all nodes are up (I9).
 * </ul>
 */
final class MemberChecks {
  private final Simulation simulation;
  private final SimulatedZooKeeper servers;
  private final List<MembershipSimulationNode> members;
  private final Map<Incarnation, Long> sessions = new HashMap<>();
  private final List<ClusterView.MemberEvent> memberEvents = new ArrayList<>();
  private final Map<MembershipSimulationNode, List<ClusterView.MemberEvent>> notified =
      new HashMap<>();
  private final Map<Long, Set<Incarnation>> dead = new HashMap<>();
  private final Map<MembershipSimulationNode, Set<String>> passed = new HashMap<>();
  private ClusterView view = ClusterView.EMPTY;
  private final Set<Incarnation> left = new HashSet<>();
  private final Map<Long, List<Incarnation>> settling = new HashMap<>();
  private final SlownessOracle slowness;
  private boolean newViewSince;
  private final Set<Incarnation> fenced = new HashSet<>();
  private final Set<Integer> vouched = new HashSet<>();
  private boolean fencingRequired;
  private final Set<UnreachableReport> accusations = new HashSet<>();
  private final Set<Incarnation> losers = new HashSet<>();

  MemberChecks(
      Simulation simulation, SimulatedZooKeeper servers, List<MembershipSimulationNode> members) {
    this.simulation = simulation;
    this.servers = servers;
    this.members = members;
    slowness = new SlownessOracle(simulation);
    servers.onCommit(this::committed);
  }

  ClusterView view() {
    return view;
  }

  void check(boolean holds, String what) {
    Invariant.check(holds, "%s: %s", simulation, what);
  }

  private Optional<MembershipSimulationNode> process(Incarnation id) {
    Long session = sessions.get(id);
    return members.stream()
        .filter(m -> session != null && m.store().isPresent())
        .filter(m -> m.store().get().sessionId() == session)
        .findFirst();
  }

  // Commits

  private void committed(SimulatedZooKeeper.Commit done) {
    for (StoreOp op : done.ops()) {
      if (op.path().equals(MembershipZnodes.FENCING)) {
        fencingRequired = isFencingRequired();
      }
      switch (op) {
        case StoreOp.Create create ->
            MembershipZnodes.parseIncarnation(MembershipZnodes.NODES, create.path())
                .ifPresent(id -> {
                  check(
                      sessions.put(id, done.session()) == null,
                      "incarnation given out twice: " + id);
                  slowness.renewed(id);
                });
        case StoreOp.Put put -> {
          MembershipZnodes.parseIncarnation(MembershipZnodes.LEASES, put.path())
              .ifPresent(id -> {
                check(sessions.get(id) == done.session(), "renewed by another process: " + id);
                slowness.renewed(id);
              });
          MembershipZnodes.parseIncarnation(MembershipZnodes.NODES, put.path())
              .ifPresent(id -> ejected(id, put));
          if (!put.path().equals(MembershipZnodes.CLUSTER)) {
            checkCommitIsGuarded(done);
          }
          if (put.path().equals(MembershipZnodes.VIEW)) {
            changed(read(servers.peek(MembershipZnodes.VIEW).orElseThrow()), done.session());
          }
        }
        case StoreOp.Check _, StoreOp.Delete _ -> {}
      }
    }
  }

  private boolean isFencingRequired() {
    try {
      StoreEntry entry = servers.peek(MembershipZnodes.FENCING).orElseThrow();
      return FencingPolicyRecord.decode(MembershipZnodes.FENCING, entry.data()).required();
    } catch (UnreadableRecordException e) {
      throw new AssertionError(simulation + ": " + e.getMessage(), e);
    }
  }

  private void ejected(Incarnation victim, StoreOp.Put poisoned) {
    try {
      String why =
          NodeMembershipRecord.decode(poisoned.path(), poisoned.data())
              .ejectionReason()
              .orElse("no reason");
      check(slowness.justifies(why, victim), "%s kept up: %s".formatted(victim, why));
    } catch (UnreadableRecordException e) {
      throw new AssertionError(simulation + ": " + e.getMessage(), e);
    }
  }

  /**
   * Checks that an ejected node cannot change anything: each commit must require the node's own
   * member entry. A node that is about to join may commit only the marks stating that another node
   * can no longer write.
   */
  private void checkCommitIsGuarded(SimulatedZooKeeper.Commit done) {
    check(
        onlyMarks(done)
            || done.ops().stream()
                .anyMatch(op ->
                    MembershipZnodes.parseIncarnation(MembershipZnodes.NODES, op.path())
                        .filter(id -> sessions.getOrDefault(id, 0L) == done.session())
                        .isPresent()),
        "a commit that does not depend on its own member entry: " + done.ops());
  }

  private boolean onlyMarks(SimulatedZooKeeper.Commit done) {
    if (done.ops().size() != 1 || !done.ops().getFirst().path().equals(MembershipZnodes.VIEW)) {
      return false;
    }
    ClusterView next = read(servers.peek(MembershipZnodes.VIEW).orElseThrow());
    ClusterView marked = view;
    for (Incarnation id : next.ids(MembershipViewEntry::fenceConfirmed)) {
      marked = ClusterViewTransitionRules.confirmFence(marked, id);
    }
    return next.equals(marked);
  }

  private ClusterView read(StoreEntry entry) {
    try {
      return ClusterViewCodec.decode(MembershipZnodes.VIEW, entry.data());
    } catch (UnreadableRecordException e) {
      throw new AssertionError(simulation + ": " + e.getMessage(), e);
    }
  }

  private void changed(ClusterView next, long session) {
    if (next.epoch() == view.epoch()) {
      boolean noParticipants =
          next.members().stream().noneMatch(MembershipViewEntry::isParticipating);
      check(
          next.stage() == view.stage()
              || next.stage() == view.stage().next()
              || (noParticipants && next.isStable()),
          "from %s to %s in epoch %d".formatted(view.stage(), next.stage(), next.epoch()));
      if (next.stage() != view.stage()) {
        next.active().forEach(id -> checkIoPaused(id, next));
        next.members().stream()
            .filter(MembershipViewEntry::isParticipating)
            .forEach(m -> checkPassedStage(m, next));
      }
    } else {
      check(next.epoch() == view.epoch() + 1, "epoch " + next.epoch());
      check(!isMutual(next), "the arbiters are asked again about two nodes: " + next);
      check(
          next.stage() == Stage.HOLD
              || (next.stage() == Stage.PUT_OFF && view.stage() == Stage.HOLD)
              || next.members().stream().noneMatch(MembershipViewEntry::isParticipating),
          "from %s to %s".formatted(view.stage(), next.stage()));
      check(
          next.stage() != Stage.PUT_OFF || !newViewSince,
          "I/O runs again though some go by a new view");
      next.ids(m -> m.state() == MembershipViewEntry.State.QUIET)
          .forEach(id -> check(isExpiredOrEjected(id), id + " is quiet but not away"));
    }
    switch (next.stage()) {
      case NEW_VIEW -> newViewSince = true;
      case RESUME, STABLE -> newViewSince = false;
      default -> {}
    }
    next.members().stream().filter(MembershipViewEntry::hasDeparted).forEach(m -> left.add(m.id()));
    next.events().stream().filter(item -> !memberEvents.contains(item)).forEach(memberEvents::add);
    Set<Incarnation> gone = new HashSet<>(view.active());
    next.active().forEach(gone::remove);
    gone.forEach(id -> checkLeaseExpired(id, "the view of epoch " + next.epoch()));
    gone.stream().filter(id -> sessions.get(id) != session).forEach(id -> checkFenced(id, next));
    next.members().stream()
        .filter(MembershipViewEntry::fenceConfirmed)
        .forEach(m ->
            check(
                fenced.contains(m.id()) || vouched.contains(m.id().node()) || hasEnded(m.id()),
                "nobody has said that %s is fenced".formatted(m.id())));
    arbitrated(next);
    slowness.changed(view, next);
    view = next;
  }

  /**
   * Returns whether the only change is that a node reports another node that had already reported
   * it.
   */
  private boolean isMutual(ClusterView next) {
    return !view.isStable()
        && view.arbitrate()
        && next.unreachableReports().stream()
            .filter(report -> !view.unreachableReports().contains(report))
            .anyMatch(report ->
                view.unreachableReports()
                    .contains(new UnreachableReport(report.target(), report.reporter())));
  }

  private void arbitrated(ClusterView next) {
    accusations.addAll(next.unreachableReports());
    if (next.isStable() && next.arbitrate() && next.winner().isPresent()) {
      Incarnation winner = next.winner().get();
      next.unreachableReports().stream()
          .filter(report -> report.reporter().equals(winner) || report.target().equals(winner))
          .flatMap(report -> Stream.of(report.reporter(), report.target()))
          .flatMap(id -> next.member(id).stream())
          .filter(member -> member.vote() == MembershipViewEntry.Vote.LOST)
          .forEach(member -> losers.add(member.id()));
    }
  }

  /** Records that a node has reported another as unreachable. */
  void reported(int by, int of, ServiceResult answer) {
    boolean taken =
        answer instanceof ServiceResult.Done(var _, String text) && text.contains("still responds");
    check(
        !taken
            || accusations.stream()
                .anyMatch(report -> report.reporter().node() == by && report.target().node() == of),
        "the report that node %d cannot reach node %d is lost".formatted(by, of));
  }

  /** Records that a fence agent has confirmed the fence. */
  void fenced(Incarnation victim) {
    fenced.add(victim);
  }

  /**
   * Records that an operator has confirmed the fence for the incarnation that currently has this
   * node number.
   */
  void vouched(int node) {
    vouched.add(node);
  }

  private void checkFenced(Incarnation id, ClusterView next) {
    MembershipViewEntry before = view.member(id).orElseThrow();
    check(
        !fencingRequired
            || before.state() == MembershipViewEntry.State.STOPPING
            || before.fenceConfirmed()
            || fenced.contains(id),
        "%s is gone with epoch %d, and not fenced".formatted(id, next.epoch()));
  }

  /** Returns whether the incarnation has ended according to its own process. */
  private boolean hasEnded(Incarnation id) {
    return process(id).filter(MembershipSimulationNode::hasEnded).isPresent();
  }

  private boolean isExpiredOrEjected(Incarnation id) {
    return servers.peek(MembershipZnodes.lease(id)).isEmpty()
        || servers.peek(MembershipZnodes.node(id)).filter(entry -> entry.version() == 0).isEmpty();
  }

  /**
   * Checks that the incarnation's I/O is paused, even if it no longer takes part and regardless of
   * its lease.
   */
  private void checkIoPaused(Incarnation id, ClusterView next) {
    boolean held =
        switch (next.stage()) {
          case NEW_VIEW, CLEAN_UP_1, CLEAN_UP_2, SETTLE -> true;
          case PUT_OFF, HOLD, RESUME, TELL, STABLE -> false;
        };
    process(id)
        .filter(process -> held)
        .ifPresent(process ->
            check(
                !process.ioRuns() && (next.stage() != Stage.NEW_VIEW || !process.isSettling()),
                "I/O of %s runs in %s".formatted(process, next.stage())));
  }

  /** Checks that the member has completed the work of the previous stage. */
  private void checkPassedStage(MembershipViewEntry member, ClusterView next) {
    process(member.id())
        .ifPresent(process -> {
          Set<String> completed = passed.getOrDefault(process, Set.of());
          String what = "epoch %d, %s without %s".formatted(next.epoch(), next.stage(), process);
          switch (next.stage()) {
            case NEW_VIEW, CLEAN_UP_1, SETTLE -> check(!process.ioRuns(), what);
            case CLEAN_UP_2 -> check(completed.contains("clean-up 1 of " + next.epoch()), what);
            case RESUME -> {
              check(completed.contains("clean-up 2 of " + next.epoch()), what);
              check(completed.contains("settle of " + next.epoch()), what);
            }
            case TELL -> {}
            case STABLE ->
                check(
                    isExpiredOrEjected(member.id())
                        || notified
                            .getOrDefault(process, List.of())
                            .containsAll(eventsFor(member, next)),
                    what);
            case PUT_OFF, HOLD -> check(false, what);
          }
        });
  }

  private static List<ClusterView.MemberEvent> eventsFor(
      MembershipViewEntry member, ClusterView next) {
    boolean joined =
        next.events().stream()
            .anyMatch(
                n -> n.kind() == ClusterView.MemberEvent.Kind.UP && n.id().equals(member.id()));
    return next.events().stream()
        .dropWhile(item -> joined && !item.id().equals(member.id()))
        .toList();
  }

  // Notifications to the nodes

  private void checkLeaseExpired(Incarnation id, String where) {
    process(id)
        .ifPresent(process ->
            check(
                !process.membership().lease().isValid(),
                "%s is gone for %s, its lease ends in %s"
                    .formatted(id, where, process.membership().lease().remaining())));
  }

  void viewChanged(MembershipSimulationNode node, Set<Long> incarnations) {
    for (Incarnation id : List.copyOf(sessions.keySet())) {
      if (id.number() < node.membership().standing().nextIncarnation()
          && !incarnations.contains(id.number())) {
        checkLeaseExpired(id, node.toString());
      }
    }
  }

  void onNotified(MembershipSimulationNode node, ClusterView.MemberEvent item) {
    if (item.kind() != ClusterView.MemberEvent.Kind.UP) {
      checkLeaseExpired(item.id(), node.toString());
    }
    notified.computeIfAbsent(node, _ -> new ArrayList<>()).add(item);
  }

  void cleanedUp(MembershipSimulationNode node, int phase, Set<Incarnation> gone, long epoch) {
    gone.forEach(id -> checkLeaseExpired(id, node.toString()));
    Set<Incarnation> before = dead.putIfAbsent(epoch, gone);
    check(before == null || before.equals(gone), "other dead in epoch " + epoch + " for " + node);
    passed.computeIfAbsent(node, _ -> new HashSet<>()).add("clean-up " + phase + " of " + epoch);
  }

  void settled(MembershipSimulationNode node, ClusterInfo cluster) {
    passed.computeIfAbsent(node, _ -> new HashSet<>()).add("settle of " + cluster.epoch());
    List<Incarnation> before = settling.putIfAbsent(cluster.epoch(), cluster.active());
    check(
        before == null || before.equals(cluster.active()),
        "%s settles by %s, others by %s".formatted(node, cluster, before));
  }

  void resumed(MembershipSimulationNode node) {
    for (MembershipSimulationNode other : members) {
      check(
          other.equals(node) || other.number() != node.number() || !other.mayWrite(),
          "%s and %s may write".formatted(node, other));
      if (node.mayWrite() && other.mayWrite()) {
        check(
            viewOf(node).equals(viewOf(other)),
            "%s writes by %s, %s by %s".formatted(node, viewOf(node), other, viewOf(other)));
      }
    }
  }

  /**
   * Returns the incarnations in the view that a member uses. Some members may already have seen
   * that others have left.
   */
  private Set<Long> viewOf(MembershipSimulationNode node) {
    Set<Long> incarnations = new TreeSet<>(node.membership().standing().view());
    left.forEach(id -> incarnations.remove(id.number()));
    return incarnations;
  }

  void halted(MembershipSimulationNode node, HaltCode code, String text) {
    check(code != HaltCode.BUG && code != HaltCode.UNREADABLE, node + " " + code + ": " + text);
    check(code != HaltCode.CALLBACK_FAILED, node + " " + code + ": " + text);
    check(!node.membership().lease().isValid(), node + " halts with a lease");
  }

  /** Returns whether I/O is running on all live nodes, except where a pause is unavoidable. */
  boolean isIoRunning() {
    boolean settling = view.stage() == Stage.SETTLE || view.furthestStage() == Stage.SETTLE;
    return (settling && !view.isStable())
        || members.stream()
            .filter(MembershipSimulationNode::isUp)
            .filter(m ->
                view.member(m.id().orElseThrow())
                    .filter(MembershipViewEntry::isParticipating)
                    .isPresent())
            .allMatch(MembershipSimulationNode::ioRuns);
  }

  // Final checks

  void checkFinalState(int nodes) {
    members.forEach(m -> check(m.isIdle(), m + " waits for an answer; view: " + view));
    check(view.isStable(), "the regroup does not end: " + view);
    Set<Integer> up = new TreeSet<>();
    for (MembershipSimulationNode member : members) {
      if (member.isUp()) {
        check(up.add(member.number()), "two processes are up as node " + member.number());
        check(member.ioRuns(), "I/O of " + member + " is held");
        check(!losers.contains(member.id().orElseThrow()), member + " has lost, and is up");
        check(view.member(member.id().orElseThrow()).isPresent(), member + " is not in the view");
      }
    }
    Set<Integer> inView =
        view.active().stream()
            .map(Incarnation::node)
            .collect(Collectors.toCollection(TreeSet::new));
    check(up.equals(inView), "up are %s, in the view %s".formatted(up, inView));
    check(up.size() == nodes, "up are " + up + " of " + nodes);
    notified.forEach(this::checkSameOrder);
  }

  private void checkSameOrder(
      MembershipSimulationNode node, List<ClusterView.MemberEvent> received) {
    int start = memberEvents.indexOf(received.getFirst());
    check(
        start >= 0
            && start + received.size() <= memberEvents.size()
            && memberEvents.subList(start, start + received.size()).equals(received),
        "%s heard %s of %s".formatted(node, received, memberEvents));
  }
}

package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.ClusterView.MemberEvent;
import io.mirrorctl.dlm.member.ClusterView.UnreachableReport;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * The rules for changing the cluster view. Each rule is a pure function from one view to the next,
 * and a member commits the result by compare-and-set. If a rule no longer applies, it returns the
 * view unchanged.
 */
final class ClusterViewTransitionRules {
  private static final int MAX_CAUSE_LENGTH = 200;

  private ClusterViewTransitionRules() {}

  /**
   * Starts a regroup, or restarts the current one with a higher epoch.
   *
   * @param dead the nodes whose lease has certainly expired and that are certainly fenced
   * @param joiner the node to admit, if any
   */
  static ClusterView beginRegroup(
      ClusterView current,
      Set<Incarnation> dead,
      Optional<MembershipViewEntry> joiner,
      String cause) {
    return beginRegroup(current, dead, Set.of(), joiner, List.of(), cause);
  }

  /**
   * Restarts the current regroup.
   *
   * @param quiet the members that became unreachable after pausing their I/O. These members enter
   *     the state {@link MembershipViewEntry.State#QUIET}
   */
  static ClusterView restart(
      ClusterView current, Set<Incarnation> dead, Set<Incarnation> quiet, String cause) {
    return beginRegroup(current, dead, quiet, Optional.empty(), List.of(), cause);
  }

  /**
   * Postpones the regroup (the agreement on a new cluster view). The nodes resume the I/O that they
   * paused in the HOLD stage. The nodes keep using the previous view until the regroup is
   * restarted. A regroup cannot be postponed once it has advanced past the HOLD stage; see {@link
   * ClusterView#furthestStage}.
   */
  static ClusterView postpone(ClusterView current, Set<Incarnation> quiet, String cause) {
    return restart(current, Set.of(), quiet, cause).withStage(Stage.PUT_OFF);
  }

  private static ClusterView beginRegroup(
      ClusterView current,
      Set<Incarnation> dead,
      Set<Incarnation> quiet,
      Optional<MembershipViewEntry> joiner,
      List<UnreachableReport> reports,
      String cause) {
    long epoch = current.epoch() + 1;
    List<MembershipViewEntry> members = new ArrayList<>();
    List<MemberEvent> events = new ArrayList<>(current.isStable() ? List.of() : current.events());
    for (MembershipViewEntry member : current.members()) {
      switch (member.state()) {
        case LEFT -> events.add(new MemberEvent(epoch, MemberEvent.Kind.LEFT, member.id()));
        case HALTED -> events.add(new MemberEvent(epoch, MemberEvent.Kind.DIED, member.id()));
        case STOPPING -> {
          if (dead.contains(member.id())) {
            events.add(new MemberEvent(epoch, MemberEvent.Kind.LEFT, member.id()));
          } else {
            members.add(member.resetForRegroup());
          }
        }
        case JOINING, UP, QUIET -> {
          if (dead.contains(member.id())) {
            events.add(new MemberEvent(epoch, MemberEvent.Kind.DIED, member.id()));
          } else if (quiet.contains(member.id())) {
            members.add(member.withState(MembershipViewEntry.State.QUIET).resetForRegroup());
          } else {
            members.add(member.resetForRegroup());
          }
        }
      }
    }
    joiner.ifPresent(m -> {
      members.add(m);
      events.add(new MemberEvent(epoch, MemberEvent.Kind.UP, m.id()));
    });
    ClusterView next =
        new ClusterView(
            epoch,
            Stage.HOLD,
            furthestStage(current),
            current.nextIncarnation() + (joiner.isPresent() ? 1 : 0),
            List.of(),
            events,
            false,
            Optional.empty(),
            current.owner().filter(owner -> !quiet.contains(owner)),
            mergeReports(current, reports, members),
            sanitizeCause(cause));
    return advance(withArbitration(next.with(members), current));
  }

  /**
   * Returns the node that the arbiter chose last time, if that decision still applies. The decision
   * applies only if the winner is still participating, and all newly missing nodes (at least one)
   * lost that arbitration. A node is missing if it is dead or in the state {@link
   * MembershipViewEntry.State#QUIET}.
   */
  private static Optional<Incarnation> carriedOverWinner(ClusterView current, ClusterView next) {
    Set<Incarnation> missing = new HashSet<>(next.dead());
    missing.addAll(next.ids(m -> m.state() == MembershipViewEntry.State.QUIET));
    if (!current.isStable()) {
      missing.removeAll(current.dead());
    }
    missing.removeIf(id -> current.member(id).isEmpty());
    return current
        .arbitrationWinner()
        .filter(
            winner -> next.member(winner).filter(MembershipViewEntry::isParticipating).isPresent())
        .filter(_ ->
            !missing.isEmpty() && missing.stream().allMatch(id -> hasLostArbitration(current, id)));
  }

  private static Stage furthestStage(ClusterView current) {
    return switch (current.stage()) {
      case PUT_OFF, RESUME, TELL, STABLE -> Stage.HOLD;
      case HOLD -> current.furthestStage();
      case NEW_VIEW, CLEAN_UP_1, CLEAN_UP_2, SETTLE ->
          current.furthestStage().isAtLeast(current.stage())
              ? current.furthestStage()
              : current.stage();
    };
  }

  private static List<UnreachableReport> mergeReports(
      ClusterView current, List<UnreachableReport> added, List<MembershipViewEntry> members) {
    Set<UnreachableReport> all =
        new LinkedHashSet<>(current.isStable() ? List.of() : current.unreachableReports());
    all.addAll(added);
    List<Incarnation> remaining = members.stream().map(MembershipViewEntry::id).toList();
    return all.stream()
        .filter(a -> remaining.contains(a.reporter()) && remaining.contains(a.target()))
        .toList();
  }

  /** Replaces control characters and truncates the text, so that it can be stored in a record. */
  static String sanitizeCause(String text) {
    String line = text.strip().replaceAll("\\p{Cntrl}", " ");
    return line.length() <= MAX_CAUSE_LENGTH ? line : line.substring(0, MAX_CAUSE_LENGTH);
  }

  /**
   * Returns a copy of the view that records whether the arbiters must be consulted.
   *
   * @param before the previous view. If all nodes that are now missing lost the arbitration in that
   *     view, the previous winner is kept
   */
  private static ClusterView withArbitration(ClusterView view, ClusterView before) {
    Set<Incarnation> up = new HashSet<>(view.ids(m -> m.state() == MembershipViewEntry.State.UP));
    Set<Incarnation> missing = new HashSet<>(view.dead());
    missing.addAll(view.ids(m -> m.state() == MembershipViewEntry.State.QUIET));
    // A node that joined during this regroup was not part of the previous view.
    view.events().stream()
        .filter(item -> item.kind() == MemberEvent.Kind.UP)
        .forEach(item -> missing.remove(item.id()));
    for (UnreachableReport report : view.unreachableReports()) {
      if (up.remove(report.target())) {
        missing.add(report.target());
      }
    }
    boolean needsArbitration = !missing.isEmpty() && up.size() <= missing.size();
    return view.withArbitration(
        needsArbitration, needsArbitration ? carriedOverWinner(before, view) : view.winner());
  }

  /**
   * Records that a member has completed a regroup stage. If all participating members have now
   * completed the stage, the next stage begins.
   */
  static ClusterView completeStage(
      ClusterView current,
      Incarnation node,
      long epoch,
      Stage stage,
      MembershipViewEntry.Vote vote) {
    Optional<MembershipViewEntry> member = current.member(node);
    if (current.epoch() != epoch
        || current.stage() != stage
        || member.isEmpty()
        || !member.get().isParticipating()
        || member.get().hasCompleted(stage)) {
      return current;
    }
    ClusterView next = current.with(member.get().withStageCompleted(stage, vote));
    if (vote == MembershipViewEntry.Vote.WON && next.winner().isEmpty()) {
      next = next.withWinner(Optional.of(node));
    }
    return advance(next);
  }

  /**
   * Records a member's announcement that it has departed permanently and that all its I/O has
   * completed.
   *
   * @param newState the member's new state, either LEFT or HALTED
   */
  static ClusterView markDeparted(
      ClusterView current, Incarnation node, MembershipViewEntry.State newState) {
    Optional<MembershipViewEntry> member = current.member(node);
    if (member.isEmpty() || member.get().hasDeparted()) {
      return current;
    }
    ClusterView next = releaseQuorumOwnership(current.with(member.get().withState(newState)), node);
    if (next.active().isEmpty()) {
      return beginRegroup(next, Set.of(), Optional.empty(), node + " was the last member");
    }
    return continueAfterDeparture(
        next, node + (newState == MembershipViewEntry.State.LEFT ? " left" : " halted"));
  }

  /** Records that a member no longer takes part in regroups and that all its I/O has completed. */
  static ClusterView markStopping(ClusterView current, Incarnation node) {
    Optional<MembershipViewEntry> member = current.member(node);
    if (member.isEmpty() || !member.get().isParticipating()) {
      return current;
    }
    return continueAfterDeparture(
        releaseQuorumOwnership(
            current.with(member.get().withState(MembershipViewEntry.State.STOPPING)), node),
        node + " is stopping");
  }

  /**
   * Continues the regroup after a member has stopped taking part. The regroup restarts if some
   * members may already have begun the SETTLE stage without knowing of the departure. Without a
   * restart, the members would disagree about who takes part in the SETTLE stage.
   */
  private static ClusterView continueAfterDeparture(ClusterView next, String cause) {
    return switch (next.stage()) {
      case NEW_VIEW, CLEAN_UP_1, CLEAN_UP_2, SETTLE ->
          beginRegroup(next, Set.of(), Optional.empty(), cause);
      case PUT_OFF, HOLD, RESUME, TELL, STABLE -> advance(next);
    };
  }

  private static ClusterView releaseQuorumOwnership(ClusterView view, Incarnation node) {
    return view.owner().equals(Optional.of(node)) ? view.withQuorumOwner(Optional.empty()) : view;
  }

  /**
   * Records a member's report that it cannot reach another member. It is possible for two nodes to
   * report each other in the same regroup. If the arbiters have already been consulted, the second
   * report does not cause another round of arbitration.
   */
  static ClusterView reportUnreachable(
      ClusterView current, Incarnation reporter, Incarnation target) {
    UnreachableReport report = new UnreachableReport(reporter, target);
    if (current.member(reporter).isEmpty() || current.member(target).isEmpty()) {
      return current;
    }
    if (!current.isStable() && current.unreachableReports().contains(report)) {
      return current;
    }
    if (!current.isStable()
        && current.arbitrate()
        && current.unreachableReports().contains(new UnreachableReport(target, reporter))) {
      return current.withUnreachableReports(
          mergeReports(current, List.of(report), current.members()));
    }
    return beginRegroup(
        current,
        Set.of(),
        Set.of(),
        Optional.empty(),
        List.of(report),
        reporter + " cannot reach " + target);
  }

  /**
   * Records a confirmation, for example from a fence agent or an operator, that the member can no
   * longer write.
   */
  static ClusterView confirmFence(ClusterView current, Incarnation node) {
    return current.member(node).map(m -> current.with(m.withFenceConfirmed())).orElse(current);
  }

  /** Returns whether every candidate node has lost the arbitration in this regroup. */
  static boolean allLostArbitration(ClusterView view) {
    return view.stage() == Stage.HOLD
        && view.arbitrate()
        && view.winner().isEmpty()
        && view.members().stream().anyMatch(MembershipViewEntry::isParticipating)
        && view.members().stream()
            .filter(MembershipViewEntry::isParticipating)
            .allMatch(m -> m.vote() == MembershipViewEntry.Vote.LOST);
  }

  /**
   * Returns whether the given member lost the arbitration in the current regroup (the agreement on
   * a new view). A member counts as a loser only if another member has won, and one of the two has
   * reported the other as unreachable.
   */
  static boolean hasLostArbitration(ClusterView view, Incarnation node) {
    return view.arbitrate()
        && view.stage() != Stage.HOLD
        && view.member(node).filter(m -> m.vote() == MembershipViewEntry.Vote.LOST).isPresent()
        && view.winner()
            .filter(winner ->
                view.unreachableReports().contains(new UnreachableReport(winner, node))
                    || view.unreachableReports().contains(new UnreachableReport(node, winner)))
            .isPresent();
  }

  private static ClusterView advance(ClusterView current) {
    ClusterView view = current;
    while (!view.isStable()
        && view.stage() != Stage.PUT_OFF
        && allCompletedStage(view)
        && !allLostArbitration(view)) {
      view =
          switch (view.stage()) {
            case HOLD -> chooseWinner(view).withStage(Stage.NEW_VIEW);
            case TELL -> finishRegroup(view);
            default -> view.withStage(view.stage().next());
          };
    }
    return view;
  }

  /**
   * Returns whether an unreachable cluster member is known to have stopped its I/O. Call this
   * method only for a node that can no longer renew its lease. The result is true if the member has
   * confirmed that its I/O is paused, and has not been told to resume since. The SETTLE stage is an
   * exception, because nodes write to the disks during that stage. In SETTLE, the result is true
   * only if the member has finished the stage.
   */
  static boolean isQuiet(ClusterView view, MembershipViewEntry member) {
    return switch (view.stage()) {
      case HOLD -> member.hasCompleted(Stage.HOLD) || reachedNewView(view);
      case NEW_VIEW, CLEAN_UP_1, CLEAN_UP_2 -> true;
      case SETTLE -> member.hasCompleted(Stage.SETTLE);
      case PUT_OFF, RESUME, TELL, STABLE -> false;
    };
  }

  /**
   * Returns whether the current membership change (regroup) has reached the NEW_VIEW stage but not
   * SETTLE. During that interval, no member of the cluster performs I/O: each member has either
   * paused its I/O or not yet started any.
   */
  private static boolean reachedNewView(ClusterView view) {
    return view.furthestStage().isAtLeast(Stage.NEW_VIEW)
        && !view.furthestStage().isAtLeast(Stage.SETTLE);
  }

  private static boolean allCompletedStage(ClusterView view) {
    return view.members().stream()
        .filter(MembershipViewEntry::isParticipating)
        .allMatch(m -> m.hasCompleted(view.stage()));
  }

  private static ClusterView chooseWinner(ClusterView view) {
    Optional<Incarnation> owner = view.owner().filter(o -> view.member(o).isPresent());
    Optional<Incarnation> winner = view.winner();
    if (winner.isEmpty() || view.member(winner.get()).isEmpty()) {
      winner = owner;
    }
    if (winner.isEmpty()) {
      winner = view.ids(m -> m.state() == MembershipViewEntry.State.UP).stream().findFirst();
    }
    if (winner.isEmpty()) {
      winner = view.ids(MembershipViewEntry::isParticipating).stream().findFirst();
    }
    return view.withQuorumOwner(owner).withWinner(winner);
  }

  private static ClusterView finishRegroup(ClusterView view) {
    return view.mapMembers(m ->
            m.state() == MembershipViewEntry.State.JOINING
                ? m.withState(MembershipViewEntry.State.UP)
                : m)
        .withStage(Stage.STABLE);
  }
}

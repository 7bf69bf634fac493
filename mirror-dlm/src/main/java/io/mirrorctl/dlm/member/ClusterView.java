package io.mirrorctl.dlm.member;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;

/**
 * The cluster state on which all members agree, stored as a single entry in the store. A regroup is
 * the procedure in which the members agree on a new view. {@link ClusterViewTransitionRules}
 * defines how the view may change.
 *
 * @param epoch the epoch of the current regroup, or of the last regroup if {@code stage} is STABLE
 * @param furthestStage the furthest regroup stage that has been reached since I/O was paused. Once
 *     NEW_VIEW has been reached, I/O can no longer resume under the previous view
 * @param nextIncarnation the incarnation number for the next node that joins
 * @param members the members, sorted by node number. During a regroup, these are the members of the
 *     upcoming view
 * @param events the nodes that joined or went down since the last completed regroup, in order
 * @param arbitrate whether this regroup consults the arbiters
 * @param winner the winner of the arbitration, or empty until it has been decided
 * @param owner the quorum owner
 * @param unreachableReports the reports of unreachable nodes in this regroup
 * @param cause the human-readable cause of the regroup
 */
record ClusterView(
    long epoch,
    Stage stage,
    Stage furthestStage,
    long nextIncarnation,
    List<MembershipViewEntry> members,
    List<MemberEvent> events,
    boolean arbitrate,
    Optional<Incarnation> winner,
    Optional<Incarnation> owner,
    List<UnreachableReport> unreachableReports,
    String cause) {

  /** A membership change: a node joined, left or died in the regroup with the given epoch. */
  record MemberEvent(long epoch, Kind kind, Incarnation id) {
    enum Kind {
      UP,
      LEFT,
      DIED
    }
  }

  /** A report that one member cannot reach another. */
  record UnreachableReport(Incarnation reporter, Incarnation target) {}

  /** The view of a cluster that no node has joined yet. */
  static final ClusterView EMPTY =
      new ClusterView(
          0,
          Stage.STABLE,
          Stage.HOLD,
          1,
          List.of(),
          List.of(),
          false,
          Optional.empty(),
          Optional.empty(),
          List.of(),
          "nobody has joined yet");

  ClusterView {
    members = List.copyOf(members);
    events = List.copyOf(events);
    unreachableReports = List.copyOf(unreachableReports);
  }

  boolean isStable() {
    return stage == Stage.STABLE;
  }

  Optional<MembershipViewEntry> member(Incarnation id) {
    return members.stream().filter(m -> m.id().equals(id)).findFirst();
  }

  /** Returns the member with the given node number, if there is one. */
  Optional<MembershipViewEntry> node(int number) {
    return members.stream().filter(m -> m.id().node() == number).findFirst();
  }

  /** Returns all members except those that have announced their departure or halt. */
  List<Incarnation> active() {
    return ids(m -> !m.hasDeparted());
  }

  List<Incarnation> ids(Predicate<MembershipViewEntry> filter) {
    return members.stream().filter(filter).map(MembershipViewEntry::id).toList();
  }

  /**
   * Returns the nodes that have gone down since the last completed regroup, excluding those that
   * left cleanly.
   */
  Set<Incarnation> dead() {
    return events.stream()
        .filter(item -> item.kind() == MemberEvent.Kind.DIED)
        .map(MemberEvent::id)
        .collect(Collectors.toUnmodifiableSet());
  }

  /** Returns the node that won the arbitration of this regroup, if there was an arbitration. */
  Optional<Incarnation> arbitrationWinner() {
    return arbitrate ? winner : Optional.empty();
  }

  /**
   * Returns whether this view reuses the arbitration winner from the previous membership change. If
   * so, the arbiter is not consulted again.
   */
  boolean hasCarriedOverWinner() {
    return arbitrationWinner()
        .flatMap(this::member)
        .filter(member -> member.vote() != MembershipViewEntry.Vote.WON)
        .isPresent();
  }

  ClusterView with(MembershipViewEntry changed) {
    return mapMembers(m -> m.id().equals(changed.id()) ? changed : m);
  }

  ClusterView mapMembers(UnaryOperator<MembershipViewEntry> change) {
    return with(members.stream().map(change).toList());
  }

  ClusterView with(List<MembershipViewEntry> others) {
    List<MembershipViewEntry> sorted = new ArrayList<>(others);
    sorted.sort(Comparator.comparing(MembershipViewEntry::id));
    return copyWith(draft -> draft.members = sorted);
  }

  ClusterView withStage(Stage other) {
    return copyWith(draft -> draft.stage = other);
  }

  ClusterView withWinner(Optional<Incarnation> node) {
    return copyWith(draft -> draft.winner = node);
  }

  /**
   * Returns a copy of this view that records whether arbitration is required and which node, if
   * any, has won.
   */
  ClusterView withArbitration(boolean required, Optional<Incarnation> node) {
    return copyWith(draft -> draft.arbitrate = required).withWinner(node);
  }

  ClusterView withQuorumOwner(Optional<Incarnation> node) {
    return copyWith(draft -> draft.owner = node);
  }

  ClusterView withUnreachableReports(List<UnreachableReport> reports) {
    return copyWith(draft -> draft.unreachableReports = reports);
  }

  private ClusterView copyWith(Consumer<Draft> change) {
    var draft = new Draft();
    change.accept(draft);
    return new ClusterView(
        epoch,
        draft.stage,
        furthestStage,
        nextIncarnation,
        draft.members,
        events,
        draft.arbitrate,
        draft.winner,
        draft.owner,
        draft.unreachableReports,
        cause);
  }

  /** A mutable copy of this view's fields, which is used to build a modified view. */
  private final class Draft {
    Stage stage = stage();
    List<MembershipViewEntry> members = members();
    boolean arbitrate = arbitrate();
    Optional<Incarnation> winner = winner();
    Optional<Incarnation> owner = owner();
    List<UnreachableReport> unreachableReports = unreachableReports();
  }
}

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
 * @param reached the furthest regroup stage that has been reached since I/O was paused. Once
 *     NEW_VIEW has been reached, I/O can no longer resume under the previous view
 * @param nextIncarnation the incarnation number for the next node that joins
 * @param members the members, sorted by node number. During a regroup, these are the members of the
 *     upcoming view
 * @param news the nodes that joined or went down since the last completed regroup, in order
 * @param arbitrate whether this regroup consults the arbiters
 * @param winner the winner of the arbitration, or empty until it has been decided
 * @param owner the quorum owner
 * @param accusations the reports of unreachable nodes in this regroup
 * @param cause the human-readable cause of the regroup
 */
record ClusterView(
    long epoch,
    Stage stage,
    Stage reached,
    long nextIncarnation,
    List<MembershipViewEntry> members,
    List<MemberEvent> news,
    boolean arbitrate,
    Optional<Incarnation> winner,
    Optional<Incarnation> owner,
    List<Accusation> accusations,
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
  record Accusation(Incarnation by, Incarnation of) {}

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
    news = List.copyOf(news);
    accusations = List.copyOf(accusations);
  }

  boolean stable() {
    return stage == Stage.STABLE;
  }

  Optional<MembershipViewEntry> member(Incarnation id) {
    return members.stream().filter(m -> m.id().equals(id)).findFirst();
  }

  /** Returns the member with the given node number, if there is one. */
  Optional<MembershipViewEntry> node(int number) {
    return members.stream().filter(m -> m.id().node() == number).findFirst();
  }

  /** Returns the members that have not announced that they have left or halted. */
  List<Incarnation> active() {
    return ids(m -> !m.isOut());
  }

  List<Incarnation> ids(Predicate<MembershipViewEntry> which) {
    return members.stream().filter(which).map(MembershipViewEntry::id).toList();
  }

  /** Returns the nodes that went down without leaving cleanly since the last completed regroup. */
  Set<Incarnation> dead() {
    return news.stream()
        .filter(item -> item.kind() == MemberEvent.Kind.DIED)
        .map(MemberEvent::id)
        .collect(Collectors.toUnmodifiableSet());
  }

  /** Returns the node that won the arbitration of this regroup, if there was an arbitration. */
  Optional<Incarnation> arbitrationWinner() {
    return arbitrate ? winner : Optional.empty();
  }

  /**
   * Returns whether the arbitration was already won in the previous regroup (the agreement on a new
   * view). The arbiter is not consulted again while that winner is carried over.
   */
  boolean isWonBefore() {
    return arbitrationWinner()
        .flatMap(this::member)
        .filter(member -> member.vote() != MembershipViewEntry.Vote.WON)
        .isPresent();
  }

  ClusterView with(MembershipViewEntry changed) {
    return each(m -> m.id().equals(changed.id()) ? changed : m);
  }

  ClusterView each(UnaryOperator<MembershipViewEntry> change) {
    return with(members.stream().map(change).toList());
  }

  ClusterView with(List<MembershipViewEntry> others) {
    List<MembershipViewEntry> sorted = new ArrayList<>(others);
    sorted.sort(Comparator.comparing(MembershipViewEntry::id));
    return changed(draft -> draft.members = sorted);
  }

  ClusterView at(Stage other) {
    return changed(draft -> draft.stage = other);
  }

  ClusterView wonBy(Optional<Incarnation> who) {
    return changed(draft -> draft.winner = who);
  }

  /**
   * Returns a copy of this view with a new arbitration state. The state consists of whether the
   * arbiter commands are consulted, and the winning node, if there is one.
   */
  ClusterView arbitrated(boolean asked, Optional<Incarnation> who) {
    return changed(draft -> draft.arbitrate = asked).wonBy(who);
  }

  ClusterView ownedBy(Optional<Incarnation> who) {
    return changed(draft -> draft.owner = who);
  }

  ClusterView accusedOf(List<Accusation> reports) {
    return changed(draft -> draft.accusations = reports);
  }

  private ClusterView changed(Consumer<Draft> change) {
    var draft = new Draft();
    change.accept(draft);
    return new ClusterView(
        epoch,
        draft.stage,
        reached,
        nextIncarnation,
        draft.members,
        news,
        draft.arbitrate,
        draft.winner,
        draft.owner,
        draft.accusations,
        cause);
  }

  /**
   * The mutable fields from which a modified copy is built, initialized with the values of this
   * view.
   */
  private final class Draft {
    Stage stage = stage();
    List<MembershipViewEntry> members = members();
    boolean arbitrate = arbitrate();
    Optional<Incarnation> winner = winner();
    Optional<Incarnation> owner = owner();
    List<Accusation> accusations = accusations();
  }
}

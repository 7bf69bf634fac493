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
 * Everything the members agree on: one entry of the store. How it may change is the affair of
 * {@link Regroup}.
 *
 * @param epoch of the regroup under way or, when {@code stage} is STABLE, of the last one
 * @param reached the furthest stage since I/O ran last: from NEW_VIEW on it cannot run by the view
 *     before any more
 * @param nextIncarnation number of the next node to join
 * @param members by node number; while a regroup is under way those of the view to come
 * @param news the nodes that joined or went since the last finished regroup, in order
 * @param arbitrate whether this regroup asks the arbiters
 * @param winner of the arbitration; empty until it is decided
 * @param owner of the quorum
 * @param accusations reports of unreachable nodes in this regroup
 * @param cause of the regroup, for people
 */
record View(
    long epoch,
    Stage stage,
    Stage reached,
    long nextIncarnation,
    List<ViewMember> members,
    List<News> news,
    boolean arbitrate,
    Optional<Incarnation> winner,
    Optional<Incarnation> owner,
    List<Accusation> accusations,
    String cause) {

  /** That a node came or went with a regroup. */
  record News(long epoch, Kind kind, Incarnation id) {
    enum Kind {
      UP,
      LEFT,
      DIED
    }
  }

  /** That one member cannot reach another. */
  record Accusation(Incarnation by, Incarnation of) {}

  /** Of a cluster that nobody has joined yet. */
  static final View EMPTY =
      new View(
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

  View {
    members = List.copyOf(members);
    news = List.copyOf(news);
    accusations = List.copyOf(accusations);
  }

  boolean stable() {
    return stage == Stage.STABLE;
  }

  Optional<ViewMember> member(Incarnation id) {
    return members.stream().filter(m -> m.id().equals(id)).findFirst();
  }

  /** The member with that number, if there is one. */
  Optional<ViewMember> node(int number) {
    return members.stream().filter(m -> m.id().node() == number).findFirst();
  }

  /** Members that have not said that they are gone. */
  List<Incarnation> active() {
    return ids(m -> !m.isOut());
  }

  List<Incarnation> ids(Predicate<ViewMember> which) {
    return members.stream().filter(which).map(ViewMember::id).toList();
  }

  /** Those that went without leaving, since the last regroup that was finished. */
  Set<Incarnation> dead() {
    return news.stream()
        .filter(item -> item.kind() == News.Kind.DIED)
        .map(News::id)
        .collect(Collectors.toUnmodifiableSet());
  }

  /** The node that won the arbitration of this regroup, if it had one. */
  Optional<Incarnation> arbitrationWinner() {
    return arbitrate ? winner : Optional.empty();
  }

  /** Whether the winner has won in the regroup before, so that no arbiter is asked. */
  boolean isWonBefore() {
    return arbitrationWinner()
        .flatMap(this::member)
        .filter(member -> member.vote() != ViewMember.Vote.WON)
        .isPresent();
  }

  View with(ViewMember changed) {
    return each(m -> m.id().equals(changed.id()) ? changed : m);
  }

  View each(UnaryOperator<ViewMember> change) {
    return with(members.stream().map(change).toList());
  }

  View with(List<ViewMember> others) {
    List<ViewMember> sorted = new ArrayList<>(others);
    sorted.sort(Comparator.comparing(ViewMember::id));
    return changed(draft -> draft.members = sorted);
  }

  View at(Stage other) {
    return changed(draft -> draft.stage = other);
  }

  View wonBy(Optional<Incarnation> who) {
    return changed(draft -> draft.winner = who);
  }

  /** With the arbiters asked or not, and the winner so far. */
  View arbitrated(boolean asked, Optional<Incarnation> who) {
    return changed(draft -> draft.arbitrate = asked).wonBy(who);
  }

  View ownedBy(Optional<Incarnation> who) {
    return changed(draft -> draft.owner = who);
  }

  View accusedOf(List<Accusation> reports) {
    return changed(draft -> draft.accusations = reports);
  }

  private View changed(Consumer<Draft> change) {
    var draft = new Draft();
    change.accept(draft);
    return new View(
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

  /** What a copy can have otherwise; it begins with the values of this one. */
  private final class Draft {
    Stage stage = stage();
    List<ViewMember> members = members();
    boolean arbitrate = arbitrate();
    Optional<Incarnation> winner = winner();
    Optional<Incarnation> owner = owner();
    List<Accusation> accusations = accusations();
  }
}

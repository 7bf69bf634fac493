package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.ClusterView.Accusation;
import io.mirrorctl.dlm.member.ClusterView.MemberEvent;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * The rules by which the view changes. Each rule is a pure function from one view to the next, and
 * a member commits the result by compare-and-set. A rule that no longer applies to the view returns
 * the view unchanged.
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
  static ClusterView begin(
      ClusterView now, Set<Incarnation> dead, Optional<MembershipViewEntry> joiner, String cause) {
    return begin(now, dead, Set.of(), joiner, List.of(), cause);
  }

  /**
   * Restarts the current regroup.
   *
   * @param quiet the members that became unreachable after pausing their I/O, which get the state
   *     {@link MembershipViewEntry.State#QUIET}
   */
  static ClusterView restart(
      ClusterView now, Set<Incarnation> dead, Set<Incarnation> quiet, String cause) {
    return begin(now, dead, quiet, Optional.empty(), List.of(), cause);
  }

  /**
   * Postpones the regroup (the agreement on a new cluster view). The pause of I/O in the HOLD stage
   * ends, but no new view is installed. I/O continues under the previous view until the regroup is
   * restarted. A regroup cannot be postponed once it has advanced past the HOLD stage; see {@link
   * ClusterView#reached}.
   */
  static ClusterView postpone(ClusterView now, Set<Incarnation> quiet, String cause) {
    return restart(now, Set.of(), quiet, cause).at(Stage.PUT_OFF);
  }

  private static ClusterView begin(
      ClusterView now,
      Set<Incarnation> dead,
      Set<Incarnation> quiet,
      Optional<MembershipViewEntry> joiner,
      List<Accusation> accusations,
      String cause) {
    long epoch = now.epoch() + 1;
    List<MembershipViewEntry> members = new ArrayList<>();
    List<MemberEvent> news = new ArrayList<>(now.stable() ? List.of() : now.news());
    for (MembershipViewEntry member : now.members()) {
      switch (member.state()) {
        case LEFT -> news.add(new MemberEvent(epoch, MemberEvent.Kind.LEFT, member.id()));
        case HALTED -> news.add(new MemberEvent(epoch, MemberEvent.Kind.DIED, member.id()));
        case STOPPING -> {
          if (dead.contains(member.id())) {
            news.add(new MemberEvent(epoch, MemberEvent.Kind.LEFT, member.id()));
          } else {
            members.add(member.resetForRegroup());
          }
        }
        case JOINING, UP, QUIET -> {
          if (dead.contains(member.id())) {
            news.add(new MemberEvent(epoch, MemberEvent.Kind.DIED, member.id()));
          } else if (quiet.contains(member.id())) {
            members.add(member.at(MembershipViewEntry.State.QUIET).resetForRegroup());
          } else {
            members.add(member.resetForRegroup());
          }
        }
      }
    }
    joiner.ifPresent(m -> {
      members.add(m);
      news.add(new MemberEvent(epoch, MemberEvent.Kind.UP, m.id()));
    });
    ClusterView next =
        new ClusterView(
            epoch,
            Stage.HOLD,
            reached(now),
            now.nextIncarnation() + (joiner.isPresent() ? 1 : 0),
            List.of(),
            news,
            false,
            Optional.empty(),
            now.owner().filter(owner -> !quiet.contains(owner)),
            kept(now, accusations, members),
            shortened(cause));
    return advance(arbitrated(next.with(members), now));
  }

  /**
   * Returns the node that the arbiter chose last time, if that decision still applies. The decision
   * can be reused only if the arbiter has already ruled against every node that has just gone
   * missing.
   */
  private static Optional<Incarnation> wonBefore(ClusterView now, ClusterView next) {
    Set<Incarnation> missing = new HashSet<>(next.dead());
    missing.addAll(next.ids(m -> m.state() == MembershipViewEntry.State.QUIET));
    if (!now.stable()) {
      missing.removeAll(now.dead());
    }
    missing.removeIf(id -> now.member(id).isEmpty());
    return now.arbitrationWinner()
        .filter(winner -> next.member(winner).filter(MembershipViewEntry::takesPart).isPresent())
        .filter(_ -> !missing.isEmpty() && missing.stream().allMatch(id -> lostBy(now, id)));
  }

  private static Stage reached(ClusterView now) {
    return switch (now.stage()) {
      case PUT_OFF, RESUME, TELL, STABLE -> Stage.HOLD;
      case HOLD -> now.reached();
      case NEW_VIEW, CLEAN_UP_1, CLEAN_UP_2, SETTLE ->
          now.reached().covers(now.stage()) ? now.reached() : now.stage();
    };
  }

  private static List<Accusation> kept(
      ClusterView now, List<Accusation> added, List<MembershipViewEntry> members) {
    Set<Accusation> all = new LinkedHashSet<>(now.stable() ? List.of() : now.accusations());
    all.addAll(added);
    List<Incarnation> left = members.stream().map(MembershipViewEntry::id).toList();
    return all.stream().filter(a -> left.contains(a.by()) && left.contains(a.of())).toList();
  }

  /** Replaces control characters and truncates the text, so that it can be stored in a record. */
  static String shortened(String text) {
    String line = text.strip().replaceAll("\\p{Cntrl}", " ");
    return line.length() <= MAX_CAUSE_LENGTH ? line : line.substring(0, MAX_CAUSE_LENGTH);
  }

  /**
   * Returns a copy of the view that records whether the arbiters must be consulted.
   *
   * @param before the previous view. If all nodes that are now missing lost the arbitration in that
   *     view, its winner remains the winner
   */
  private static ClusterView arbitrated(ClusterView view, ClusterView before) {
    Set<Incarnation> up = new HashSet<>(view.ids(m -> m.state() == MembershipViewEntry.State.UP));
    Set<Incarnation> away = new HashSet<>(view.dead());
    away.addAll(view.ids(m -> m.state() == MembershipViewEntry.State.QUIET));
    // A node that joined during this regroup was not part of the previous view.
    view.news().stream()
        .filter(item -> item.kind() == MemberEvent.Kind.UP)
        .forEach(item -> away.remove(item.id()));
    for (Accusation accusation : view.accusations()) {
      if (up.remove(accusation.of())) {
        away.add(accusation.of());
      }
    }
    boolean ask = !away.isEmpty() && up.size() <= away.size();
    return view.arbitrated(ask, ask ? wonBefore(before, view) : view.winner());
  }

  /**
   * Records that a member has completed a regroup stage. If all participating members have now
   * completed the stage, the next stage begins.
   */
  static ClusterView passed(
      ClusterView now, Incarnation who, long epoch, Stage stage, MembershipViewEntry.Vote vote) {
    Optional<MembershipViewEntry> member = now.member(who);
    if (now.epoch() != epoch
        || now.stage() != stage
        || member.isEmpty()
        || !member.get().takesPart()
        || member.get().hasPassed(stage)) {
      return now;
    }
    ClusterView next = now.with(member.get().past(stage, vote));
    if (vote == MembershipViewEntry.Vote.WON && next.winner().isEmpty()) {
      next = next.wonBy(Optional.of(who));
    }
    return advance(next);
  }

  /**
   * Records a member's announcement that it has departed permanently and that all its I/O has
   * completed.
   *
   * @param as the member's new state, either LEFT or HALTED
   */
  static ClusterView out(ClusterView now, Incarnation who, MembershipViewEntry.State as) {
    Optional<MembershipViewEntry> member = now.member(who);
    if (member.isEmpty() || member.get().isOut()) {
      return now;
    }
    ClusterView next = vacated(now.with(member.get().at(as)), who);
    if (next.active().isEmpty()) {
      return begin(next, Set.of(), Optional.empty(), who + " was the last member");
    }
    return without(next, who + (as == MembershipViewEntry.State.LEFT ? " left" : " halted"));
  }

  /** Records that a member no longer takes part in regroups and that all its I/O has completed. */
  static ClusterView stopping(ClusterView now, Incarnation who) {
    Optional<MembershipViewEntry> member = now.member(who);
    if (member.isEmpty() || !member.get().takesPart()) {
      return now;
    }
    return without(
        vacated(now.with(member.get().at(MembershipViewEntry.State.STOPPING)), who),
        who + " is stopping");
  }

  /**
   * Continues the regroup after a member has stopped taking part. The regroup restarts if some
   * members may already have begun the SETTLE stage without knowing of the departure. Without a
   * restart, the members would disagree about who takes part in the SETTLE stage.
   */
  private static ClusterView without(ClusterView next, String cause) {
    return switch (next.stage()) {
      case NEW_VIEW, CLEAN_UP_1, CLEAN_UP_2, SETTLE ->
          begin(next, Set.of(), Optional.empty(), cause);
      case PUT_OFF, HOLD, RESUME, TELL, STABLE -> advance(next);
    };
  }

  private static ClusterView vacated(ClusterView view, Incarnation who) {
    return view.owner().equals(Optional.of(who)) ? view.ownedBy(Optional.empty()) : view;
  }

  /**
   * Records a member's report that it cannot reach another member. If the other member has already
   * made the opposite report in this regroup and the arbiters have been consulted, they are not
   * consulted again.
   */
  static ClusterView accused(ClusterView now, Incarnation by, Incarnation of) {
    Accusation accusation = new Accusation(by, of);
    if (now.member(by).isEmpty() || now.member(of).isEmpty()) {
      return now;
    }
    if (!now.stable() && now.accusations().contains(accusation)) {
      return now;
    }
    if (!now.stable() && now.arbitrate() && now.accusations().contains(new Accusation(of, by))) {
      return now.accusedOf(kept(now, List.of(accusation), now.members()));
    }
    return begin(
        now, Set.of(), Set.of(), Optional.empty(), List.of(accusation), by + " cannot reach " + of);
  }

  /** Records a confirmation, for example from a fence agent or an operator, that the member can no longer write. */
  static ClusterView fenceConfirmed(ClusterView now, Incarnation who) {
    return now.member(who).map(m -> now.with(m.withFenceConfirmed())).orElse(now);
  }

  /** Returns whether every candidate node has lost the arbitration in this regroup. */
  static boolean lostByAll(ClusterView view) {
    return view.stage() == Stage.HOLD
        && view.arbitrate()
        && view.winner().isEmpty()
        && view.members().stream().anyMatch(MembershipViewEntry::takesPart)
        && view.members().stream()
            .filter(MembershipViewEntry::takesPart)
            .allMatch(m -> m.vote() == MembershipViewEntry.Vote.LOST);
  }

  /**
   * Returns whether the given member lost the arbitration in the current regroup (the agreement on
   * a new view). A member counts as the loser only if another member has won. In addition, either
   * the winner or the loser must have reported the other as unreachable.
   */
  static boolean lostBy(ClusterView view, Incarnation who) {
    return view.arbitrate()
        && view.stage() != Stage.HOLD
        && view.member(who).filter(m -> m.vote() == MembershipViewEntry.Vote.LOST).isPresent()
        && view.winner()
            .filter(winner ->
                view.accusations().contains(new Accusation(winner, who))
                    || view.accusations().contains(new Accusation(who, winner)))
            .isPresent();
  }

  private static ClusterView advance(ClusterView now) {
    ClusterView view = now;
    while (!view.stable()
        && view.stage() != Stage.PUT_OFF
        && passedByAll(view)
        && !lostByAll(view)) {
      view =
          switch (view.stage()) {
            case HOLD -> decided(view).at(Stage.NEW_VIEW);
            case TELL -> finished(view);
            default -> view.at(view.stage().next());
          };
    }
    return view;
  }

  /**
   * Returns whether an unreachable cluster member is known to have stopped its I/O. The member must be unable to renew its lease. The result is true if the member has confirmed its pause and has not been
   * told to resume since. In the SETTLE stage, even paused members write, so a member counts as
   * paused only once it has finished that stage.
   */
  static boolean isQuiet(ClusterView view, MembershipViewEntry member) {
    return switch (view.stage()) {
      case HOLD -> member.hasPassed(Stage.HOLD) || reachedNewView(view);
      case NEW_VIEW, CLEAN_UP_1, CLEAN_UP_2 -> true;
      case SETTLE -> member.hasPassed(Stage.SETTLE);
      case PUT_OFF, RESUME, TELL, STABLE -> false;
    };
  }

  /**
   * Returns whether the current membership change (regroup) has reached the NEW_VIEW stage but not SETTLE. During that interval, no member of the cluster performs I/O: each has either
   * paused or not yet started.
   */
  private static boolean reachedNewView(ClusterView view) {
    return view.reached().covers(Stage.NEW_VIEW) && !view.reached().covers(Stage.SETTLE);
  }

  private static boolean passedByAll(ClusterView view) {
    return view.members().stream()
        .filter(MembershipViewEntry::takesPart)
        .allMatch(m -> m.hasPassed(view.stage()));
  }

  private static ClusterView decided(ClusterView view) {
    Optional<Incarnation> owner = view.owner().filter(o -> view.member(o).isPresent());
    Optional<Incarnation> winner = view.winner();
    if (winner.isEmpty() || view.member(winner.get()).isEmpty()) {
      winner = owner;
    }
    if (winner.isEmpty()) {
      winner = view.ids(m -> m.state() == MembershipViewEntry.State.UP).stream().findFirst();
    }
    if (winner.isEmpty()) {
      winner = view.ids(MembershipViewEntry::takesPart).stream().findFirst();
    }
    return view.ownedBy(owner).wonBy(winner);
  }

  private static ClusterView finished(ClusterView view) {
    return view.each(m ->
            m.state() == MembershipViewEntry.State.JOINING ? m.at(MembershipViewEntry.State.UP) : m)
        .at(Stage.STABLE);
  }
}

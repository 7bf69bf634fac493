package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;

/**
 * Determines which nodes really failed to keep up, using the true time and all commits, which no
 * single node knows.
 */
final class SlownessOracle {
  /**
   * The minimum ratio between times measured on different nodes, including the propagation delay of
   * a change.
   */
  private static final double NEARLY = 0.97;

  /**
   * The maximum time between the decision and the ejection, which covers one pause and two
   * requests.
   */
  private static final Duration LATELY = Duration.ofSeconds(60);

  private static final MemberSettings SETTINGS = MemberSettings.of(1);

  private final Simulation simulation;
  private final Map<Incarnation, Duration> renewed = new HashMap<>();
  private final Map<Incarnation, Duration> silentAt = new HashMap<>();
  private final Map<Incarnation, Duration> owing = new HashMap<>();
  private final Map<Incarnation, Duration> lateAt = new HashMap<>();

  SlownessOracle(Simulation simulation) {
    this.simulation = simulation;
  }

  void renewed(Incarnation id) {
    seeWhetherSilent(id);
    renewed.put(id, simulation.time());
  }

  private void seeWhetherSilent(Incarnation id) {
    note(renewed, silentAt, id, SETTINGS.heartbeat().sessionTimeout());
  }

  private void seeWhetherLate(Incarnation id) {
    note(owing, lateAt, id, SETTINGS.stageLimit());
  }

  private void note(
      Map<Incarnation, Duration> since,
      Map<Incarnation, Duration> at,
      Incarnation id,
      Duration limit) {
    Duration now = simulation.time();
    if (since.containsKey(id) && now.minus(since.get(id)).toNanos() >= NEARLY * limit.toNanos()) {
      at.put(id, now);
    }
  }

  /** Records progress for each member that has passed a new stage. */
  void changed(ClusterView before, ClusterView next) {
    for (MembershipViewEntry member : next.members()) {
      Incarnation id = member.id();
      boolean owes = !next.stable() && member.takesPart() && !member.hasPassed(next.stage());
      boolean gotOn =
          !before.member(id).map(MembershipViewEntry::passed).equals(Optional.of(member.passed()))
              && member.passed().isPresent();
      if (!owes || gotOn) {
        seeWhetherLate(id);
        owing.remove(id);
      }
      if (owes) {
        owing.putIfAbsent(id, simulation.time());
      }
    }
  }

  /**
   * Returns whether the reason that a node gives for automatically ejecting another node is true.
   */
  boolean justifies(String why, Incarnation victim) {
    if (why.startsWith("no renewal")) {
      seeWhetherSilent(victim);
      return isLately(silentAt, victim);
    }
    if (why.startsWith("it has not completed")) {
      seeWhetherLate(victim);
      return isLately(lateAt, victim);
    }
    return true;
  }

  private boolean isLately(Map<Incarnation, Duration> at, Incarnation id) {
    return at.containsKey(id) && simulation.time().minus(at.get(id)).compareTo(LATELY) < 0;
  }
}

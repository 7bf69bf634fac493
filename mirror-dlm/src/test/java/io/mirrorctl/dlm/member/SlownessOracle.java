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
  private static final double MIN_CLOCK_RATIO = 0.97;

  /**
   * The maximum time between the decision and the ejection, which covers one pause and two
   * requests.
   */
  private static final Duration MAX_EJECTION_DELAY = Duration.ofSeconds(60);

  private static final MemberSettings SETTINGS = MemberSettings.of(1);

  private final Simulation simulation;
  private final Map<Incarnation, Duration> renewed = new HashMap<>();
  private final Map<Incarnation, Duration> silentAt = new HashMap<>();
  private final Map<Incarnation, Duration> pendingSince = new HashMap<>();
  private final Map<Incarnation, Duration> lateAt = new HashMap<>();

  SlownessOracle(Simulation simulation) {
    this.simulation = simulation;
  }

  void renewed(Incarnation id) {
    recordIfSilent(id);
    renewed.put(id, simulation.time());
  }

  private void recordIfSilent(Incarnation id) {
    recordIfOverdue(renewed, silentAt, id, SETTINGS.heartbeat().sessionTimeout());
  }

  private void recordIfLate(Incarnation id) {
    recordIfOverdue(pendingSince, lateAt, id, SETTINGS.stageLimit());
  }

  private void recordIfOverdue(
      Map<Incarnation, Duration> since,
      Map<Incarnation, Duration> at,
      Incarnation id,
      Duration limit) {
    Duration now = simulation.time();
    if (since.containsKey(id)
        && now.minus(since.get(id)).toNanos() >= MIN_CLOCK_RATIO * limit.toNanos()) {
      at.put(id, now);
    }
  }

  /** Records progress for each member that has passed a new stage. */
  void changed(ClusterView before, ClusterView next) {
    for (MembershipViewEntry member : next.members()) {
      Incarnation id = member.id();
      boolean isPending =
          !next.isStable() && member.isParticipating() && !member.hasCompleted(next.stage());
      boolean progressed =
          !before
                  .member(id)
                  .map(MembershipViewEntry::completedStage)
                  .equals(Optional.of(member.completedStage()))
              && member.completedStage().isPresent();
      if (!isPending || progressed) {
        recordIfLate(id);
        pendingSince.remove(id);
      }
      if (isPending) {
        pendingSince.putIfAbsent(id, simulation.time());
      }
    }
  }

  /**
   * Returns whether the reason that a node gives for automatically ejecting another node is true.
   */
  boolean justifies(String reason, Incarnation victim) {
    if (reason.startsWith("no renewal")) {
      recordIfSilent(victim);
      return isRecent(silentAt, victim);
    }
    if (reason.startsWith("it has not completed")) {
      recordIfLate(victim);
      return isRecent(lateAt, victim);
    }
    return true;
  }

  private boolean isRecent(Map<Incarnation, Duration> at, Incarnation id) {
    return at.containsKey(id)
        && simulation.time().minus(at.get(id)).compareTo(MAX_EJECTION_DELAY) < 0;
  }
}

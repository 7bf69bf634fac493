package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.member.MembershipRun;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import io.mirrorctl.planted.SeedSearch;
import java.util.List;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Checks that simulation runs of the membership alone detect planted bugs that accept a death that
 * no fence agent has confirmed.
 */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedFencingBugsTest {
  private static final int SEEDS = 600;

  static List<PlantedBug> bugs() {
    return List.of(
        PlantedBug.of(
            "a node without a fence agent treats required fencing as complete",
            "dlm/member/DeathDetector",
            "return !agent.isNone() || !fencing.isRequired();",
            "return true;"),
        PlantedBug.of(
            "a node without a fence agent reports to the others that a dead node is fenced",
            "dlm/member/DeathDetector",
            "return !agent.isNone() && fenceState(id) == FenceState.FENCED;",
            "return fenceState(id) == FenceState.FENCED;"),
        PlantedBug.of(
            "a node confirms the end of an earlier incarnation whose I/O is still in flight",
            "dlm/member/MembershipStateMachine",
            "ioEnded.thenAcceptBoth(participant.whenSettled(), (_, _) -> end.complete(null));",
            "end.complete(null);"));
  }

  /** Returns the bugs that are detected when many nodes fail simultaneously. */
  static List<PlantedBug> bugsOfOutages() {
    return List.of(
        PlantedBug.of(
            "nodes get no grace period to return after an outage",
            "dlm/member/DeathDetector",
            "return OUTAGE_GRACE_PERIOD.minus(peers.sinceUnableToRenew(id));",
            "return Duration.ZERO;"),
        PlantedBug.of(
            "only a node that has just joined grants the others a grace period",
            "dlm/member/PeerLivenessTracker",
            ".anyMatch(missed ->",
            ".limit(0).anyMatch(missed ->"),
        PlantedBug.of(
            "an outage is forgotten when its first node rejoins",
            "dlm/member/PeerLivenessTracker",
            "formerMemberMissedNanos = peer.lateRenewalNanos;",
            ""),
        PlantedBug.of(
            "a brief outage that ends a session does not count as an outage",
            "dlm/member/PeerLivenessTracker",
            "SILENCE_DIVISOR = 3;",
            "SILENCE_DIVISOR = 2;"),
        PlantedBug.of(
            "a rejoining node does not confirm that its earlier incarnation has ended",
            "dlm/member/DeathDetector",
            "if (isConfirmedByAgent(member.id()) || hasIoEnded(member.id())) {",
            "if (isConfirmedByAgent(member.id())) {"),
        PlantedBug.of(
            "dead nodes are never fenced after an outage",
            "dlm/member/DeathDetector",
            "Duration left = remainingGracePeriod(member);",
            "Duration left = isInGracePeriod(id) ? OUTAGE_GRACE_PERIOD : remainingGracePeriod(member);"));
  }

  @ParameterizedTest
  @MethodSource("bugsOfOutages")
  void isFoundInAnOutage(PlantedBug bug) throws Exception {
    new SeedSearch(MembershipRun.class, MembershipRun.OUTAGE, SEEDS)
        .assertFinds(bug, "fenced, which lives", "not all nodes");
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug) throws Exception {
    new SeedSearch(MembershipRun.class, "default", SEEDS).assertFinds(bug, "fenced");
  }
}

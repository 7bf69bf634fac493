package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.member.HoldCause;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.cluster.OfflineNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.Test;

class ClusterHealthCheckTest {
  private static ClusterSnapshot snapshot(
      Optional<ClusterSnapshot.IoPause> hold, ClusterSnapshot.Peer... peers) {
    return new ClusterSnapshot(
        "c",
        "zk:2181",
        Optional.empty(),
        hold,
        Optional.of(new ClusterSnapshot.LeaseStatus(6000, 500, false)),
        List.of(peers),
        Optional.empty());
  }

  private static List<String> find(ClusterSnapshot snapshot) {
    List<String> found = new ArrayList<>();
    new ClusterHealthCheck("n1", snapshot, List.of(new OfflineNode("stopped", 3, 1, false)), true)
        .findProblems(
            0, finding -> found.add(finding.key().code() + " " + finding.key().subject()));
    return found;
  }

  @Test
  void aDeadNodeIsNamedUntilTheRegroupHasEnded() {
    ClusterSnapshot silent =
        snapshot(
            Optional.empty(),
            new ClusterSnapshot.Peer("n2", 2, 2, 9000, true, Optional.empty(), false));
    assertThat(find(silent)).containsExactly("takeover-pending n2");
    ClusterSnapshot regroup =
        ClusterHealthCheck.withDepartingPeers(
            snapshot(Optional.of(new ClusterSnapshot.IoPause(HoldCause.REGROUP, 6000))),
            Optional.of(silent));
    assertThat(find(regroup)).containsExactly("takeover-pending n2", "io-stalled n1");
    assertThat(
            find(
                ClusterHealthCheck.withDepartingPeers(
                    snapshot(Optional.empty()), Optional.of(regroup))))
        .isEmpty();
  }

  @Test
  void aNodeThatMayBeBootingIsNotToBeEjectedYet() {
    assertThat(commandAfter(Duration.ofMinutes(14))).isEmpty();
    assertThat(commandAfter(Duration.ofMinutes(16))).contains("mirrorctl eject n2");
  }

  private static Optional<String> commandAfter(Duration absence) {
    List<HealthFinding> found = new ArrayList<>();
    new ClusterHealthCheck(
            "n1", snapshot(Optional.empty()), List.of(new OfflineNode("n2", 2, 1, true)), true)
        .findProblems(absence.toMillis(), found::add);
    return new HealthProblemTracker("n1", _ -> {}, Env.system())
        .update(() -> found)
        .getFirst()
        .command();
  }

  @Test
  void aMissingReportDoesNotBlameTheOtherNode() {
    var peer = new ClusterSnapshot.Peer("n2", 2, 2, 0, false, Optional.empty(), false);
    var check = new ClusterHealthCheck("n1", snapshot(Optional.empty(), peer), List.of(), true);

    assertThat(check.stalenessNotes(Set.of()))
        .singleElement()
        .asString()
        .startsWith("Node n1 has not received the health report of n2 yet");
    assertThat(check.stalenessNotes(Set.of(2L))).isEmpty();
  }
}

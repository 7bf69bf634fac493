package io.mirrorctl.cli.turn;

import static io.mirrorctl.cli.turn.UpgradeTurn.Service.DISK_SERVER;
import static io.mirrorctl.cli.turn.UpgradeTurn.Service.NODE;
import static io.mirrorctl.cli.turn.UpgradeTurn.Service.ZOOKEEPER;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.turn.UpgradeTurn.Service;
import io.mirrorctl.dlm.zookeeper.ServerStatus;
import io.mirrorctl.node.daemon.HostShutdownReadiness.Reason;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.commands.HostStopRules;
import io.mirrorctl.node.daemon.health.PublishedHealth;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Tests the verdict and the recovery goals of the host h1 in clusters of several hosts. */
class RestartVerdictTest {
  private static final HostStopRules RULES = new HostStopRules("h1"::equals);
  private static final String OWN = "nbd://h1:10810/d";
  private static final String SECOND = "nbd://h2:10810/d";
  private static final String THIRD = "nbd://h3:10810/d";

  private final Map<String, ServerStatus> servers =
      new HashMap<>(
          Map.of(
              "h1:2281", ServerStatus.SERVING,
              "h2:2281", ServerStatus.SERVING,
              "h3:2281", ServerStatus.SERVING));
  private final List<Problem> peerProblems = new ArrayList<>();
  private Set<String> knownNodes = Set.of("h1", "h2");
  private boolean remembered = true;
  private List<NodeSurvey> nodes = List.of();

  private void run(int copies, List<String> members, List<String> inSync, String... objections) {
    nodes =
        List.of(
            new NodeSurvey(
                "h1",
                true,
                Set.of(1L),
                knownNodes,
                Map.of("m", new NodeSurvey.Array(true, copies, members, inSync)),
                remembered ? Set.of() : Set.of("m"),
                remembered ? Set.of("m") : Set.of(),
                Stream.of(objections)
                    .map(kind -> new Reason(kind, Optional.of("m"), kind))
                    .toList()));
  }

  private void peerReports(ProblemCode code, String array, String subject) {
    peerProblems.add(
        new Problem(
            code.toString(),
            code.severity(),
            array,
            subject,
            List.of("h2"),
            Instant.EPOCH,
            "",
            "",
            Optional.empty()));
  }

  private HostSurvey survey() {
    List<PublishedHealth> peers =
        knownNodes.contains("h2")
            ? List.of(new PublishedHealth(2, List.of("m"), List.copyOf(peerProblems)))
            : List.of();
    return new HostSurvey(Map.copyOf(servers), nodes, List.of(), peers);
  }

  private List<String> verdict(Service... services) {
    return RestartVerdict.objections(survey(), Set.of(services), RULES).stream()
        .map(objection -> objection.effect() + " " + objection.kind())
        .toList();
  }

  private RecoveryGoals goals() {
    return new RecoveryGoals(survey(), RULES);
  }

  @Test
  void aWitnessWaitsForTheOtherVotersAndIsRefusedIfThereAreTooFew() {
    assertThat(verdict(ZOOKEEPER)).isEmpty();
    servers.put("h3:2281", ServerStatus.DOWN);
    assertThat(verdict(ZOOKEEPER)).containsExactly("WAIT zookeeper");
    assertThat(verdict(NODE)).isEmpty();
    servers.remove("h3:2281");
    assertThat(verdict(ZOOKEEPER)).containsExactly("REFUSE zookeeper");
  }

  @Test
  void theLastCopyMattersOnlyToTheDiskServersOfAHostThatHasAMember() {
    run(2, List.of(OWN, SECOND), List.of(OWN), "last-copy", "no-standby", "upgrade");
    assertThat(verdict(DISK_SERVER)).containsExactly("WAIT last-copy");
    assertThat(verdict(ZOOKEEPER, NODE)).isEmpty();
    run(2, List.of(OWN), List.of(OWN), "last-copy");
    assertThat(verdict(DISK_SERVER)).containsExactly("WAIT_UNLESS_ALLOWED last-copy");
    run(1, List.of(OWN), List.of(OWN), "last-copy");
    assertThat(verdict(DISK_SERVER)).containsExactly("REFUSE last-copy");
    run(1, List.of(SECOND), List.of(SECOND), "last-copy");
    assertThat(verdict(DISK_SERVER)).isEmpty();
    servers.remove("h1:2281");
    assertThat(verdict(DISK_SERVER)).containsExactly("WAIT_UNLESS_ALLOWED last-copy");
  }

  @Test
  void theLastNodeWaitsOnlyIfAnotherNodeMayStartTheArray() {
    List<String> disks = List.of(OWN, SECOND);
    run(2, disks, disks, "last-node");
    assertThat(verdict(NODE)).containsExactly("WAIT_UNLESS_ALLOWED last-node");
    assertThat(verdict(DISK_SERVER)).isEmpty();
    remembered = false;
    run(2, disks, disks, "last-node");
    assertThat(verdict(NODE)).containsExactly("REFUSE last-node");
    knownNodes = Set.of("h1");
    run(2, disks, disks, "last-node");
    assertThat(verdict(NODE)).as("with two witnesses").containsExactly("REFUSE last-node");
    servers.remove("h1:2281");
    assertThat(verdict(NODE)).as("with an external ensemble").containsExactly("PAUSE last-node");
  }

  @Test
  void aHostWithoutANodeReliesOnTheOtherNodes() {
    assertThat(verdict(DISK_SERVER)).isEmpty();
    Set<String> goals = goals().before(Set.of(DISK_SERVER));
    assertThat(goals).containsExactly("redundant m");
    peerReports(ProblemCode.POOL_DEGRADED, "", "h2:pool");
    assertThat(verdict(DISK_SERVER)).containsExactly("WAIT_UNLESS_ALLOWED last-copy");
    assertThat(goals().unreached(goals)).hasSize(1);
  }

  @Test
  void serversAreNotRestartedBlindlyOnAHostThatKnowsNeitherANodeNorACluster() {
    servers.clear();
    knownNodes = Set.of();
    assertThat(verdict(DISK_SERVER)).containsExactly("REFUSE no-reservation");
    assertThat(verdict(ZOOKEEPER)).containsExactly("REFUSE no-reservation");
    assertThat(verdict(NODE)).isEmpty();
    run(2, List.of(OWN, SECOND), List.of(OWN, SECOND));
    assertThat(verdict(DISK_SERVER)).as("with a standalone node").isEmpty();
  }

  @Test
  void aTurnEndsWhenThisHostHasRecoveredInEveryView() {
    List<String> disks = List.of(OWN, SECOND, THIRD);
    run(3, disks, disks);
    Set<String> goals = goals().before(Set.of(ZOOKEEPER, DISK_SERVER, NODE));
    assertThat(goals).containsExactly("array h1 m 1", "node h1", "pools h1", "zookeeper h1%3A2281");
    assertThat(goals().unreached(goals)).isEmpty();

    servers.put("h1:2281", ServerStatus.DOWN);
    assertThat(goals().unreached(goals)).hasSize(1);
    peerReports(ProblemCode.ARRAY_DEGRADED, "m", "m");
    assertThat(goals().unreached(goals)).hasSize(2);
    peerReports(ProblemCode.POOL_DEGRADED, "", "h1:pool");
    assertThat(goals().unreached(goals)).hasSize(3);
    nodes = List.of();
    assertThat(goals().unreached(Set.of("node h1"))).hasSize(1);
  }

  @Test
  void aTurnDoesNotWaitForTheFaultsOfOtherHosts() {
    List<String> disks = List.of(OWN, SECOND, THIRD);
    run(3, disks, disks);
    Set<String> goals = goals().before(Set.of(ZOOKEEPER, DISK_SERVER, NODE));
    servers.put("h3:2281", ServerStatus.DOWN);
    peerReports(ProblemCode.ARRAY_DEGRADED, "m", "m");
    peerReports(ProblemCode.POOL_DEGRADED, "", "h3:pool");
    run(3, disks, List.of(OWN, SECOND));
    assertThat(goals().unreached(goals)).isEmpty();
    run(3, disks, List.of(SECOND));
    assertThat(goals().unreached(goals)).hasSize(1);
  }
}

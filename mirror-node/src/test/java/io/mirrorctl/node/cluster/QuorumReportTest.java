package io.mirrorctl.node.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class QuorumReportTest {
  private static QuorumReport report(
      String stage, Optional<String> owner, Optional<String> winner, List<String> without) {
    return new QuorumReport(
        stage,
        "node n2 joins",
        owner,
        winner,
        List.of("n1"),
        without,
        new QuorumReport.Clock(500, 1_500, 6_000, 9_000));
  }

  @Test
  void theOwnerAndTheWinnerAreReportedOnlyIfTheyExist() {
    assertThat(report("STABLE", Optional.empty(), Optional.empty(), List.of()).text())
        .isEqualTo("no owner");
    assertThat(report("STABLE", Optional.of("n1"), Optional.of("n2"), List.of()).text())
        .isEqualTo("owned by n1; n2 won the arbitration of the last regroup");
    assertThat(report("SETTLE", Optional.empty(), Optional.of("n2"), List.of()).text())
        .isEqualTo("no owner; n2 won the arbitration of this regroup");
  }

  @Test
  void nodesWithoutAnArbiterAreNamedWhereOthersHaveOne() {
    assertThat(report("STABLE", Optional.empty(), Optional.empty(), List.of("n2", "n3")).text())
        .isEqualTo(
            "no owner; no --arbiter on n2 and n3: restart with one, because a node without an arbiter always wins");
  }
}

package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.member.MembershipRun;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import io.mirrorctl.planted.SeedSearch;
import java.util.List;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Checks that simulation runs in which nodes lose contact with each other detect planted
 * arbitration bugs.
 */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedArbitrationBugsTest {
  private static final int SEEDS = 200;

  private static Arguments bug(
      String name, String symptom, String file, String original, String replacement) {
    return Arguments.of(PlantedBug.of(name, file, original, replacement), symptom);
  }

  static List<Arguments> bugs() {
    return List.of(
        bug(
            "mutual accusations are not arbitrated",
            "again",
            "dlm/member/ClusterViewTransitionRules",
            "current.arbitrate() && current.unreachableReports().contains(new UnreachableReport(target, reporter))",
            "current.arbitrate() && reporter.equals(target)"),
        bug(
            "an accusation is not recorded",
            "report",
            "dlm/member/ClusterViewTransitionRules",
            "return current.withUnreachableReports(mergeReports(current, List.of(report), current.members()));",
            "return current;"),
        bug(
            "a node ignores that it has lost an arbitration",
            "has lost",
            "dlm/member/MembershipStateMachine",
            "ClusterViewTransitionRules.allLostArbitration(view) || ClusterViewTransitionRules.hasLostArbitration(view, participant.id())",
            "ClusterViewTransitionRules.allLostArbitration(view)"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String symptom) throws Exception {
    new SeedSearch(MembershipRun.class, MembershipRun.APART, SEEDS).assertFinds(bug, symptom);
  }
}

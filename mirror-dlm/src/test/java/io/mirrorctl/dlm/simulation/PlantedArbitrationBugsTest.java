package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.member.MembershipRun;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.SeedSearch;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Checks that simulation runs in which nodes lose contact with each other detect planted
 * arbitration bugs.
 */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class PlantedArbitrationBugsTest {
  private static final int SEEDS = 200;

  private static Arguments bug(
      String name, String symptom, String file, String right, String wrong) {
    return Arguments.of(PlantedBug.of(name, file, right, wrong), symptom);
  }

  static List<Arguments> bugs() {
    return List.of(
        bug(
            "mutual accusations are not arbitrated",
            "again",
            "dlm/member/ClusterViewTransitionRules",
            "now.arbitrate() && now.accusations().contains(new Accusation(of, by))",
            "now.arbitrate() && by.equals(of)"),
        bug(
            "an accusation is not recorded",
            "report",
            "dlm/member/ClusterViewTransitionRules",
            "return now.accusedOf(kept(now, List.of(accusation), now.members()));",
            "return now;"),
        bug(
            "a node ignores that it has lost an arbitration",
            "has lost",
            "dlm/member/MembershipStateMachine",
            "ClusterViewTransitionRules.lostByAll(view) || ClusterViewTransitionRules.lostBy(view, membership.id())",
            "ClusterViewTransitionRules.lostByAll(view)"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String symptom) throws Exception {
    new SeedSearch(MembershipRun.class, MembershipRun.APART, SEEDS).assertFinds(bug, symptom);
  }
}

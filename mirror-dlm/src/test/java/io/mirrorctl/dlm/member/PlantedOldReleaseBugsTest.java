package io.mirrorctl.dlm.member;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import org.junit.jupiter.api.Test;

/** Plants bugs in the rule that keeps old releases out of a cluster. */
@PlantsBugs
class PlantedOldReleaseBugsTest {
  private static final String FILE = "dlm/member/OldReleaseRefusal";
  private static final String TEST = "dlm.member.OldReleaseRefusalTest#";

  @Test
  void aJoiningNodeEjectsAnOldMember() throws Exception {
    PlantedBug.of(
            "old-member: a joining node ejects a running member of an old release",
            FILE,
            "other.number() < self.number()",
            "false")
        .assertFoundBy(TEST + "aNodeDoesNotJoinBesideAnOldMember", "joined beside an old member");
  }

  @Test
  void anOldNodeIsAdmitted() throws Exception {
    PlantedBug.of(
            "old-node: a node of an old release joins a running cluster",
            FILE,
            "!isOld ||",
            "!isOld || !wasFirst ||")
        .assertFoundBy(TEST + "anOldNodeIsEjectedBeforeItsJoinCompletes", "an old node has joined");
  }

  @Test
  void anEjectedNodeIsFenced() throws Exception {
    PlantedBug.of(
            "old-power: the host of an old node is fenced for trying to join",
            FILE,
            "isJoining(now, old)",
            "false")
        .assertFoundBy(TEST + "theHostOfAnEjectedNodeIsNotFenced", "fenced for joining");
  }
}

package io.mirrorctl.node.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.Incarnation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Tests the messages for operators while dead nodes await a fence command. */
class FencingPolicyStatusTest {
  private final List<ClusterEvent> events = new ArrayList<>();
  private final MembershipEventForwarder forwarder =
      new MembershipEventForwarder(
          "n1",
          number -> "n" + number,
          number -> "n" + number,
          _ -> {},
          events::add,
          Runnable::run,
          Env.system());

  @Test
  void theReportNamesNodesWithAFenceCommand() {
    assertThat(new FencingPolicyStatus(false, List.of(), List.of("n3")).text())
        .isEqualTo("not required");
    assertThat(new FencingPolicyStatus(true, List.of("n1", "n2"), List.of()).text())
        .isEqualTo("required, by the fence command of n1, n2");
    assertThat(new FencingPolicyStatus(true, List.of(), List.of()).text())
        .contains(
            "power it off so that it cannot corrupt data, and then run mirrorctl eject NODE --fenced");
  }

  @Test
  void aJoinThatAnEjectionInterruptedReportsTheEjection() {
    var failure = new IOException("a step was refused");
    forwarder.halted(HaltCode.EJECTED, "the reason");
    assertThat(forwarder.joinFailure(failure)).hasMessage("the reason").hasCause(failure);
  }

  @Test
  void aJoinBlockedByAnUnfencedNodeExplainsHowToProceed() {
    var failure = new IOException("no place");
    assertThat(forwarder.joinFailure(failure)).isSameAs(failure);
    forwarder.unfenced(new Incarnation(2, 7), "nobody is asked");
    assertThat(events.getLast().message())
        .endsWith("mirrorctl eject n2 --fenced on a node that is up");
    assertThat(forwarder.joinFailure(failure))
        .hasMessageStartingWith("no place; first start a node that has --fence")
        .hasMessageContaining(
            "n2 can no longer write, start this node once with --fence exec:true");
    forwarder.markJoined();
    forwarder.unfenced(new Incarnation(3, 8), "the switch is off");
    assertThat(events.getLast().name()).isEqualTo("unfenced");
    assertThat(events.getLast().message())
        .endsWith(
            "the switch is off; power the node off first, because it corrupts data if it can"
                + " still write, and then run mirrorctl eject n3 --fenced");
  }
}

package io.mirrorctl.node.cluster;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.dlm.member.Diagnostics;
import io.mirrorctl.dlm.member.Diagnostics.Agent;
import java.util.List;
import java.util.function.IntFunction;

/**
 * A report on whether all nodes wait for a fence command before they take over from a dead node.
 * The component names are the JSON keys.
 *
 * @param nodes the nodes that are up and have a fence command
 * @param unknown the nodes that are up but do not report whether they have a fence command
 */
public record FencingPolicyStatus(boolean required, List<String> nodes, List<String> unknown) {
  public FencingPolicyStatus {
    nodes = ImmutableList.copyOf(nodes);
    unknown = ImmutableList.copyOf(unknown);
  }

  static FencingPolicyStatus of(Diagnostics diagnostics, IntFunction<String> names) {
    return new FencingPolicyStatus(
        diagnostics.fencingRequired(),
        diagnostics.living(names, peer -> peer.fenceAgent() == Agent.YES),
        diagnostics.living(names, peer -> peer.fenceAgent() == Agent.NOT_TOLD));
  }

  /** Returns the report as human-readable text. */
  public String text() {
    if (!required) {
      return "not required";
    }
    String who =
        nodes.isEmpty()
            ? "no node has a fence command: after a node fails, power it off so that it"
                + " cannot corrupt data, and then run mirrorctl eject NODE --fenced"
            : "by the fence command of " + String.join(", ", nodes);
    return "required, " + who;
  }
}

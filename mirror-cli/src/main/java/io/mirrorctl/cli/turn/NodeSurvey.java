package io.mirrorctl.cli.turn;

import com.google.common.collect.Sets;
import io.mirrorctl.node.answer.ReportedState.OfArray;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.HostShutdownReadiness;
import io.mirrorctl.node.daemon.KnownServerAddresses;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.Stream;

/**
 * The state of one node of this host. It is gathered with requests that release 0.6 understands.
 *
 * @param ready whether the node has finished its start, and is a member of its cluster
 * @param incarnations the numbers under which the node publishes its health
 * @param knownNodes the names of the cluster's nodes, including those that are down
 * @param arrays the arrays that the node serves, by name
 * @param configured the arrays that only this node's configuration makes it start
 * @param remembered the arrays that the node starts because they are recorded
 * @param objections the node's answer to {@code ok-to-stop}
 */
record NodeSurvey(
    String name,
    boolean ready,
    Set<Long> incarnations,
    Set<String> knownNodes,
    Map<String, Array> arrays,
    Set<String> configured,
    Set<String> remembered,
    List<HostShutdownReadiness.Reason> objections) {

  /**
   * An array that a node serves.
   *
   * @param copies the number of copies that the array should have
   * @param members the paths of its members, including faulty ones but no spares
   * @param inSync the paths of the members that are in sync
   */
  record Array(boolean shared, int copies, List<String> members, List<String> inSync) {
    boolean hasAllCopies() {
      return inSync.size() >= copies;
    }
  }

  /** Returns the arrays that start again after a restart. */
  Set<String> autostarted() {
    return Sets.union(configured, remembered);
  }

  /**
   * Queries a node.
   *
   * @param withObjections whether to run {@code ok-to-stop}, which probes the disks
   */
  static NodeSurvey take(NodeClient node, boolean withObjections)
      throws IOException, InterruptedException {
    Health health = node.call(new NodeRequest.Problems());
    boolean ready =
        health.local().problems().stream()
            .noneMatch(problem ->
                ProblemCode.NODE_NOT_READY.matches(problem)
                    || ProblemCode.NODE_HALTED.matches(problem));
    KnownServerAddresses known = node.call(new NodeRequest.Discover());
    Set<Long> incarnations = new TreeSet<>();
    Set<String> knownNodes = new TreeSet<>();
    if (known.cluster().isPresent()) {
      ClusterMembers members = node.call(new NodeRequest.Members());
      for (ClusterMembers.Member member : members.nodes()) {
        knownNodes.add(member.name());
        if (member.name().equals(members.self())) {
          incarnations.add(member.incarnation());
        }
      }
      if (!members.nodes().isEmpty()) {
        node.call(new NodeRequest.AwayNodes()).forEach(away -> knownNodes.add(away.name()));
      }
    }
    Map<String, Array> arrays = new TreeMap<>();
    for (ArraySummary summary : node.status()) {
      if (isServed(summary)) {
        ArrayDetail detail = node.call(new NodeRequest.Detail(summary.name()));
        arrays.put(summary.name(), array(detail, known.sharedArrays().contains(summary.name())));
      }
    }
    AutostartNames autostart = node.call(new NodeRequest.Autostart());
    return new NodeSurvey(
        health.node(),
        ready,
        incarnations,
        knownNodes,
        arrays,
        autostart.configured(),
        autostart.remembered(),
        withObjections ? node.call(new NodeRequest.OkToStop()).reasons() : List.of());
  }

  private static boolean isServed(ArraySummary summary) {
    return summary.inSync() > 0
        && Stream.of(OfArray.FAILED, OfArray.HALTED, OfArray.PATH_LOST, OfArray.WAITING)
            .noneMatch(state -> state.matches(summary.state()));
  }

  private static Array array(ArrayDetail detail, boolean shared) {
    List<String> members = new ArrayList<>();
    List<String> inSync = new ArrayList<>();
    for (ArrayDetail.Member member : detail.members()) {
      if (!OfMember.SPARE.matches(member.state())) {
        members.add(member.path());
      }
      if (OfMember.IN_SYNC.matches(member.state())) {
        inSync.add(member.path());
      }
    }
    return new Array(shared, detail.raidDisks(), members, inSync);
  }
}

package io.mirrorctl.cli.turn;

import io.mirrorctl.dlm.zookeeper.ServerStatus;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.health.PublishedHealth;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;

/**
 * The state of a cluster as one host finds it.
 *
 * @param servers the ZooKeeper servers, by {@code host:port}; empty if the host's files name no
 *     cluster
 * @param nodes the nodes of this host that have responded
 * @param silent the sockets of this host's nodes that run, but have not responded
 * @param peers the reports of all other running nodes
 */
record HostSurvey(
    Map<String, ServerStatus> servers,
    List<NodeSurvey> nodes,
    List<Path> silent,
    List<PublishedHealth> peers) {
  /** The problems with which an array may depend on any one of its disks. */
  private static final List<ProblemCode> LACK_OF_REDUNDANCY =
      List.of(
          ProblemCode.ARRAY_DEGRADED,
          ProblemCode.POOL_DEGRADED,
          ProblemCode.DISK_UNRESPONSIVE,
          ProblemCode.LAST_COPY_UNRESPONSIVE);

  /** Returns whether the cluster has a node on another host, even one that is down. */
  boolean hasOtherNodes() {
    List<String> own = nodes.stream().map(NodeSurvey::name).toList();
    List<String> known = nodes.stream().flatMap(node -> node.knownNodes().stream()).toList();
    return known.isEmpty() ? !peers.isEmpty() : !own.containsAll(known);
  }

  /** Returns the shared arrays that run only on other hosts. */
  Set<String> arraysOnlyElsewhere() {
    Set<String> names = new TreeSet<>();
    peers.forEach(peer -> names.addAll(peer.shared()));
    nodes.forEach(node -> names.removeAll(node.arrays().keySet()));
    return names;
  }

  /** Returns the problems of the other nodes. */
  Stream<Problem> peerProblems() {
    return peers.stream().flatMap(peer -> peer.problems().stream());
  }

  /** Returns another node's report that a shared array may lack a working copy. */
  Optional<Problem> reportedLackOfRedundancy(String array) {
    return peers.stream()
        .filter(peer -> peer.shared().contains(array))
        .flatMap(peer -> peer.problems().stream())
        // The problem of a pool replaces those of its volumes, and names no array.
        .filter(problem -> problem.array().equals(array) || problem.array().isEmpty())
        .filter(problem -> LACK_OF_REDUNDANCY.stream().anyMatch(code -> code.matches(problem)))
        .findFirst();
  }
}

package io.mirrorctl.node.daemon.health;

import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.ArrayPlacement;
import io.mirrorctl.node.daemon.ArrayPlacement.Peer;
import io.mirrorctl.node.daemon.ArrayPlacement.State;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.arrays.ArrayNameConflictDetector;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.inventory.RememberedArrays;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * Determines the state of an array on the other nodes. Whether a node runs the array comes from the
 * list that the node publishes as part of each start and stop. Everything else comes from the
 * node's health report, which can be a few seconds old.
 *
 * <p>Threading: any thread.
 */
public record ArrayPlacementFinder(
    Optional<ClusterMembership> membership,
    RunningArrayRegistry arrays,
    RememberedArrays remembered,
    NodeHealthMonitor health) {
  /**
   * Returns the array's current placement. ZooKeeper is read only if the array is shared.
   *
   * @throws IOException if this node is out of its cluster, or ZooKeeper does not respond
   */
  public ArrayPlacement find(NodeRequest.Placement request) throws IOException {
    String name = request.array();
    Optional<UUID> uuid = request.uuid().or(() -> runningUuid(name));
    if (membership.isEmpty() || !(request.assumeShared() || isShared(name))) {
      return new ArrayPlacement(uuid, List.of());
    }
    ClusterMembership cluster = membership.get();
    ClusterSnapshot snapshot = cluster.snapshot();
    if (snapshot.out().isPresent()) {
      throw new IOException("this node is out of its cluster: " + snapshot.out().get().reason());
    }
    List<Peer> peers = new ArrayList<>();
    for (ClusterSnapshot.Peer node : snapshot.peers()) {
      peers.add(
          node.isSilent()
              ? new Peer(node.name(), name, State.UNKNOWN, false, Optional.empty())
              : classify(
                  node.name(),
                  name,
                  uuid,
                  ArrayNameConflictDetector.publishedBy(
                      new Incarnation(node.number(), node.incarnation()), cluster.node()),
                  health.reportOf(node.incarnation())));
    }
    for (OfflineNode node : cluster.offlineNodes()) {
      if (snapshot.peers().stream().noneMatch(peer -> peer.number() == node.number())) {
        peers.add(new Peer(node.name(), name, State.OFFLINE, false, Optional.empty()));
      }
    }
    peers.sort(Comparator.comparing(Peer::node));
    return new ArrayPlacement(uuid, peers);
  }

  private Optional<UUID> runningUuid(String name) {
    return arrays.all().stream()
        .filter(array -> array.name().equals(name))
        .map(RunningArray::uuid)
        .findFirst();
  }

  /** Returns whether the array is shared, or may be and is not running here. */
  private boolean isShared(String name) {
    AutostartNames autostart = remembered.autostart();
    return remembered.sharedNames().contains(name)
        || (!arrays.isRunning(name)
            && autostart.configured().contains(name)
            && autostart.remembered().contains(name));
  }

  /**
   * Returns the state of an array on a responsive node.
   *
   * @param running the UUIDs of the node's shared arrays, by name
   */
  static Peer classify(
      String node,
      String array,
      Optional<UUID> uuid,
      Map<String, UUID> running,
      Optional<ClusterHealthExchange.NodeReport> report) {
    Optional<String> runningAs =
        running.entrySet().stream()
            .filter(one ->
                uuid.isPresent() ? one.getValue().equals(uuid.get()) : one.getKey().equals(array))
            .map(Map.Entry::getKey)
            .findFirst();
    String name = runningAs.orElse(array);
    boolean configured = report.filter(known -> known.configured().contains(name)).isPresent();
    if (runningAs.isPresent()) {
      return new Peer(node, name, State.RUNNING, configured, Optional.empty());
    } else if (running.containsKey(name)) {
      return new Peer(node, name, State.NAME_CONFLICT, false, Optional.empty());
    } else if (report.isEmpty()) {
      return new Peer(node, name, State.UNKNOWN, false, Optional.empty());
    } else if (report.get().starting().contains(name)) {
      return new Peer(node, name, State.STARTING, configured, Optional.empty());
    }
    Optional<String> reason =
        report.get().problems().stream()
            .filter(problem ->
                problem.array().equals(name)
                    && (ProblemCode.ARRAY_WAITING.matches(problem)
                        || ProblemCode.PATH_LOST.matches(problem)))
            .map(Problem::message)
            .findFirst();
    return new Peer(
        node, name, reason.isPresent() ? State.WAITING : State.NOT_RUNNING, configured, reason);
  }
}

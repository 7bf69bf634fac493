package io.mirrorctl.cluster.simulation;

import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;

/**
 * Faults that last until the {@link LivenessChecker} has given its verdict: partitions between
 * hosts, and deaths of whole hosts. Each disk is local to the host with the same index. A disk
 * without such a host has a server of its own. All hosts keep their ZooKeeper majority.
 */
final class LastingFaults {
  /** The time after which a client closes a connection on which the server is silent. */
  private static final Duration REQUEST_TIMEOUT = Duration.ofSeconds(30);

  /** The time after which requests that wait for a connection fail. */
  private static final Duration RETRY_LIMIT = Duration.ofSeconds(30);

  private static final int MAX_UNNOTICED_MILLIS = 2000;

  /** A path that is interrupted until {@link #end} is called. */
  private record BrokenPath(SimulatedHost host, SimulatedSharedDisk disk) {}

  private final SimulatedCluster cluster;
  private final Simulation simulation;
  private final SplittableRandom random;
  private final List<BrokenPath> broken = new ArrayList<>();

  /** The number of calls of {@link #end}, which makes the timers of earlier faults obsolete. */
  private int ended;

  LastingFaults(SimulatedCluster cluster, SplittableRandom random) {
    this.cluster = cluster;
    this.simulation = cluster.simulation();
    this.random = random;
  }

  /** Injects a lasting fault, checks that the array is served during it, and ends the fault. */
  void run(SimulatedFaultType type) {
    List<SimulatedHost> hosts = cluster.hosts();
    int first = random.nextInt(Math.min(hosts.size(), cluster.disks().size()));
    SimulatedHost one = hosts.get(first);
    SimulatedHost other = hosts.get((first + 1 + random.nextInt(hosts.size() - 1)) % hosts.size());
    Optional<SimulatedHost> preferred = placeClients();
    switch (type) {
      case HOST_DEATH -> killHost(one);
      case ONE_WAY_PARTITION -> separate(other, one, false);
      case PAIRWISE_PARTITION -> partition(one, other, false);
      case BLACK_HOLE -> partition(one, other, true);
      default -> throw new IllegalArgumentException(type + " is not a lasting fault");
    }
    if (type == SimulatedFaultType.PAIRWISE_PARTITION && random.nextBoolean()) {
      hosts.stream()
          .filter(third -> third != one && third != other)
          .forEach(third -> partition(random.nextBoolean() ? one : other, third, false));
    }
    new LivenessChecker(cluster).check(preferred.filter(this::reachesADisk));
    simulation.run(Duration.ofSeconds(random.nextInt(8) == 0 ? 70 : random.nextInt(3)));
    end();
    if (type == SimulatedFaultType.HOST_DEATH) {
      one.restart();
    }
    if (random.nextBoolean() && !cluster.profile().losesNodes()) {
      cluster.await("the array has healed", cluster::isInSyncOnAllNodes);
      simulation.run(Duration.ofSeconds(2)); // The nodes agree on the automatic re-add.
    }
  }

  /**
   * Decides which clients the nodes report. Returns the host that must keep the array because it
   * has the only client and that client can use no other node, provided that nothing else is wrong.
   */
  private Optional<SimulatedHost> placeClients() {
    List<SimulatedHost> hosts = cluster.hosts();
    if (random.nextBoolean()) {
      hosts.forEach(host -> host.reportClients(random.nextInt(3), random.nextInt(4) > 0));
      return Optional.empty();
    }
    SimulatedHost busy = hosts.get(random.nextInt(hosts.size()));
    hosts.forEach(host -> host.reportClients(host == busy ? 1 : 0, false));
    return Optional.of(busy)
        .filter(_ -> !cluster.profile().losesNodes() && cluster.isInSyncOnAllNodes());
  }

  /** A host without a disk of its own can lose all disks, and then cannot serve its client. */
  private boolean reachesADisk(SimulatedHost host) {
    return cluster.disks().stream().anyMatch(disk -> !host.connectivity().isCut(disk));
  }

  /** Makes each of two hosts lose the other's disk. */
  void partition(SimulatedHost one, SimulatedHost other, boolean silently) {
    separate(one, other, silently);
    separate(other, one, silently);
  }

  /**
   * Makes a host lose the disk of another host.
   *
   * @param silently whether the connection looks alive, as it does if small packets pass
   */
  void separate(SimulatedHost host, SimulatedHost from, boolean silently) {
    int index = cluster.hosts().indexOf(from);
    if (index < cluster.disks().size()) {
      breakPath(host, cluster.disks().get(index), silently);
    }
  }

  private void killHost(SimulatedHost victim) {
    cluster.trace().log("FAULT: the host %s is dead", victim.toString());
    victim.crash();
    cluster.hosts().forEach(host -> separate(host, victim, false));
  }

  private void breakPath(SimulatedHost host, SimulatedSharedDisk disk, boolean silently) {
    cluster
        .trace()
        .log(
            "FAULT: %s loses %s%s until further notice",
            host.toString(), disk.name(), silently ? " silently" : "");
    HostDiskConnectivity connectivity = host.connectivity();
    connectivity.partition(disk);
    broken.add(new BrokenPath(host, disk));
    Duration unnoticed =
        silently ? REQUEST_TIMEOUT : Duration.ofMillis(random.nextInt(MAX_UNNOTICED_MILLIS));
    whileLasting(unnoticed, () -> connectivity.detectDisconnection(disk));
    whileLasting(
        unnoticed.plus(RETRY_LIMIT),
        () -> {
          connectivity.cut(disk);
          List.copyOf(disk.sessions()).forEach(sessions -> sessions.expireRequestsOf(connectivity));
        });
  }

  private void whileLasting(Duration delay, Runnable event) {
    int endedBefore = ended;
    simulation.after(
        delay,
        () -> {
          if (ended == endedBefore) {
            event.run();
          }
        });
  }

  /** Restores all paths. */
  void end() {
    cluster.trace().log("the lasting fault ends");
    ended++;
    broken.forEach(path -> path.host().connectivity().restore(path.disk()));
    broken.clear();
  }
}

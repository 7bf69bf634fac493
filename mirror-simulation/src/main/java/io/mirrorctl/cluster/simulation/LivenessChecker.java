package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.stream.IntStream;

/**
 * The checker of invariant I18: while a fault persists, some node serves the array within a bounded
 * time, provided that a node reaches a provably current copy. A copy is provably current if it is
 * in sync, and either a node that reaches it runs the array or a majority of the nodes is alive to
 * vote. After an {@linkplain InterruptedJoinTracker interrupted join}, a vote proves nothing, so a
 * start needs all members. Nothing repairs the cluster while the checker waits.
 */
final class LivenessChecker {
  /**
   * The bound if other faults overlap. In the worst case, a node is ejected for not replying, its
   * requests time out, and the array then starts without a disk after the grace period.
   */
  private static final Duration BOUND = Duration.ofMinutes(3);

  /** The bound for a single fault, which includes the timeout for a disk that looks connected. */
  private static final Duration SINGLE_FAULT_BOUND = Duration.ofSeconds(35);

  /** The time within which the replies that were sent before the fault arrive. */
  private static final Duration SETTLING_TIME = Duration.ofSeconds(1);

  private static final Duration STEP = Duration.ofMillis(200);

  private final SimulatedCluster cluster;
  private final Simulation simulation;

  LivenessChecker(SimulatedCluster cluster) {
    this.cluster = cluster;
    this.simulation = cluster.simulation();
  }

  /**
   * Runs the simulation until a node has acknowledged a write, or until no node is obliged to.
   *
   * @param preferred the host that must serve the array, if the fault is the only one
   */
  void check(Optional<SimulatedHost> preferred) {
    Duration bound = preferred.isPresent() ? SINGLE_FAULT_BOUND : BOUND;
    long deadline = simulation.nanos() + bound.toNanos();
    List<SimulatedHost> candidates = preferred.map(List::of).orElse(cluster.hosts());
    simulation.run(SETTLING_TIME);
    cluster.hosts().forEach(SimulatedHost::resetServed);
    while (candidates.stream().noneMatch(SimulatedHost::hasServed) && isServicePossible()) {
      Invariant.check(
          simulation.nanos() < deadline,
          "I18: none of %s has served the array for %d s, although a current copy is reachable",
          candidates,
          bound.toSeconds());
      simulation.run(STEP);
    }
  }

  private boolean isServicePossible() {
    List<SimulatedHost> alive =
        cluster.hosts().stream().filter(host -> !host.process().isKilled()).toList();
    boolean hasMajority = 2 * alive.size() > cluster.hosts().size();
    boolean needsAllMembers = cluster.interruptedJoins().hasVoidedSeal();
    return alive.stream()
        .filter(host ->
            host.array().isPresent()
                || (hasMajority && (!needsAllMembers || reachesAllMembers(host))))
        .anyMatch(host ->
            cluster.bitmapChecker().inSync().stream()
                .anyMatch(disk -> !host.connectivity().isCut(disk)));
  }

  /** Returns whether the host reaches every member that the newest of its superblocks names. */
  private boolean reachesAllMembers(SimulatedHost host) {
    List<Superblock> reached =
        cluster.disks().stream()
            .filter(disk -> !host.connectivity().isCut(disk))
            .flatMap(disk -> cluster.bitmapChecker().superblock(disk).stream())
            .toList();
    return reached.stream().max(Comparator.comparingLong(Superblock::events)).stream()
        .flatMap(newest ->
            IntStream.range(0, newest.devRoles().length())
                .filter(number -> newest.roleOf(number) < newest.raidDisks())
                .boxed())
        .allMatch(number -> reached.stream().anyMatch(one -> one.devNumber() == number));
  }
}

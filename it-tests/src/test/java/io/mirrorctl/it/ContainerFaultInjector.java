package io.mirrorctl.it;

import io.mirrorctl.cli.soak.SoakNodeConnections.Incarnation;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.random.RandomGenerator.SplittableGenerator;

/**
 * A fault injector for containers. After each fault it waits until all nodes share the array again.
 */
final class ContainerFaultInjector {
  private final ContainerNodes nodes;
  private final Duration sessionTimeout;
  private final SplittableGenerator random;

  enum Fault {
    /** A node's processes die, and the container engine restarts them. */
    CRASH,
    /** A node stalls for longer than its session timeout, as on a host that is swapping. */
    PAUSE,
    /** A node cannot reach ZooKeeper or any other host for longer than its session timeout. */
    CUT_FROM_ZOOKEEPER,
    /**
     * The leader of the ensemble is killed, and is restarted once the other servers have elected a
     * new leader.
     */
    LOSE_THE_LEADER,
    /** All nodes are replaced by new containers, one after the other. */
    UPGRADE,
    /** One node cannot reach a disk that the other nodes can reach. */
    CUT_FROM_A_DISK,
    /** A disk server dies, and the container engine restarts it. */
    DISK_SERVER_CRASH
  }

  /** The faults that apply when the members are files. */
  static final List<Fault> ON_FILES =
      List.of(
          Fault.CRASH, Fault.PAUSE, Fault.CUT_FROM_ZOOKEEPER, Fault.LOSE_THE_LEADER, Fault.UPGRADE);

  /** The faults that apply when the members are on disk servers. */
  static final List<Fault> ON_SERVERS =
      List.of(Fault.CUT_FROM_A_DISK, Fault.DISK_SERVER_CRASH, Fault.PAUSE, Fault.CRASH);

  ContainerFaultInjector(
      ContainerNodes nodes, Duration sessionTimeout, SplittableGenerator random) {
    this.nodes = nodes;
    this.sessionTimeout = sessionTimeout;
    this.random = random;
  }

  void inject(Fault fault) throws IOException, InterruptedException {
    int victim = random.nextInt(nodes.count());
    ServiceContainer node = nodes.node(victim);
    Incarnation incarnation = awaitIncarnation(victim);
    long since = System.nanoTime();
    switch (fault) {
      case CRASH -> {
        node.crash();
        awaitRemoval(incarnation, "it is dead");
      }
      case PAUSE -> {
        node.pause();
        awaitRemoval(incarnation, "it sleeps");
        node.resume();
      }
      case CUT_FROM_ZOOKEEPER -> {
        node.disconnect("ensemble");
        awaitRemoval(incarnation, "it is cut off");
        node.connect("ensemble");
      }
      case LOSE_THE_LEADER -> {
        ServiceContainer leader = nodes.leader();
        leader.kill();
        nodes.leader();
        leader.startAgain();
      }
      case UPGRADE -> {
        for (int next = 0; next < nodes.count(); next++) {
          nodes.replace(next);
          nodes.awaitAllServing();
        }
      }
      case CUT_FROM_A_DISK -> {
        String path = random.nextBoolean() ? "storage-a" : "storage-b";
        node.disconnect(path);
        awaitRemoval(incarnation, "it does not reach a disk");
        node.connect(path);
      }
      case DISK_SERVER_CRASH -> {
        nodes.service(random.nextBoolean() ? "disk-a" : "disk-b").crash();
        Thread.sleep(sessionTimeout); // The disk may return before or after the nodes fail it.
      }
    }
    nodes.awaitAllServing();
    nodes.await("all disks are in sync", this::reAddDisks);
    System.out.printf(
        "ContainersIT: %s of %s, all well after %d s%n",
        fault, node.name(), Duration.ofNanos(System.nanoTime() - since).toSeconds());
  }

  private Incarnation awaitIncarnation(int node) throws InterruptedException {
    var incarnation = new AtomicReference<Optional<Incarnation>>();
    nodes.await(
        nodes.node(node).name() + " is in the cluster",
        () -> {
          incarnation.set(nodes.incarnation(node));
          return incarnation.get().isPresent();
        });
    return incarnation.get().orElseThrow();
  }

  /**
   * Waits until the other nodes continue without this incarnation. The node's next incarnation may
   * have started by then.
   */
  private void awaitRemoval(Incarnation incarnation, String why) throws InterruptedException {
    nodes.await(
        "the others go on without %s, as %s".formatted(incarnation, why),
        () -> nodes.hasLeft(incarnation));
  }

  /** Re-adds the disks that all nodes had lost, which is an operator's task. */
  private boolean reAddDisks() throws InterruptedException {
    try {
      for (ArrayDetail.Member member : nodes.detail(0).members()) {
        if (member.state().equals("faulty")) {
          nodes.change(0, new NodeRequest.ReAdd(ContainerNodes.ARRAY, member.path()));
        }
      }
      return nodes.detail(0).members().stream().allMatch(m -> m.state().equals("in-sync"));
    } catch (IOException e) {
      return false; // The node or the disk is unavailable.
    }
  }
}

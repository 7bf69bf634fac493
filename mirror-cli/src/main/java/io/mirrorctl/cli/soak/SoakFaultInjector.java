package io.mirrorctl.cli.soak;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.cli.soak.SoakNodeConnections.Incarnation;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import io.mirrorctl.node.daemon.process.ChildServerProcess;
import java.io.IOException;
import java.time.Duration;
import java.util.EnumMap;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.random.RandomGenerator;

/**
 * The fault injector of the soak test. It applies realistic faults to a cluster, one at a time and
 * in random order.
 */
final class SoakFaultInjector {
  private static final int SESSION_MILLIS = (int) LocalTestServers.SESSION_TIMEOUT.toMillis();

  private final SoakCluster cluster;
  private final RandomGenerator random;
  private final Consumer<String> faultLog;
  private final Map<Fault, Integer> faultCounts = new EnumMap<>(Fault.class);
  private final Map<Integer, Incarnation> incarnations = new HashMap<>();
  private int takeovers;

  /** The kinds of fault. The names of the constants appear in the report. */
  enum Fault {
    NODE_KILLED,
    TWO_NODES_KILLED,
    ALL_NODES_KILLED,
    NODE_ASLEEP,
    NODE_NAPS,
    NODE_ASLEEP_ANOTHER_KILLED,
    NODE_LEAVES,
    NODE_EJECTED,
    ZOOKEEPER_AWAY,
    DISK_BLINKS,
    DISK_FAILS,
    DISK_TAKEN_OUT,
    SCRUB;

    /** Returns the human-readable name of the fault. */
    String text() {
      return name().toLowerCase(Locale.ROOT).replace('_', ' ');
    }
  }

  /**
   * Creates the injector.
   *
   * @param faultLog receives a line for each fault
   */
  SoakFaultInjector(SoakCluster cluster, RandomGenerator random, Consumer<String> faultLog) {
    this.cluster = cluster;
    this.random = random;
    this.faultLog = faultLog;
  }

  /**
   * Injects one fault and then removes it. The cluster may still be recovering when this method
   * returns. Before a disk fault, this method brings both disks in sync, because an array never
   * marks its last in-sync disk as failed.
   */
  void injectFault() throws IOException, InterruptedException {
    Fault fault = Fault.values()[random.nextInt(Fault.values().length)];
    int node = random.nextInt(cluster.count());
    int other = (node + 1 + random.nextInt(cluster.count() - 1)) % cluster.count();
    int disk = random.nextInt(2);
    int millis = random.nextInt(2 * SESSION_MILLIS);
    faultLog.accept(
        "%s: %s, %s, disk %d, %d ms"
            .formatted(
                fault.text(),
                SoakNodeConnections.name(node),
                SoakNodeConnections.name(other),
                disk + 1,
                millis));
    faultCounts.merge(fault, 1, Integer::sum);
    switch (fault) {
      case NODE_KILLED -> kill(millis, node);
      case TWO_NODES_KILLED -> kill(millis, node, other);
      case ALL_NODES_KILLED -> kill(millis, 0, 1, 2);
      case NODE_ASLEEP -> pauseNode(node, SESSION_MILLIS * 3 / 2 + millis / 2);
      case NODE_NAPS -> pauseNode(node, millis / 2);
      case NODE_ASLEEP_ANOTHER_KILLED -> {
        cluster.node(node).pause();
        kill(millis, other);
        sleepMillis(SESSION_MILLIS);
        cluster.node(node).resume();
      }
      case NODE_LEAVES -> leave(node);
      case NODE_EJECTED ->
          trySend(other, new NodeRequest.Eject(SoakNodeConnections.name(node), false));
      case ZOOKEEPER_AWAY -> cluster.interruptZooKeeper(Duration.ofMillis(millis));
      case DISK_BLINKS -> interruptDiskServer(disk, millis / 4);
      case DISK_FAILS -> failDisk(node, disk);
      case DISK_TAKEN_OUT -> {
        awaitRecovery();
        String url = cluster.disks().get(disk);
        trySend(node, new NodeRequest.Fail(SoakCluster.ARRAY, url));
        sleepMillis(millis / 2);
      }
      case SCRUB -> scrub(node);
    }
  }

  private void sleepMillis(int millis) throws InterruptedException {
    cluster.env().sleep(Duration.ofMillis(millis));
  }

  /**
   * Kills nodes and restarts them after {@code millis}. The delay determines whether the killed
   * nodes' ZooKeeper sessions expire before the restart.
   */
  private void kill(int millis, int... victims) throws IOException, InterruptedException {
    for (int victim : victims) {
      cluster.node(victim).kill();
    }
    sleepMillis(millis);
    for (int victim : victims) {
      cluster.restart(cluster.node(victim));
    }
  }

  private void pauseNode(int node, int millis) throws IOException, InterruptedException {
    cluster.node(node).pause();
    sleepMillis(millis);
    cluster.node(node).resume();
  }

  private void leave(int node) throws IOException, InterruptedException {
    countTakeover(node); // Count a takeover of the node's previous incarnation.
    ChildServerProcess process = cluster.node(node);
    Optional<Integer> status = process.terminate(SoakNodeConnections.TIMEOUT);
    if (status.isEmpty()) {
      throw new GuaranteeViolation("process %d did not exit after SIGTERM", process.pid());
    }
    // A node that has lost its ZooKeeper connection cannot leave cleanly, and exits with a nonzero
    // status.
    if (status.get() == 0) {
      incarnations.remove(node);
    }
    cluster.restart(process);
  }

  /** Kills a disk server and restarts it before any node fails the disk. */
  private void interruptDiskServer(int disk, int millis) throws IOException, InterruptedException {
    awaitRecovery();
    cluster.diskServer(disk).kill();
    sleepMillis(millis);
    cluster.restart(cluster.diskServer(disk));
  }

  /**
   * Kills a disk server and restarts it after all nodes have stopped using the disk. During the
   * outage, the nodes may also lose their ZooKeeper connection and stop the array. An array that
   * has stopped does not start again until all its disks are back.
   */
  private void failDisk(int node, int disk) throws IOException, InterruptedException {
    awaitRecovery();
    cluster.diskServer(disk).kill();
    cluster.await(
        "disk %d, whose server was killed, is marked faulty".formatted(disk + 1),
        () -> !isInSync(node, cluster.disks().get(disk)) || !isArrayRunning());
    cluster.restart(cluster.diskServer(disk));
  }

  private boolean isArrayRunning() throws InterruptedException {
    for (int node = 0; node < cluster.count(); node++) {
      try {
        ArrayDetail _ = cluster.detail(node);
        return true;
      } catch (IOException e) {
        // The array is not running on this node.
      }
    }
    return false;
  }

  private boolean isInSync(int node, String disk) throws InterruptedException {
    try {
      return cluster.detail(node).members().stream()
          .anyMatch(
              member -> member.path().equals(disk) && OfMember.IN_SYNC.matches(member.state()));
    } catch (IOException e) {
      return true; // The state is unknown.
    }
  }

  private void scrub(int node) throws IOException, InterruptedException {
    awaitRecovery();
    Optional<ScrubResult> found = trySend(node, NodeRequest.Scrub.checking(SoakCluster.ARRAY));
    if (found.isPresent() && found.get().mismatchBytes() > 0) {
      throw new GuaranteeViolation("members differ: %s", found.get().mismatches());
    }
  }

  /**
   * Sends a command, and tolerates a refusal, which the injected faults can cause. The command's
   * effects are verified later.
   */
  private <T> Optional<T> trySend(int node, NodeRequest<T> request) throws InterruptedException {
    try {
      return Optional.of(cluster.change(node, request));
    } catch (IOException e) {
      faultLog.accept("  refused: " + e.getMessage());
      return Optional.empty();
    }
  }

  /**
   * Waits until all nodes share the array and all disks are in sync. Failed disks are re-added
   * during the wait.
   *
   * @throws GuaranteeViolation if the cluster does not reach that state
   */
  void awaitRecovery() throws InterruptedException {
    cluster.await("all nodes share the array, and its disks are in sync", this::tryRecover);
  }

  private boolean tryRecover() throws InterruptedException {
    cluster.awaitAllServing();
    for (int node = 0; node < cluster.count(); node++) {
      countTakeover(node);
    }
    for (String disk : cluster.disks()) {
      cluster.await(disk + " is a member", () -> ensureMember(disk));
    }
    try {
      for (int node = 0; node < cluster.count(); node++) {
        cluster.awaitInSync(node);
      }
      return true;
    } catch (IOException e) {
      return false; // A node that was just ejected may only now have noticed the ejection.
    }
  }

  private void countTakeover(int node) throws InterruptedException {
    Optional<Incarnation> now = cluster.incarnation(node);
    if (now.isPresent()) {
      Incarnation before = incarnations.put(node, now.get());
      if (before != null && !before.equals(now.get())) {
        takeovers++;
      }
    }
  }

  private boolean ensureMember(String disk) throws InterruptedException {
    List<String> members;
    try {
      members =
          cluster.detail(0).members().stream()
              .filter(member -> !OfMember.FAULTY.matches(member.state()))
              .map(ArrayDetail.Member::path)
              .toList();
    } catch (IOException e) {
      return false;
    }
    return members.contains(disk)
        || trySend(0, new NodeRequest.ReAdd(SoakCluster.ARRAY, disk)).isPresent();
  }

  /** Returns the number of times that each fault was injected. */
  ImmutableMap<String, Integer> faultCounts() {
    var counts = ImmutableMap.<String, Integer>builder();
    faultCounts.forEach((fault, times) -> counts.put(fault.text(), times));
    return counts.buildOrThrow();
  }

  /** Returns the number of times that a node rejoined as a new incarnation after a takeover. */
  int takeovers() {
    return takeovers;
  }
}

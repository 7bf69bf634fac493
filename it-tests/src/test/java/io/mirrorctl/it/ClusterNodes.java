package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;
import java.util.concurrent.Callable;
import org.awaitility.Awaitility;

/**
 * A group of node processes on this host that share the array {@code m}, each through its own path
 * to the disks. The first node also runs ZooKeeper.
 */
final class ClusterNodes implements AutoCloseable {
  private static final Duration TIMEOUT = TestTimeout.AFTER;

  private final Path directory;
  private final Duration sessionTimeout;
  private final List<NodeProcess> nodes = new ArrayList<>();

  /**
   * Creates an empty group of nodes.
   *
   * @param directory the directory for sockets, logs and ZooKeeper's data
   * @param sessionTimeout the session timeout; 8 s or more tolerates a machine that stalls for 5 s
   */
  ClusterNodes(Path directory, Duration sessionTimeout) {
    this.directory = directory;
    this.sessionTimeout = sessionTimeout;
  }

  /**
   * Starts a node.
   *
   * @param more command-line arguments in addition to the node's name, cluster and addresses
   */
  NodeProcess start(String name, Object... more) {
    List<Object> arguments = new ArrayList<>(List.of("--cluster", "c", "--name", name));
    if (nodes.isEmpty()) {
      arguments.addAll(List.of("--embedded-zookeeper", directory.resolve("zk")));
      arguments.addAll(List.of("--session-timeout", sessionTimeout.toSeconds() + "s"));
    } else {
      arguments.addAll(List.of("--zookeeper", nodes.getFirst().ready().fields().get("zookeeper")));
    }
    arguments.addAll(List.of("--socket", directory.resolve(name + ".sock")));
    arguments.addAll(List.of("--nbd", "unix:" + directory.resolve(name + ".nbd")));
    arguments.addAll(List.of(more));
    NodeProcess node = NodeProcess.start(directory.resolve(name + ".log"), arguments.toArray());
    nodes.add(node);
    return node;
  }

  /** Kills a node with SIGKILL. The node is not restarted. */
  void kill(NodeProcess node) {
    node.kill();
    nodes.remove(node);
  }

  /** Connects a client to the array. The client's timeout is longer than a node's disk timeout. */
  static NbdDevice connect(NodeProcess node) throws IOException {
    return connect(node, "m");
  }

  /** Connects a client to the named array; see {@link #connect(NodeProcess)}. */
  static NbdDevice connect(NodeProcess node, String array) throws IOException {
    return connect(node, array, NbdClientConfig.DEFAULT);
  }

  private static NbdDevice connect(NodeProcess node, String array, NbdClientConfig config)
      throws IOException {
    return NbdDevice.connect(
        NbdUri.parse(node.ready().uri(array)),
        config.withRetryLimit(Duration.ZERO).withTimeouts(Duration.ofSeconds(10), TIMEOUT),
        Env.system());
  }

  /**
   * Waits until the node exports the array. An array that restarts automatically appears in the
   * status shortly before clients can connect to it.
   */
  static void awaitExport(NodeProcess node) {
    awaitExport(node, "m");
  }

  static void awaitExport(NodeProcess node, String array) {
    eventually(
        "clients are let in",
        () -> {
          connect(node, array).close();
          return true;
        });
  }

  /** Waits until the node exports the attached array, which other clients can only read. */
  static void awaitReadOnlyExport(NodeProcess node) {
    eventually(
        "readers are let in",
        () -> {
          connect(node, "m", NbdClientConfig.DEFAULT.withReadOnly(true)).close();
          return true;
        });
  }

  static <T> T ask(NodeProcess node, NodeRequest<T> request)
      throws IOException, InterruptedException {
    return new NodeClient(node.ready().socket()).call(request);
  }

  static ArrayDetail detail(NodeProcess node) throws IOException, InterruptedException {
    return detail(node, "m");
  }

  static ArrayDetail detail(NodeProcess node, String array)
      throws IOException, InterruptedException {
    return ask(node, new NodeRequest.Detail(array));
  }

  /** Returns the nodes that use the array, in the form {@code n1 active}. */
  static List<String> slots(NodeProcess node) throws IOException, InterruptedException {
    return detail(node).slots().stream().map(slot -> slot.node() + " " + slot.state()).toList();
  }

  /** Returns the states of the array's members, as this node sees them. */
  static List<String> states(NodeProcess node) throws IOException, InterruptedException {
    return detail(node).members().stream().map(ArrayDetail.Member::state).toList();
  }

  /** Returns the members of the cluster, as this node sees them. */
  static List<ClusterMembers.Member> members(NodeProcess node)
      throws IOException, InterruptedException {
    return ask(node, new NodeRequest.Members()).nodes();
  }

  static void eventually(String what, Callable<Boolean> condition) {
    Awaitility.await(what).ignoreExceptions().atMost(TIMEOUT).until(condition);
  }

  static void awaitInSync(NodeProcess node) throws IOException, InterruptedException {
    await(node, "m", NodeRequest.Wait.Until.IN_SYNC);
  }

  private static void await(NodeProcess node, String array, NodeRequest.Wait.Until until)
      throws IOException, InterruptedException {
    OptionalLong limit = OptionalLong.of(TestTimeout.AFTER.toMillis());
    ask(node, new NodeRequest.Wait(array, until, limit));
  }

  /**
   * Stops all nodes that were not killed, ending with the node that runs ZooKeeper, and verifies
   * that none reports a problem. Each node first finishes its resync, because it may have taken
   * over from another node and would otherwise leave bits set.
   */
  void stopCleanly() throws IOException, InterruptedException {
    for (NodeProcess node : nodes.reversed()) {
      for (ArraySummary array : ask(node, new NodeRequest.Status())) {
        await(node, array.name(), NodeRequest.Wait.Until.IDLE);
      }
      assertThat(node.terminate()).as(node.log()).isZero();
    }
  }

  @Override
  public void close() {
    nodes.reversed().forEach(NodeProcess::close);
  }
}

package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.GiveUp;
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
 * Nodes as processes on this host that share the array {@code m}, each with its own way to the
 * disks; the first one brings ZooKeeper along.
 */
final class ClusterNodes implements AutoCloseable {
  private static final Duration PATIENCE = GiveUp.AFTER;

  private final Path directory;
  private final Duration session;
  private final List<NodeProcess> nodes = new ArrayList<>();

  /**
   * @param directory for sockets, logs and ZooKeeper's data
   * @param session 8 s or more outlast a machine that stands still for 5 s
   */
  ClusterNodes(Path directory, Duration session) {
    this.directory = directory;
    this.session = session;
  }

  /**
   * Starts a node.
   *
   * @param more what its command has beside its name, its cluster and where it is reached
   */
  NodeProcess start(String name, Object... more) {
    List<Object> arguments = new ArrayList<>(List.of("--cluster", "c", "--name", name));
    if (nodes.isEmpty()) {
      arguments.addAll(List.of("--embedded-zookeeper", directory.resolve("zk")));
      arguments.addAll(List.of("--session-timeout", session.toSeconds() + "s"));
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

  /** SIGKILL, for good. */
  void kill(NodeProcess node) {
    node.kill();
    nodes.remove(node);
  }

  /** A client of the array; it waits longer for an answer than a node waits for a disk. */
  static NbdDevice connect(NodeProcess node) throws IOException {
    return connect(node, "m");
  }

  /** The same of another array. */
  static NbdDevice connect(NodeProcess node, String array) throws IOException {
    return NbdDevice.connect(
        NbdUri.parse(node.ready().uri(array)),
        NbdClientConfig.DEFAULT
            .withRetryLimit(Duration.ZERO)
            .withTimeouts(Duration.ofSeconds(10), PATIENCE),
        Env.system());
  }

  /** An array that comes back by itself is shown a little before clients find it. */
  static void awaitExport(NodeProcess node) {
    soon(
        "clients are let in",
        () -> {
          connect(node).close();
          return true;
        });
  }

  static <T> T ask(NodeProcess node, NodeRequest<T> request)
      throws IOException, InterruptedException {
    return new NodeClient(node.ready().socket()).ask(request);
  }

  static ArrayDetail detail(NodeProcess node) throws IOException, InterruptedException {
    return detail(node, "m");
  }

  static ArrayDetail detail(NodeProcess node, String array)
      throws IOException, InterruptedException {
    return ask(node, new NodeRequest.Detail(array));
  }

  /** Who has the array in use: {@code n1 active}. */
  static List<String> slots(NodeProcess node) throws IOException, InterruptedException {
    return detail(node).slots().stream().map(slot -> slot.node() + " " + slot.state()).toList();
  }

  /** What the members of the array are to it. */
  static List<String> states(NodeProcess node) throws IOException, InterruptedException {
    return detail(node).members().stream().map(ArrayDetail.Member::state).toList();
  }

  /** Who is in the cluster, as this node sees it. */
  static List<ClusterMembers.Member> members(NodeProcess node)
      throws IOException, InterruptedException {
    return ask(node, new NodeRequest.Members()).nodes();
  }

  static void soon(String what, Callable<Boolean> condition) {
    Awaitility.await(what).ignoreExceptions().atMost(PATIENCE).until(condition);
  }

  static void awaitInSync(NodeProcess node) throws IOException, InterruptedException {
    await(node, "m", NodeRequest.Wait.Until.IN_SYNC);
  }

  private static void await(NodeProcess node, String array, NodeRequest.Wait.Until until)
      throws IOException, InterruptedException {
    OptionalLong limit = OptionalLong.of(GiveUp.AFTER.toMillis());
    ask(node, new NodeRequest.Wait(array, until, limit));
  }

  /**
   * Ends all that were not killed, the one with ZooKeeper last; none has anything to complain. Each
   * copies to its end before: it may have taken over from another, and else leaves bits set.
   */
  void endCleanly() throws IOException, InterruptedException {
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

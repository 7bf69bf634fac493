package io.mirrorctl.node;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.node.answer.ReportedState.OfPeer;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.daemon.NodeConfig;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * A complete cluster in this process, for testing programs that use mirrors. The cluster consists
 * of a ZooKeeper server, the nodes, and files that act as disks. Nodes can be killed, paused and
 * disconnected, and the other nodes react as they would in production. The cluster runs {@linkplain
 * ClusterConfig#withoutFencing without fencing}.
 *
 * <p>The default session timeout is 9 s. When a node fails, the other nodes therefore continue
 * after slightly more than 9 s. With a shorter timeout, sessions may expire on a busy machine.
 *
 * <p>Threading: only one thread at a time may create or change the cluster; any thread may use the
 * nodes.
 */
@Api
public final class TestCluster implements AutoCloseable {
  private static final Duration DEFAULT_SESSION_TIMEOUT = Duration.ofSeconds(9);
  private static final int TICKS_PER_SESSION = 5;
  private static final Duration AWAIT_TIMEOUT = Duration.ofSeconds(60);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(50);
  private static final String NAME = "test";
  private static final int SLOTS = 8;
  private static final int CHUNK_BYTES = 64 << 10;

  private final Path directory;
  private final Duration sessionTimeout;
  private final EmbeddedZooKeeper zookeeper;
  private final Map<String, NodeHandle> handles = new LinkedHashMap<>();
  private final Map<String, List<Path>> arrays = new LinkedHashMap<>();

  /** A node, together with its clock and its connection to ZooKeeper. */
  private record NodeHandle(MirrorNode node, TcpProxy link, PausableClock clock) {}

  private TestCluster(Path directory, Duration sessionTimeout) throws IOException {
    this.directory = directory;
    this.sessionTimeout = sessionTimeout;
    try {
      zookeeper =
          EmbeddedZooKeeper.start(
              EmbeddedZooKeeper.Options.in(directory.resolve("zookeeper"))
                  .withTick(sessionTimeout.dividedBy(TICKS_PER_SESSION)),
              EmbeddedZooKeeper.Access.PROCESS);
    } catch (StoreException e) {
      throw new IOException(e.getMessage(), e);
    }
  }

  /**
   * Starts a cluster.
   *
   * @param directory an empty directory for the disks and ZooKeeper's data, such as JUnit's
   *     {@code @TempDir}; under {@code /dev/shm} everything stays in memory
   * @param nodes the names of the nodes
   */
  public static TestCluster start(Path directory, String... nodes) throws IOException {
    return start(directory, DEFAULT_SESSION_TIMEOUT, nodes);
  }

  /**
   * Starts a cluster with a custom session timeout.
   *
   * @param sessionTimeout the session timeout, at least 1 s
   */
  public static TestCluster start(Path directory, Duration sessionTimeout, String... nodes)
      throws IOException {
    var cluster = new TestCluster(directory, sessionTimeout);
    boolean started = false;
    try {
      for (String node : nodes) {
        cluster.launch(node);
      }
      started = true;
      return cluster;
    } finally {
      if (!started) {
        cluster.close();
      }
    }
  }

  private void launch(String name) throws IOException {
    var link = new TcpProxy(zookeeper.connectString());
    var clock = new PausableClock();
    MirrorNode node;
    try {
      node =
          MirrorNode.start(
              NodeConfig.of(
                  ClusterConfig.of(NAME, name, link.connectString())
                      .withSessionTimeout(sessionTimeout)
                      .withoutFencing()),
              clock.env());
    } catch (IOException | RuntimeException e) {
      link.close();
      throw e;
    }
    handles.put(name, new NodeHandle(node, link, clock));
    for (Map.Entry<String, List<Path>> array : arrays.entrySet()) {
      assemble(node, array.getKey(), array.getValue());
    }
  }

  private static void assemble(MirrorNode node, String array, List<Path> disks) throws IOException {
    var _ = node.assemble(array, disks.stream().map(Path::toString).toArray(String[]::new));
  }

  private NodeHandle handle(String name) {
    NodeHandle handle = handles.get(name);
    if (handle == null) {
      throw new IllegalArgumentException(
          "there is no node %s; the nodes are %s"
              .formatted(name, String.join(", ", handles.keySet())));
    }
    return handle;
  }

  /** Returns a node. After {@link #restart}, the result is a different object. */
  public MirrorNode node(String name) {
    return handle(name).node();
  }

  /**
   * Creates an array on two new, zero-filled disks and assembles it on every node.
   *
   * @param diskBytes the size of each disk; the array is slightly smaller, and 8 MiB per disk is
   *     enough
   * @return the disks
   */
  public List<Path> create(String array, long diskBytes) throws IOException {
    List<Path> disks =
        List.of(directory.resolve(array + "-a.img"), directory.resolve(array + "-b.img"));
    new NewFiles(disks, diskBytes, CHUNK_BYTES)
        .make(array, BitmapKind.CLUSTERED, NAME, SLOTS, Env.system());
    for (NodeHandle handle : handles.values()) {
      assemble(handle.node(), array, disks);
    }
    arrays.put(array, disks);
    return disks;
  }

  /**
   * Terminates a node as SIGKILL would, without any cleanup. The node's I/O has ended when this
   * method returns. The other nodes detect the failure when the killed node's session expires.
   */
  public void kill(String name) {
    NodeHandle handle = handle(name);
    handle.link().cut();
    handle.clock().resume();
    handle.node().kill();
    handle.link().close();
  }

  /**
   * Restarts a node that was killed or closed, and assembles on it all arrays that this cluster has
   * created.
   */
  public void restart(String name) throws IOException {
    kill(name);
    launch(name);
  }

  /**
   * Pauses a node as SIGSTOP would. Until {@link #resume} is called, the node does nothing, and any
   * call to it blocks. After the session timeout, the other nodes continue without the paused node.
   */
  public void pause(String name) {
    NodeHandle handle = handle(name);
    handle.clock().pause();
    handle.link().cut();
  }

  /**
   * Resumes a paused node as SIGCONT would. If the cluster has continued without the node, the node
   * rejoins automatically; {@link #awaitUp} waits for the rejoin.
   */
  public void resume(String name) {
    NodeHandle handle = handle(name);
    handle.link().restore();
    handle.clock().resume();
  }

  /**
   * Disconnects a node from ZooKeeper, but not from its disks. The node stops using the disks
   * before the other nodes continue without it.
   */
  public void cut(String name) {
    handle(name).link().cut();
  }

  /**
   * Reverses {@link #cut}. The node rejoins automatically if the other nodes have continued without
   * it.
   */
  public void heal(String name) {
    handle(name).link().restore();
  }

  /**
   * Waits until the given nodes are fully up. Each node must be running all arrays that this
   * cluster has created, and must report exactly the given nodes as up.
   *
   * @throws IOException if the nodes are not up after a minute
   */
  public void awaitUp(String... names) throws IOException {
    Env env = Env.system();
    long deadline = env.millis() + AWAIT_TIMEOUT.toMillis();
    while (!areUp(Set.of(names))) {
      if (env.millis() > deadline) {
        throw new IOException(
            "timed out after %d s waiting until only %s are up"
                .formatted(AWAIT_TIMEOUT.toSeconds(), String.join(", ", names)));
      }
      try {
        env.sleep(POLL_INTERVAL);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw (IOException) new InterruptedIOException("interrupted").initCause(e);
      }
    }
  }

  private boolean areUp(Set<String> names) {
    var views = new ArrayList<Set<String>>();
    try {
      for (String name : names) {
        MirrorNode node = node(name);
        views.add(upIncarnations(node.cluster()));
        for (String array : arrays.keySet()) {
          var _ = node.detail(array);
        }
      }
    } catch (IOException e) {
      return false;
    }
    return views.stream().distinct().count() == 1 && views.getFirst().size() == names.size();
  }

  /**
   * Returns the name and incarnation number of each node that is up. The name alone would not
   * distinguish a node's current incarnation from an earlier one.
   */
  private static Set<String> upIncarnations(ClusterMembers members) {
    return members.nodes().stream()
        .filter(node -> OfPeer.UP.matches(node.state()))
        .map(node -> node.name() + " " + node.incarnation())
        .collect(toSet());
  }

  /** Terminates all nodes immediately, like {@link #kill}. The files are kept. */
  @Override
  public void close() {
    handles.keySet().forEach(this::kill);
    zookeeper.close();
  }
}

package io.mirrorctl.node;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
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
 * A whole cluster in this process, for tests of programs that use mirrors: a ZooKeeper, nodes, and
 * files as disks. Nodes can be killed, paused and cut off, and the others do then what they would
 * do in earnest.
 *
 * <p>Sessions last 9 s by default: the others take that long, and a little more, to continue
 * without a node. Shorter sessions are lost on a busy machine.
 *
 * <p>Threading: one thread at a time makes and changes the cluster; nodes are used by any.
 */
public final class TestCluster implements AutoCloseable {
  private static final Duration SESSION = Duration.ofSeconds(9);
  private static final int TICKS_IN_A_SESSION = 5;
  private static final Duration PATIENCE = Duration.ofSeconds(60);
  private static final Duration LOOK = Duration.ofMillis(50);
  private static final String NAME = "test";
  private static final int SLOTS = 8;
  private static final int CHUNK_BYTES = 64 << 10;

  private final Path directory;
  private final Duration session;
  private final EmbeddedZooKeeper zookeeper;
  private final Map<String, Place> places = new LinkedHashMap<>();
  private final Map<String, List<Path>> arrays = new LinkedHashMap<>();

  /** A node, its way to ZooKeeper, and its time. */
  private record Place(MirrorNode node, TcpProxy link, PausableClock clock) {}

  private TestCluster(Path directory, Duration session) throws IOException {
    this.directory = directory;
    this.session = session;
    try {
      zookeeper =
          EmbeddedZooKeeper.start(
              EmbeddedZooKeeper.Options.in(directory.resolve("zookeeper"))
                  .withTick(session.dividedBy(TICKS_IN_A_SESSION)));
    } catch (StoreException e) {
      throw new IOException(e.getMessage(), e);
    }
  }

  /**
   * Starts a cluster.
   *
   * @param directory for its disks and the data of ZooKeeper: an empty one, such as JUnit's
   *     {@code @TempDir}; in {@code /dev/shm} all is kept in memory
   * @param nodes their names
   */
  public static TestCluster start(Path directory, String... nodes) throws IOException {
    return start(directory, SESSION, nodes);
  }

  /**
   * The same with other sessions.
   *
   * @param session from 1 s on
   */
  public static TestCluster start(Path directory, Duration session, String... nodes)
      throws IOException {
    var cluster = new TestCluster(directory, session);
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
                  ClusterConfig.of(NAME, name, link.connectString()).withSessionTimeout(session)),
              clock.env());
    } catch (IOException | RuntimeException e) {
      link.close();
      throw e;
    }
    places.put(name, new Place(node, link, clock));
    for (Map.Entry<String, List<Path>> array : arrays.entrySet()) {
      assemble(node, array.getKey(), array.getValue());
    }
  }

  private static void assemble(MirrorNode node, String array, List<Path> disks) throws IOException {
    var _ = node.assemble(array, disks.stream().map(Path::toString).toArray(String[]::new));
  }

  private Place place(String name) {
    Place place = places.get(name);
    if (place == null) {
      throw new IllegalArgumentException(
          "no node %s: there are %s".formatted(name, String.join(", ", places.keySet())));
    }
    return place;
  }

  /** A node; another object after {@link #restart}. */
  public MirrorNode node(String name) {
    return place(name).node();
  }

  /**
   * Makes an array of two new disks, full of zeroes, and takes it into use on every node.
   *
   * @param diskBytes size of each disk, of which the array gets a little less; 8 MiB are enough for
   *     one
   * @return the disks
   */
  public List<Path> create(String array, long diskBytes) throws IOException {
    List<Path> disks =
        List.of(directory.resolve(array + "-a.img"), directory.resolve(array + "-b.img"));
    new NewFiles(disks, diskBytes, CHUNK_BYTES)
        .make(array, BitmapKind.CLUSTERED, NAME, SLOTS, Env.system());
    for (Place place : places.values()) {
      assemble(place.node(), array, disks);
    }
    arrays.put(array, disks);
    return disks;
  }

  /**
   * Ends a node as SIGKILL would: it leaves nothing in order, and its I/O has ended when this
   * returns. The others learn of it by the end of its session.
   */
  public void kill(String name) {
    Place place = place(name);
    place.link().cut();
    place.clock().resume();
    place.node().kill();
    place.link().close();
  }

  /** Starts a node again that was killed or closed, with the arrays that were created. */
  public void restart(String name) throws IOException {
    kill(name);
    launch(name);
  }

  /**
   * Stops a node as SIGSTOP would: it does nothing, and calls to it block, until {@link #resume}.
   * After a session the others go on without it.
   */
  public void pause(String name) {
    Place place = place(name);
    place.clock().pause();
    place.link().cut();
  }

  /**
   * Lets a paused node go on, as SIGCONT would. It learns then whether the others have gone on
   * without it, and comes back by itself; {@link #awaitUp} waits for that.
   */
  public void resume(String name) {
    Place place = place(name);
    place.link().restore();
    place.clock().resume();
  }

  /**
   * Cuts a node off from ZooKeeper, not from its disks. It stops using them before the others go on
   * without it.
   */
  public void cut(String name) {
    place(name).link().cut();
  }

  /** Ends {@link #cut}; the node comes back by itself if the others have gone on without it. */
  public void heal(String name) {
    place(name).link().restore();
  }

  /**
   * Waits until exactly these nodes are up, by what each of them knows, and have all arrays in use
   * that were created.
   *
   * @throws IOException if that is not so after a minute
   */
  public void awaitUp(String... names) throws IOException {
    Env env = Env.system();
    long end = env.millis() + PATIENCE.toMillis();
    while (!areUp(Set.of(names))) {
      if (env.millis() > end) {
        throw new IOException(
            "after %d s it is still not so that just %s are up"
                .formatted(PATIENCE.toSeconds(), String.join(", ", names)));
      }
      try {
        env.sleep(LOOK);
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
        views.add(up(node.cluster()));
        for (String array : arrays.keySet()) {
          var _ = node.detail(array);
        }
      }
    } catch (IOException e) {
      return false;
    }
    return views.stream().distinct().count() == 1 && views.getFirst().size() == names.size();
  }

  /** Lives of nodes, as a name alone may mean one that is over. */
  private static Set<String> up(ClusterMembers members) {
    return members.nodes().stream()
        .filter(node -> node.state().equals("up"))
        .map(node -> node.name() + " " + node.incarnation())
        .collect(toSet());
  }

  /** Ends all at once, as by {@link #kill}; the files stay. */
  @Override
  public void close() {
    places.keySet().forEach(this::kill);
    zookeeper.close();
  }
}

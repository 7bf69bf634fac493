package io.mirrorctl.node;

import io.mirrorctl.core.JavaAdvice;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.DiskChange;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.Disks;
import io.mirrorctl.node.daemon.process.Node;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.function.Consumer;

/**
 * A node in this process: what {@code mirrorctl node} runs, as an object. It has arrays in use, for
 * itself or together with the other nodes of its cluster, reads and writes them, and offers them
 * over NBD. When its cluster has put it out, or its disks do not answer, it brings its arrays back
 * by itself as soon as it can.
 *
 * <p>A process can have several nodes; they share nothing but threads. Commands of {@code
 * mirrorctl} find a node that was given a control socket ({@link NodeConfig#withSocket}), for
 * instance to watch it. Where a message advises {@code --force}, the method with that word does it.
 *
 * <p>Threading: any thread; methods block. Failure: an {@link IOException} says in one sentence
 * what failed, why, and what to do; nothing has changed then, unless a method says otherwise. Run
 * the process with {@code --enable-native-access=ALL-UNNAMED}, as disks are read and written
 * through the C library.
 *
 * <p>Nodes log through SLF4J and {@link System.Logger}; the program chooses where the log goes. A
 * program that uses TLS before it starts its first node has to call {@link
 * io.mirrorctl.net.TlsKeys#keep} first.
 */
public final class MirrorNode implements Closeable {
  private final Node node;

  private MirrorNode(Node node) {
    this.node = node;
  }

  /** Starts a node that has its arrays for itself. */
  public static MirrorNode local(String name) throws IOException {
    return start(NodeConfig.of(name));
  }

  /**
   * Starts a node and joins a cluster, which begins with its first node. Clustered arrays are in
   * use together with the other nodes then, all others by this one alone.
   *
   * @throws IOException if it is not in the cluster, after a minute or two at most
   */
  public static MirrorNode join(ClusterConfig cluster) throws IOException {
    return start(NodeConfig.of(cluster));
  }

  /**
   * The same for programs of the first release.
   *
   * @deprecated {@link ClusterConfig} has moved
   */
  @Deprecated
  @SuppressWarnings("InlineMeSuggester") // nobody's sources are to name the conversion
  public static MirrorNode join(io.mirrorctl.cli.cluster.ClusterConfig cluster) throws IOException {
    return join(cluster.moved());
  }

  /** Starts a node with all that can be set. */
  public static MirrorNode start(NodeConfig config) throws IOException {
    return start(config, Env.system());
  }

  /**
   * The same for programs of the first release.
   *
   * @deprecated {@link NodeConfig} has moved
   */
  @Deprecated
  @SuppressWarnings("InlineMeSuggester") // nobody's sources are to name the conversion
  public static MirrorNode start(io.mirrorctl.cli.daemon.NodeConfig config) throws IOException {
    return start(config.moved());
  }

  static MirrorNode start(NodeConfig config, Env env) throws IOException {
    try {
      return new MirrorNode(Node.start(config, env));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /** The name of the node. */
  public String name() {
    return node.name();
  }

  /**
   * Makes an array of disks that hold nothing, and takes it into use. On a node of a cluster the
   * array is for all nodes: the others {@link #assemble} it.
   *
   * @param wanted its disks named as for {@link #assemble}
   * @return as {@link #device}
   * @throws IOException also if a disk holds anything and {@link NewArray#withForce} does not say
   *     that it may be lost
   */
  public BlockDevice create(NewArray wanted) throws IOException {
    return advising(
        JavaAdvice.CREATE,
        () -> {
          node.create(wanted);
          return device(wanted.name());
        });
  }

  /**
   * Takes an array into use that {@link #create} or {@code mirrorctl create} made.
   *
   * @param array under which name this node is to know it
   * @param disks its members: paths of files or block devices, or {@code nbd://} and {@code
   *     nbds://} URLs; all that the array has
   * @return as {@link #device}
   */
  public BlockDevice assemble(String array, String... disks) throws IOException {
    return startArray(array, disks, false);
  }

  /**
   * Works like {@link #assemble}, but also starts the array if members are missing and no other
   * node is using it. List only the remaining disks. Writes that reached only the missing members
   * are not visible.
   */
  public BlockDevice assembleDegraded(String array, String... disks) throws IOException {
    return startArray(array, disks, true);
  }

  private BlockDevice startArray(String array, String[] disks, boolean degraded)
      throws IOException {
    List<String> names = Arrays.stream(disks).map(Disks::name).toList();
    var _ =
        ask(
            NodeRequest.Assemble.of(array, names).withRun(degraded),
            "--run",
            "MirrorNode.assembleDegraded");
    return device(array);
  }

  /** Sends a request whose error message should name a method instead of a flag. */
  private <T> T ask(NodeRequest<T> request, String flag, String method) throws IOException {
    return advising(new JavaAdvice(Map.of(flag, method)), () -> node.ask(request));
  }

  private static <T> T advising(JavaAdvice advice, Await.Task<T> call) throws IOException {
    try {
      return call.run();
    } catch (ArrayException e) {
      throw advice.rewrite(e);
    } catch (CommandException e) {
      String message = advice.rewrite(e.getMessage());
      throw message.equals(e.getMessage())
          ? e
          : new CommandException(e.code(), message, e.getCause());
    }
  }

  /**
   * An array in use, to be read and written. It stays usable when the array goes out of use and
   * comes back: its requests fail in between, and if something had been written that was not
   * flushed, the next flush does once, as it may be lost. Closing it does nothing.
   */
  public BlockDevice device(String array) throws IOException {
    return node.device(array);
  }

  /**
   * Adds a disk: as a member where one is missing, else as a spare. A member is filled in the
   * background, which {@link #awaitInSync} waits for.
   *
   * @throws IOException also if the disk holds anything
   */
  public DiskChange add(String array, String disk) throws IOException {
    return add(array, disk, false);
  }

  /** As {@link #add}; what the disk holds is lost. */
  public DiskChange addWithForce(String array, String disk) throws IOException {
    return add(array, disk, true);
  }

  private DiskChange add(String array, String disk, boolean force) throws IOException {
    String name = Disks.name(disk);
    return DiskChange.given(
        ask(new NodeRequest.Add(array, name, force), "--force", "MirrorNode.addWithForce"), name);
  }

  /**
   * Fills a new disk, or a spare, while the old one stays in use. When the new one holds all data,
   * the old one is faulty, and {@link #remove} lets go of it.
   *
   * @throws IOException also if the new disk holds anything
   */
  public DiskChange replace(String array, String old, String with) throws IOException {
    return replace(array, old, with, false);
  }

  /** As {@link #replace}; what the new disk holds is lost. */
  public DiskChange replaceWithForce(String array, String old, String with) throws IOException {
    return replace(array, old, with, true);
  }

  private DiskChange replace(String array, String old, String with, boolean force)
      throws IOException {
    String name = Disks.name(with);
    return DiskChange.given(
        ask(
            new NodeRequest.Replace(array, Disks.name(old), name, force),
            "--force",
            "MirrorNode.replaceWithForce"),
        name);
  }

  /**
   * Stops using a member; a spare takes its place.
   *
   * @throws IOException also if no other member holds all data
   */
  public DiskChange fail(String array, String disk) throws IOException {
    String name = Disks.name(disk);
    return DiskChange.failed(node.ask(new NodeRequest.Fail(array, name)), name);
  }

  /** Takes a former member back; only what changed since is copied, if the bitmap still knows. */
  public DiskChange reAdd(String array, String disk) throws IOException {
    String name = Disks.name(disk);
    return DiskChange.given(node.ask(new NodeRequest.ReAdd(array, name)), name);
  }

  /** Lets go of a faulty member or a spare, and closes it. */
  public DiskChange remove(String array, String disk) throws IOException {
    String name = Disks.name(disk);
    return DiskChange.removed(node.ask(new NodeRequest.Remove(array, name)), name);
  }

  /**
   * Waits until every member holds all data.
   *
   * @throws IOException if that is not so in time, or a disk is missing for it
   */
  public ArrayDetail awaitInSync(String array, Duration limit) throws IOException {
    return node.ask(
        new NodeRequest.Wait(
            array, NodeRequest.Wait.Until.IN_SYNC, OptionalLong.of(limit.toMillis())));
  }

  /** Gives an array up here: requests under way end, and its disks are closed. */
  public void stop(String array) throws IOException {
    var _ = node.ask(new NodeRequest.Stop(array));
  }

  /**
   * Offers all arrays of this node over NBD, by their names, also those that come later.
   *
   * @param address {@code host:port}, where port 0 takes a free one, or {@code unix:PATH}
   * @return where clients find them
   */
  public Endpoint serveNbd(String address) throws IOException {
    return node.export(Endpoint.parse(address)).getFirst();
  }

  /**
   * As {@link #serveNbd}, for programs of the first release.
   *
   * @deprecated {@link Endpoint} has moved
   */
  @Deprecated
  public io.mirrorctl.cli.nbd.NbdAddress export(String address) throws IOException {
    return io.mirrorctl.cli.nbd.NbdAddress.of(serveNbd(address));
  }

  /**
   * Calls a listener for each event on this node from now on, in order, on a thread of its own. A
   * listener that is too slow loses events, and is notified of how many.
   *
   * @return ends that when it is closed; the end of the node does, too
   */
  public Closeable onEvent(Consumer<NodeEvent> listener) {
    return node.listen(listener);
  }

  /**
   * As {@link #onEvent}, for programs of the first release.
   *
   * @deprecated {@link NodeEvent} has moved
   */
  @Deprecated
  public Closeable listen(Consumer<io.mirrorctl.cli.daemon.NodeEvent> listener) {
    return onEvent(event -> listener.accept(io.mirrorctl.cli.daemon.NodeEvent.of(event)));
  }

  /**
   * Returns the problems of this node and its cluster, without waiting for a disk or for ZooKeeper.
   */
  public Health health() throws IOException {
    return node.ask(new NodeRequest.Problems());
  }

  /** An array in use: its state, its disks, what is being copied. */
  public ArrayDetail detail(String array) throws IOException {
    return node.ask(new NodeRequest.Detail(array));
  }

  /**
   * As {@link #detail}, for programs of the first release.
   *
   * @deprecated {@link ArrayDetail} has moved
   */
  @Deprecated
  public io.mirrorctl.cli.daemon.ArrayDetail status(String array) throws IOException {
    return io.mirrorctl.cli.daemon.ArrayDetail.of(detail(array));
  }

  /**
   * The cluster as this node knows it.
   *
   * @throws IOException also if the node belongs to none
   */
  public ClusterMembers cluster() throws IOException {
    return node.ask(new NodeRequest.Members());
  }

  /**
   * As {@link #cluster}, for programs of the first release.
   *
   * @deprecated {@link ClusterMembers} has moved
   */
  @Deprecated
  public io.mirrorctl.cli.cluster.ClusterMembers members() throws IOException {
    return io.mirrorctl.cli.cluster.ClusterMembers.of(cluster());
  }

  /** As a killed process would end: see {@link TestCluster#kill}. */
  void kill() {
    node.kill();
  }

  /**
   * Stops the arrays and leaves the cluster; takes no longer than about a minute where ZooKeeper or
   * a disk does not answer.
   *
   * @throws IOException if something was not left as it should; all is closed, and the others take
   *     care of it
   */
  @Override
  public void close() throws IOException {
    node.close();
  }
}

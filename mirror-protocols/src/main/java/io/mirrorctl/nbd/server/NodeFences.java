package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.nbd.DiskClient;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.server.FenceState.Node;
import io.mirrorctl.net.Line;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * Which clients may use the disk of a disk server (docs/protocols/fencing.md): nodes of one cluster
 * at a time, none of them once it is fenced, or one client that is no node; and others that only
 * read.
 *
 * <p>A node that comes in a new life is fenced in all earlier ones by that. Nothing is answered
 * before it is durable, and before the victim's last request has returned from the disk.
 *
 * <p>Not covered: a state file that is removed or restored from a backup; what the disk does late
 * by itself, for instance because it is remote again; a client that returns after another one has
 * written, if it does not identify itself, or the server was restarted since.
 *
 * <p>Threading: safe from any thread; {@link #identify}, {@link #fence}, {@link #cut}, {@link
 * #isReadOnlyFor} and {@link #admit} block.
 */
public final class NodeFences {
  private static final System.Logger LOG = System.getLogger(NodeFences.class.getName());

  /** Far more nodes than have any business here. */
  private static final int MOST_NODES = 4096;

  /** How often to look whether somebody in the way has gone. */
  private static final long LOOK_AGAIN_NANOS = TimeUnit.MILLISECONDS.toNanos(20);

  private final FenceState state;
  private final UUID storage;
  private final boolean anonymousWriters;
  private final Ticker ticker;
  private final Duration limit;

  /** The highest incarnation of each node that is refused. */
  @GuardedBy("this")
  private final SortedMap<Node, Long> fenced;

  @GuardedBy("this")
  private final DiskUsers<Session> users = new DiskUsers<>();

  /** Guards the file. What is written was taken under it, so it never goes back. */
  private final ReentrantLock writing = new ReentrantLock();

  @GuardedBy("writing")
  private SortedMap<Node, Long> written;

  private NodeFences(
      FenceState state,
      SortedMap<Node, Long> fenced,
      UUID storage,
      boolean anonymousWriters,
      Ticker ticker,
      Duration limit) {
    this.state = state;
    this.fenced = new TreeMap<>(fenced);
    this.written = new TreeMap<>(fenced);
    this.storage = storage;
    this.anonymousWriters = anonymousWriters;
    this.ticker = ticker;
    this.limit = limit;
  }

  /**
   * What an earlier server of this disk has fenced stays so.
   *
   * @param file where it is kept; made when the first node comes
   * @param storage stays the same for as long as nothing that was written is lost
   * @param anonymousWriters whether clients that are no nodes may write although nodes have used
   *     the disk, as long as none is connected
   * @param limit how long a fence waits for the victim's last requests, and a node for clients to
   *     go that are none
   * @throws IOException if the file cannot be used
   */
  public static NodeFences load(
      Path file, UUID storage, boolean anonymousWriters, Ticker ticker, Duration limit)
      throws IOException {
    var state = new FenceState(file);
    SortedMap<Node, Long> fenced = state.read();
    state.reserve();
    return new NodeFences(state, fenced, storage, anonymousWriters, ticker, limit);
  }

  /** Shows clients whether what they wrote is still there: see {@link #load}. */
  UUID storage() {
    return storage;
  }

  /** A client was refused. */
  static final class RefusedException extends Exception {
    private static final long serialVersionUID = 1L;

    RefusedException(String message) {
      super(message);
    }
  }

  /**
   * A client says which node it is. Its earlier lives are over, unless a client that is not a node
   * keeps it out: then nothing changes, so that the disk does not count as one of a cluster.
   *
   * @throws RefusedException if it may not use the disk
   * @throws IOException if what it changes cannot be kept, or not yet be relied on
   */
  void identify(NodeIdentity who) throws RefusedException, IOException, InterruptedException {
    synchronized (this) {
      checkNotFenced(who);
      checkRoom(who);
      if (stranger(who).isPresent()) {
        return;
      }
    }
    refuseEarlierLives(who);
  }

  /** A client that writes and is not a node of any cluster. */
  @GuardedBy("this")
  private Optional<DiskUsers.Present<Session>> stranger(NodeIdentity who) {
    return users.inTheWayOf(new DiskClient.Member(who)).stream()
        .filter(other -> !(other.client() instanceof DiskClient.Member))
        .findFirst();
  }

  private static String inTheWay(DiskUsers.Present<Session> other) {
    return "%s has it open for writing, from %s; stop that one first"
        .formatted(other.client(), other.connection().peer());
  }

  private void refuseEarlierLives(NodeIdentity who) throws IOException, InterruptedException {
    refuseUpTo(
        List.of(who.peer(who.node(), Math.max(0, who.incarnation() - 1))), "it is back as " + who);
  }

  /**
   * Refuses nodes from now on, each in this life and all before it.
   *
   * @throws RefusedException if it is not the asker's to say that; nobody is refused then
   * @throws IOException if it cannot be kept, or requests of a victim have not returned yet; they
   *     are refused all the same
   */
  void fence(NodeIdentity asker, List<NodeIdentity> victims)
      throws RefusedException, IOException, InterruptedException {
    for (NodeIdentity victim : victims) {
      if (!asker.cluster().equals(victim.cluster())) {
        throw new RefusedException("%s is none of your cluster's".formatted(victim));
      }
      if (asker.node() == victim.node() && victim.incarnation() >= asker.incarnation()) {
        throw new RefusedException("%s cannot fence itself".formatted(asker));
      }
    }
    synchronized (this) {
      checkNotFenced(asker);
      Optional<DiskUsers.Present<Session>> stranger = stranger(asker);
      if (stranger.isPresent()) {
        throw new RefusedException(inTheWay(stranger.get()));
      }
      for (NodeIdentity victim : victims) {
        checkRoom(victim);
      }
    }
    refuseUpTo(victims, "fenced by " + asker);
    if (victims.size() == 1) { // else a node has come, and reports all that are gone
      LOG.log(Level.INFO, "{0} is fenced, by {1}", victims.getFirst(), asker);
    }
  }

  private void refuseUpTo(List<NodeIdentity> last, String why)
      throws IOException, InterruptedException {
    Map<Session, NodeIdentity> victims = new HashMap<>();
    synchronized (this) {
      for (NodeIdentity each : last) {
        long _ = fenced.merge(node(each), each.incarnation(), Math::max);
      }
      for (DiskUsers.Present<Session> user : users.all()) {
        if (user.client() instanceof DiskClient.Member(NodeIdentity node)
            && last.stream().anyMatch(each -> isUpTo(node, each))) {
          victims.put(user.connection(), node);
        }
      }
    }
    victims.keySet().forEach(session -> session.cut("closed, " + why, Level.INFO));
    keep();
    awaitOver(victims);
  }

  /**
   * Ends sessions that a node of the asker's cluster has lost. That node may begin later ones, and
   * it sends nothing more through these, so nothing has to be kept.
   *
   * @param last this session, and the earlier ones of its device
   * @throws RefusedException if the asker is fenced, or the sessions are not of its cluster
   * @throws IOException if their requests have not returned yet
   */
  void cut(NodeIdentity asker, SessionId last)
      throws RefusedException, IOException, InterruptedException {
    Map<Session, NodeIdentity> victims = new HashMap<>();
    synchronized (this) {
      checkNotFenced(asker);
      for (DiskUsers.Present<Session> user : users.all()) {
        if (!user.connection().isUpTo(last)) {
          continue;
        }
        if (!(user.client() instanceof DiskClient.Member(NodeIdentity node))
            || !node.cluster().equals(asker.cluster())) {
          throw new RefusedException("%s is none of your cluster's".formatted(user.client()));
        }
        victims.put(user.connection(), node);
      }
    }
    String why = "closed, %s reports that its client has lost it".formatted(asker);
    victims.keySet().forEach(session -> session.cut(why, Level.INFO));
    awaitOver(victims);
  }

  private void awaitOver(Map<Session, NodeIdentity> victims)
      throws IOException, InterruptedException {
    long until = ticker.read() + limit.toNanos();
    for (Map.Entry<Session, NodeIdentity> victim : victims.entrySet()) {
      if (!victim.getKey().awaitOver(until - ticker.read())) {
        throw new IOException("requests of %s are still in the disk".formatted(victim.getValue()));
      }
    }
  }

  private void keep() throws IOException {
    writing.lock();
    try {
      SortedMap<Node, Long> now;
      synchronized (this) {
        now = new TreeMap<>(fenced);
      }
      if (!now.equals(written)) {
        state.write(now);
        written = now;
      }
    } catch (IOException e) {
      throw new IOException("%s cannot be written: %s".formatted(state.file(), e), e);
    } finally {
      writing.unlock();
    }
  }

  private static boolean isUpTo(NodeIdentity who, NodeIdentity last) {
    return node(who).equals(node(last)) && who.incarnation() <= last.incarnation();
  }

  private static Node node(NodeIdentity who) {
    return new Node(who.cluster(), who.node());
  }

  @GuardedBy("this")
  private void checkNotFenced(NodeIdentity who) throws RefusedException {
    Long last = fenced.get(node(who));
    if (last != null && who.incarnation() <= last) {
      throw new RefusedException("%s is fenced here: up to incarnation %d".formatted(who, last));
    }
  }

  @GuardedBy("this")
  private void checkRoom(NodeIdentity who) throws RefusedException {
    if (fenced.size() >= MOST_NODES && !fenced.containsKey(node(who))) {
      throw new RefusedException(
          ("the limit of %d nodes that have used the disk is reached; stop all nodes that"
                  + " may have the disk open, then remove %s and restart this server. Removing the"
                  + " file earlier could let a fenced node corrupt the disk")
              .formatted(MOST_NODES, state.file()));
    }
  }

  /**
   * Whether a client is only let read: it says that it wants no more, or it says nothing of itself
   * and would not be the only one to write. It may have lost the connection by which it wrote, and
   * come back before its end was seen here; so it is waited for a while whether that one ends.
   *
   * @param arrival when the client connected, by the ticker
   * @param nanos how long it may wait
   */
  boolean isReadOnlyFor(DiskClient client, long arrival, long nanos) throws InterruptedException {
    if (!(client instanceof DiskClient.Unknown)) {
      return client instanceof DiskClient.Single single && !single.writes();
    }
    synchronized (this) {
      if (isKeptForNodes()) {
        return true;
      }
      return !awaitWay(client, nanos, other -> isThere(other, arrival));
    }
  }

  /** Whether a writer is surely another client than one that says nothing and came later. */
  private static boolean isThere(DiskUsers.Present<Session> writer, long arrival) {
    Line line = writer.connection().line();
    return writer.client() instanceof DiskClient.Single
        ? line.wasOpenAfter(arrival)
        : line.isHeldAfter(arrival);
  }

  /** Nodes use the disk, or have, and may come back any time. */
  @GuardedBy("this")
  private boolean isKeptForNodes() {
    return users.hasNode() || (!fenced.isEmpty() && !anonymousWriters);
  }

  /**
   * Counts a session in, until {@link #ended}. A client that is to write waits a while for others
   * to go that are no nodes: most only look, and the connection of one that died ends soon.
   *
   * @param writer whether the handshake granted it write access
   * @param arrival when it connected, by the ticker
   * @param nanos how long it may wait
   * @return why not; null if it is
   */
  @Nullable String admit(
      Session session, DiskClient client, boolean writer, long arrival, long nanos)
      throws InterruptedException {
    synchronized (this) {
      String obstacle = writer ? obstacle(client, arrival, nanos) : null;
      if (obstacle != null) {
        return obstacle;
      }
      users.add(session, client, writer);
    }
    boolean admitted = false;
    try {
      if (client instanceof DiskClient.Member(NodeIdentity node)) {
        refuseEarlierLives(node);
      }
      admitted = true;
      return null;
    } catch (IOException e) {
      return e.getMessage();
    } finally {
      if (!admitted) {
        ended(session);
      }
    }
  }

  @GuardedBy("this")
  private @Nullable String obstacle(DiskClient client, long arrival, long nanos)
      throws InterruptedException {
    var _ =
        awaitWay(
            client,
            nanos,
            other ->
                other.client() instanceof DiskClient.Member
                    && other.connection().line().wasOpenAfter(arrival));
    if (client instanceof DiskClient.Member(NodeIdentity node)) {
      try {
        checkNotFenced(node);
      } catch (RefusedException e) {
        return e.getMessage();
      }
    }
    Optional<DiskUsers.Present<Session>> other = users.inTheWayOf(client).stream().findFirst();
    if (other.isPresent()) {
      return inTheWay(other.get());
    }
    Optional<DiskClient> successor = users.successorOf(client);
    if (successor.isPresent()) {
      return "%s has written to it since %s lost its connection, and has to open it anew"
          .formatted(successor.get(), client);
    }
    if (!(client instanceof DiskClient.Member) && isKeptForNodes()) {
      return "nodes of a cluster have used it, so it is kept for them; start its server with"
          + " --allow-anonymous if no node is to come back";
    }
    return null;
  }

  /**
   * Waits until the users that keep the client from writing have gone.
   *
   * @param stays whether there is no use in waiting for one
   * @return whether they have gone
   */
  @GuardedBy("this")
  private boolean awaitWay(
      DiskClient client, long nanos, Predicate<DiskUsers.Present<Session>> stays)
      throws InterruptedException {
    long until = ticker.read() + Math.min(nanos, limit.toNanos());
    Set<Line> probed = new HashSet<>();
    try {
      while (true) {
        List<DiskUsers.Present<Session>> others = users.inTheWayOf(client);
        long left = until - ticker.read();
        if (others.isEmpty() || left <= 0 || others.stream().anyMatch(stays)) {
          return others.isEmpty();
        }
        for (DiskUsers.Present<Session> other : others) {
          Line line = other.connection().line();
          if (probed.add(line)) {
            line.probe(true);
          }
          line.askWhetherOpen();
          if (line.isUnanswered()) {
            other.connection().cut("closed, its host does not answer", Level.WARNING);
          }
        }
        TimeUnit.NANOSECONDS.timedWait(this, Math.min(left, LOOK_AGAIN_NANOS));
      }
    } finally {
      probed.forEach(line -> line.probe(false));
    }
  }

  /** The session has no thread any more. */
  synchronized void ended(Session session) {
    users.remove(session);
    notifyAll();
  }
}

package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.server.FencedNodesFile.Node;
import io.mirrorctl.net.PeerSocket;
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
 * The access control of a disk server, which decides which clients may use the disk
 * (docs/protocols/fencing.md). Write access belongs either to the unfenced nodes of one cluster or
 * to a single client that is not a node. Other clients may only read.
 *
 * <p>When a node connects with a new incarnation, all earlier incarnations of that node are fenced.
 * The server acknowledges a fence only when the fence is durable and the disk has completed the
 * fenced node's last request.
 *
 * <p>Fencing is ineffective if the state file is removed or restored from a backup. Fencing also
 * cannot stop writes that are delayed inside the disk, as can happen if the disk is itself a remote
 * device. When a client reconnects, the server normally detects whether another client has written
 * in the meantime. Intervening writes go undetected if the reconnecting client is anonymous or the
 * server has restarted.
 *
 * <p>Threading: thread-safe. The methods {@link #identify}, {@link #fence}, {@link #cut}, {@link
 * #isReadOnlyFor} and {@link #admit} may block.
 */
public final class DiskFencingEnforcer {
  private static final System.Logger LOG = System.getLogger(DiskFencingEnforcer.class.getName());

  /** The maximum number of recorded nodes, far more than would legitimately use one disk. */
  private static final int MAX_NODES = 4096;

  /** The interval between checks of whether a conflicting client has disconnected. */
  private static final long POLL_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(20);

  private final FencedNodesFile state;
  private final UUID storage;
  private final boolean anonymousWriters;
  private final Ticker ticker;
  private final Duration limit;

  /** The highest fenced incarnation of each node. */
  @GuardedBy("this")
  private final SortedMap<Node, Long> fenced;

  @GuardedBy("this")
  private final DiskClientRegistry<NbdTransmissionSession> users = new DiskClientRegistry<>();

  /**
   * Guards the state file. The state to be written is copied under this lock, so the file never
   * reverts to an older state.
   */
  private final ReentrantLock writing = new ReentrantLock();

  @GuardedBy("writing")
  private SortedMap<Node, Long> written;

  private DiskFencingEnforcer(
      FencedNodesFile state,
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
   * Loads the stored fences, so that a fenced node stays fenced across restarts of the disk server.
   *
   * @param file the state file, which is created when the first node connects
   * @param storage the storage ID, which stays the same as long as no written data has been lost
   * @param anonymousWriters whether non-node clients may write to a disk that nodes have used; they
   *     may never write when a node is connected
   * @param limit how long a fence waits for the victim's last requests, and how long a node waits
   *     for non-node clients to disconnect
   * @throws IOException if the file cannot be used
   */
  public static DiskFencingEnforcer load(
      Path file, UUID storage, boolean anonymousWriters, Ticker ticker, Duration limit)
      throws IOException {
    var state = new FencedNodesFile(file);
    SortedMap<Node, Long> fenced = state.read();
    state.reserve();
    return new DiskFencingEnforcer(state, fenced, storage, anonymousWriters, ticker, limit);
  }

  /**
   * Returns the storage ID, which changes if written data may have been lost; see {@link #load}.
   */
  UUID storage() {
    return storage;
  }

  /** Signals that a client was refused. */
  static final class RefusedException extends Exception {
    private static final long serialVersionUID = 1L;

    RefusedException(String message) {
      super(message);
    }
  }

  /**
   * Records which cluster node a client is, and fences that node's earlier incarnations. If a
   * client outside any cluster has the disk open for writing, this method records nothing.
   * Recording a node would reserve the disk for a cluster while the outside client is still using
   * it.
   *
   * @throws RefusedException if the node may not use the disk
   * @throws IOException if the change cannot be stored, or requests of an earlier incarnation are
   *     still in flight
   */
  void identify(NodeIdentity who) throws RefusedException, IOException, InterruptedException {
    synchronized (this) {
      checkNotFenced(who);
      checkRoom(who);
      if (nonNodeWriter(who).isPresent()) {
        return;
      }
    }
    fenceEarlierIncarnations(who);
  }

  /** Returns a connected writer that is not a node of any cluster. */
  @GuardedBy("this")
  private Optional<DiskClientRegistry.Present<NbdTransmissionSession>> nonNodeWriter(
      NodeIdentity who) {
    return users.conflictingWriters(new DiskClientIdentity.Member(who)).stream()
        .filter(other -> !(other.client() instanceof DiskClientIdentity.Member))
        .findFirst();
  }

  private static String conflictMessage(DiskClientRegistry.Present<NbdTransmissionSession> other) {
    return "%s has the disk open for writing, from %s; stop that client first"
        .formatted(other.client(), other.connection().peer());
  }

  private void fenceEarlierIncarnations(NodeIdentity who) throws IOException, InterruptedException {
    fenceUpTo(
        List.of(who.peer(who.node(), Math.max(0, who.incarnation() - 1))),
        "the node has reconnected as " + who);
  }

  /**
   * Fences the given incarnation of each node, along with all earlier incarnations of that node.
   *
   * @throws RefusedException if the requester is not allowed to fence these nodes, in which case no
   *     node is fenced
   * @throws IOException if the fence cannot be stored, or requests of a victim are still in flight;
   *     the nodes are fenced nevertheless
   */
  void fence(NodeIdentity asker, List<NodeIdentity> victims)
      throws RefusedException, IOException, InterruptedException {
    for (NodeIdentity victim : victims) {
      if (!asker.cluster().equals(victim.cluster())) {
        throw new RefusedException("%s does not belong to your cluster".formatted(victim));
      }
      if (asker.node() == victim.node() && victim.incarnation() >= asker.incarnation()) {
        throw new RefusedException("%s cannot fence itself".formatted(asker));
      }
    }
    synchronized (this) {
      checkNotFenced(asker);
      Optional<DiskClientRegistry.Present<NbdTransmissionSession>> stranger = nonNodeWriter(asker);
      if (stranger.isPresent()) {
        throw new RefusedException(conflictMessage(stranger.get()));
      }
      for (NodeIdentity victim : victims) {
        checkRoom(victim);
      }
    }
    fenceUpTo(victims, "fenced by " + asker);
    // A request with several victims is not logged, because it comes from a newly connected node
    // that reports all dead nodes.
    if (victims.size() == 1) {
      LOG.log(Level.INFO, "{0} was fenced by {1}", victims.getFirst(), asker);
    }
  }

  private void fenceUpTo(List<NodeIdentity> last, String why)
      throws IOException, InterruptedException {
    Map<NbdTransmissionSession, NodeIdentity> victims = new HashMap<>();
    synchronized (this) {
      for (NodeIdentity each : last) {
        long _ = fenced.merge(node(each), each.incarnation(), Math::max);
      }
      for (DiskClientRegistry.Present<NbdTransmissionSession> user : users.all()) {
        if (user.client() instanceof DiskClientIdentity.Member(NodeIdentity node)
            && last.stream().anyMatch(each -> isUpTo(node, each))) {
          victims.put(user.connection(), node);
        }
      }
    }
    victims.keySet().forEach(session -> session.cut("closed, " + why, Level.INFO));
    persist();
    awaitOver(victims);
  }

  /**
   * Terminates sessions whose client has lost its connection. The client must be a node in the
   * requester's cluster. The termination is not recorded in the state file, because the node no
   * longer uses the lost sessions and is allowed to open new ones.
   *
   * @param last the latest session to terminate; the earlier sessions of the same client device are
   *     terminated too
   * @throws RefusedException if the requester is fenced, or the sessions belong to another cluster
   * @throws IOException if requests of those sessions are still in flight
   */
  void cut(NodeIdentity asker, SessionId last)
      throws RefusedException, IOException, InterruptedException {
    Map<NbdTransmissionSession, NodeIdentity> victims = new HashMap<>();
    synchronized (this) {
      checkNotFenced(asker);
      for (DiskClientRegistry.Present<NbdTransmissionSession> user : users.all()) {
        if (!user.connection().isUpTo(last)) {
          continue;
        }
        if (!(user.client() instanceof DiskClientIdentity.Member(NodeIdentity node))
            || !node.cluster().equals(asker.cluster())) {
          throw new RefusedException("%s does not belong to your cluster".formatted(user.client()));
        }
        victims.put(user.connection(), node);
      }
    }
    String why = "closed because %s reports that the client has lost this session".formatted(asker);
    victims.keySet().forEach(session -> session.cut(why, Level.INFO));
    awaitOver(victims);
  }

  private void awaitOver(Map<NbdTransmissionSession, NodeIdentity> victims)
      throws IOException, InterruptedException {
    long until = ticker.read() + limit.toNanos();
    for (Map.Entry<NbdTransmissionSession, NodeIdentity> victim : victims.entrySet()) {
      if (!victim.getKey().awaitOver(until - ticker.read())) {
        throw new IOException(
            "requests of %s are still in flight on the disk".formatted(victim.getValue()));
      }
    }
  }

  private void persist() throws IOException {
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
      throw new RefusedException(
          "%s is fenced on this server, up to incarnation %d".formatted(who, last));
    }
  }

  @GuardedBy("this")
  private void checkRoom(NodeIdentity who) throws RefusedException {
    if (fenced.size() >= MAX_NODES && !fenced.containsKey(node(who))) {
      throw new RefusedException(
          ("the limit of %d nodes that have used the disk is reached; stop all nodes that"
                  + " may have the disk open, then remove %s and restart this server. Removing the"
                  + " file earlier could let a fenced node corrupt the disk")
              .formatted(MAX_NODES, state.file()));
    }
  }

  /**
   * Returns whether a client gets read-only access. Access is read-only if the client asks for it.
   * An anonymous client also gets read-only access if another writer is connected or the disk is
   * reserved for nodes. The connected writer may in fact be the same anonymous client, on an old
   * connection that has broken. This method therefore waits a limited time for the existing
   * writer's connection to end.
   *
   * @param arrival the ticker time at which the client connected
   * @param nanos the maximum time to wait
   */
  boolean isReadOnlyFor(DiskClientIdentity client, long arrival, long nanos)
      throws InterruptedException {
    if (!(client instanceof DiskClientIdentity.Unknown)) {
      return client instanceof DiskClientIdentity.Single single && !single.writes();
    }
    synchronized (this) {
      if (isReservedForNodes()) {
        return true;
      }
      return !awaitConflictingWriters(client, nanos, other -> isDifferentClient(other, arrival));
    }
  }

  /**
   * Returns whether a new anonymous client is known not to be the existing writer reconnecting. A writer that was still active after the anonymous client connected cannot be
   * the same client. The {@code arrival} parameter is the time at which the anonymous client
   * connected.
   */
  private static boolean isDifferentClient(
      DiskClientRegistry.Present<NbdTransmissionSession> writer, long arrival) {
    PeerSocket line = writer.connection().line();
    return writer.client() instanceof DiskClientIdentity.Single
        ? line.wasOpenAfter(arrival)
        : line.wasAliveAfter(arrival);
  }

  /**
   * Returns whether the disk is reserved for cluster nodes. It is reserved while nodes use it. Unless anonymous writers are allowed, it stays reserved afterwards, because the nodes may return at any time.
   */
  @GuardedBy("this")
  private boolean isReservedForNodes() {
    return users.hasNode() || (!fenced.isEmpty() && !anonymousWriters);
  }

  /**
   * Admits a session, which stays registered until {@link #ended} is called. If a writer conflicts
   * with clients that are not cluster nodes, this method waits a limited time for them to
   * disconnect. The wait is usually short, because most conflicting clients are only probing the
   * disk, and a dead client's connection soon ends.
   *
   * @param writer whether the handshake granted the client write access
   * @param arrival the ticker time at which the client connected
   * @param nanos the maximum time to wait
   * @return the reason for refusing the session, or null if it is admitted
   */
  @Nullable String admit(
      NbdTransmissionSession session,
      DiskClientIdentity client,
      boolean writer,
      long arrival,
      long nanos)
      throws InterruptedException {
    synchronized (this) {
      String obstacle = writer ? refusalReason(client, arrival, nanos) : null;
      if (obstacle != null) {
        return obstacle;
      }
      users.add(session, client, writer);
    }
    boolean admitted = false;
    try {
      if (client instanceof DiskClientIdentity.Member(NodeIdentity node)) {
        fenceEarlierIncarnations(node);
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
  private @Nullable String refusalReason(DiskClientIdentity client, long arrival, long nanos)
      throws InterruptedException {
    var _ =
        awaitConflictingWriters(
            client,
            nanos,
            other ->
                other.client() instanceof DiskClientIdentity.Member
                    && other.connection().line().wasOpenAfter(arrival));
    if (client instanceof DiskClientIdentity.Member(NodeIdentity node)) {
      try {
        checkNotFenced(node);
      } catch (RefusedException e) {
        return e.getMessage();
      }
    }
    Optional<DiskClientRegistry.Present<NbdTransmissionSession>> other =
        users.conflictingWriters(client).stream().findFirst();
    if (other.isPresent()) {
      return conflictMessage(other.get());
    }
    Optional<DiskClientIdentity> successor = users.successorOf(client);
    if (successor.isPresent()) {
      return "%s has written to the disk since %s lost its connection; the disk has to be opened again"
          .formatted(successor.get(), client);
    }
    if (!(client instanceof DiskClientIdentity.Member) && isReservedForNodes()) {
      return "nodes of a cluster have used the disk, so it is reserved for them; start its"
          + " server with --allow-anonymous if no node will use it again";
    }
    return null;
  }

  /**
   * Waits until the writers that conflict with the client have disconnected.
   *
   * @param stays returns true for a writer that is not expected to disconnect, which ends the wait
   * @return whether all conflicting writers have disconnected
   */
  @GuardedBy("this")
  private boolean awaitConflictingWriters(
      DiskClientIdentity client,
      long nanos,
      Predicate<DiskClientRegistry.Present<NbdTransmissionSession>> stays)
      throws InterruptedException {
    long until = ticker.read() + Math.min(nanos, limit.toNanos());
    Set<PeerSocket> probed = new HashSet<>();
    try {
      while (true) {
        List<DiskClientRegistry.Present<NbdTransmissionSession>> others =
            users.conflictingWriters(client);
        long left = until - ticker.read();
        if (others.isEmpty() || left <= 0 || others.stream().anyMatch(stays)) {
          return others.isEmpty();
        }
        for (DiskClientRegistry.Present<NbdTransmissionSession> other : others) {
          PeerSocket line = other.connection().line();
          if (probed.add(line)) {
            line.probe(true);
          }
          line.requestOpenCheck();
          if (line.isUnresponsive()) {
            other.connection().cut("closed because the client's host does not respond", Level.WARNING);
          }
        }
        TimeUnit.NANOSECONDS.timedWait(this, Math.min(left, POLL_INTERVAL_NANOS));
      }
    } finally {
      probed.forEach(line -> line.probe(false));
    }
  }

  /** Unregisters a session whose threads have all finished. */
  synchronized void ended(NbdTransmissionSession session) {
    users.remove(session);
    notifyAll();
  }
}

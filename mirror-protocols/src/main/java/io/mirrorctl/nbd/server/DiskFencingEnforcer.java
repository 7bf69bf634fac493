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
 * <p>A pool has one instance for all its files. Only the nodes of the cluster that owns the pool
 * may write, so the writers of a file never conflict with each other or with those of another file.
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
 * <p>Threading: thread-safe. The methods {@link #identify}, {@link #fence}, {@link
 * #terminateSessions}, {@link #isReadOnlyFor} and {@link #admit} may block.
 */
public final class DiskFencingEnforcer {
  private static final System.Logger LOG = System.getLogger(DiskFencingEnforcer.class.getName());

  /**
   * The maximum number of nodes in the state file. The limit is far higher than the number of nodes
   * that would legitimately use one disk.
   */
  private static final int MAX_NODES = 4096;

  /** The interval between checks of whether a conflicting client has disconnected. */
  private static final long POLL_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(20);

  /** The clients that may write. */
  private enum Writers {
    /** Any client, but one that is not a node only while no node is connected. */
    ANY,
    /** Any client until a node has connected, and only nodes afterwards. */
    NODES_ONCE_USED,
    /** Only the nodes of the {@link #owner}. */
    OWNER
  }

  private final FencedNodesFile stateFile;
  private final UUID storageId;
  private final Writers writers;
  private final Ticker ticker;
  private final Duration timeout;

  /** The highest fenced incarnation of each node. */
  @GuardedBy("this")
  private final SortedMap<Node, Long> fenced;

  @GuardedBy("this")
  private final DiskClientRegistry<NbdTransmissionSession> clients = new DiskClientRegistry<>();

  /**
   * Guards the state file. A thread takes its snapshot of the fences while it holds this lock, so
   * an older snapshot never overwrites a newer one in the file.
   */
  private final ReentrantLock persistLock = new ReentrantLock();

  @GuardedBy("persistLock")
  private SortedMap<Node, Long> persisted;

  /** The cluster that owns the pool, if the storage is a pool and has been claimed. */
  @GuardedBy("this")
  private Optional<UUID> owner = Optional.empty();

  /** Whether the storage has been given up, so that the state file must not be written. */
  private volatile boolean closed;

  private DiskFencingEnforcer(
      FencedNodesFile stateFile,
      SortedMap<Node, Long> fenced,
      UUID storageId,
      Writers writers,
      Ticker ticker,
      Duration timeout) {
    this.stateFile = stateFile;
    this.fenced = new TreeMap<>(fenced);
    this.persisted = new TreeMap<>(fenced);
    this.storageId = storageId;
    this.writers = writers;
    this.ticker = ticker;
    this.timeout = timeout;
  }

  /**
   * Loads the stored fences, so that a fenced node stays fenced across restarts of the disk server.
   *
   * @param file the state file, which is created when the first node connects
   * @param storageId the storage ID, which stays the same as long as no written data has been lost
   * @param allowAnonymousWriters whether non-node clients may write to a disk that nodes have used;
   *     such clients are never allowed to write while a node is connected
   * @param timeout how long a fence waits for the fenced node's last requests, and how long a node
   *     waits for non-node clients to disconnect
   * @throws IOException if the file cannot be used
   */
  public static DiskFencingEnforcer load(
      Path file, UUID storageId, boolean allowAnonymousWriters, Ticker ticker, Duration timeout)
      throws IOException {
    Writers writers = allowAnonymousWriters ? Writers.ANY : Writers.NODES_ONCE_USED;
    return load(file, storageId, writers, ticker, timeout);
  }

  /** Loads the fences of a pool, which admits no writer until {@link #restrictTo} is called. */
  static DiskFencingEnforcer loadForPool(Path file, UUID storageId, Ticker ticker, Duration timeout)
      throws IOException {
    return load(file, storageId, Writers.OWNER, ticker, timeout);
  }

  private static DiskFencingEnforcer load(
      Path file, UUID storageId, Writers writers, Ticker ticker, Duration timeout)
      throws IOException {
    var stateFile = new FencedNodesFile(file);
    SortedMap<Node, Long> fenced = stateFile.read();
    stateFile.reserve();
    return new DiskFencingEnforcer(stateFile, fenced, storageId, writers, ticker, timeout);
  }

  /** Returns an instance for an unavailable pool, which tells all nodes to try again later. */
  static DiskFencingEnforcer withoutStorage(Ticker ticker) {
    var none =
        new DiskFencingEnforcer(
            new FencedNodesFile(Path.of("")),
            new TreeMap<>(),
            new UUID(0, 0),
            Writers.OWNER,
            ticker,
            Duration.ZERO);
    none.close();
    return none;
  }

  /** Stops admitting nodes, and waits until the state file is no longer being written. */
  void close() {
    persistLock.lock();
    try {
      closed = true;
    } finally {
      persistLock.unlock();
    }
  }

  private void checkOpen() throws IOException {
    if (closed) {
      throw new IOException("the pool is unavailable");
    }
  }

  /**
   * Sets the owner of a pool.
   *
   * @param cluster the only cluster whose nodes are admitted from now on, if any
   * @return false if nodes of a different cluster have files open, in which case nothing changes
   */
  synchronized boolean restrictTo(Optional<UUID> cluster) {
    if (cluster.isPresent()) {
      var newcomer = new DiskClientIdentity.Member(new NodeIdentity(cluster.get(), 1, 0));
      if (!clients.conflictingWriters(newcomer).isEmpty()) {
        return false;
      }
    }
    owner = cluster;
    return true;
  }

  /** Returns whether an incarnation has been fenced. */
  synchronized boolean isFenced(NodeIdentity identity) {
    return identity.incarnation() <= fenced.getOrDefault(node(identity), -1L);
  }

  /**
   * Returns the storage ID, which changes if written data may have been lost; see {@link #load}.
   */
  UUID storageId() {
    return storageId;
  }

  /** Signals that a client was refused. */
  static final class RefusedException extends Exception {
    private static final long serialVersionUID = 1L;

    RefusedException(String message) {
      super(message);
    }
  }

  /**
   * Registers a client as a cluster node, and fences that node's earlier incarnations. If a client
   * outside any cluster has the disk open for writing, this method does not record the node.
   * Recording a node would reserve the disk for a cluster while the outside client is still using
   * it.
   *
   * @throws RefusedException if the node may not use the disk
   * @throws IOException if the change cannot be stored, or requests of an earlier incarnation are
   *     still in flight
   */
  void identify(NodeIdentity identity) throws RefusedException, IOException, InterruptedException {
    checkOpen();
    synchronized (this) {
      checkOwner(identity);
      checkNotFenced(identity);
      checkNodeLimit(identity);
      if (nonNodeWriter(identity).isPresent()) {
        return;
      }
    }
    fenceEarlierIncarnations(identity);
  }

  /** Returns a connected writer that is not a node of any cluster. */
  @GuardedBy("this")
  private Optional<DiskClientRegistry.ConnectedClient<NbdTransmissionSession>> nonNodeWriter(
      NodeIdentity identity) {
    return clients.conflictingWriters(new DiskClientIdentity.Member(identity)).stream()
        .filter(other -> !(other.client() instanceof DiskClientIdentity.Member))
        .findFirst();
  }

  private static String conflictMessage(
      DiskClientRegistry.ConnectedClient<NbdTransmissionSession> other) {
    return "%s has the disk open for writing, from %s; stop that client first"
        .formatted(other.client(), other.connection().peer());
  }

  private void fenceEarlierIncarnations(NodeIdentity identity)
      throws IOException, InterruptedException {
    fenceUpTo(
        List.of(identity.peer(identity.node(), Math.max(0, identity.incarnation() - 1))),
        "the node has reconnected as " + identity);
  }

  /**
   * Fences the given incarnation of each node, along with all earlier incarnations of that node.
   *
   * @throws RefusedException if the requester is not allowed to fence these nodes, in which case no
   *     node is fenced
   * @throws IOException if the fence cannot be stored, or requests of a fenced node are still in
   *     flight; the nodes are fenced nevertheless
   */
  void fence(NodeIdentity requester, List<NodeIdentity> victims)
      throws RefusedException, IOException, InterruptedException {
    for (NodeIdentity victim : victims) {
      if (!requester.cluster().equals(victim.cluster())) {
        throw new RefusedException("%s does not belong to your cluster".formatted(victim));
      }
      if (requester.node() == victim.node() && victim.incarnation() >= requester.incarnation()) {
        throw new RefusedException("%s cannot fence itself".formatted(requester));
      }
    }
    synchronized (this) {
      checkOwner(requester);
      checkNotFenced(requester);
      Optional<DiskClientRegistry.ConnectedClient<NbdTransmissionSession>> outsideWriter =
          nonNodeWriter(requester);
      if (outsideWriter.isPresent()) {
        throw new RefusedException(conflictMessage(outsideWriter.get()));
      }
      for (NodeIdentity victim : victims) {
        checkNodeLimit(victim);
      }
    }
    fenceUpTo(victims, "fenced by " + requester);
    // A request with several victims is not logged, because it comes from a newly connected node
    // that reports all dead nodes.
    if (victims.size() == 1) {
      LOG.log(Level.INFO, "{0} was fenced by {1}", victims.getFirst(), requester);
    }
  }

  private void fenceUpTo(List<NodeIdentity> last, String reason)
      throws IOException, InterruptedException {
    Map<NbdTransmissionSession, NodeIdentity> victims = new HashMap<>();
    synchronized (this) {
      for (NodeIdentity each : last) {
        long _ = fenced.merge(node(each), each.incarnation(), Math::max);
      }
      for (DiskClientRegistry.ConnectedClient<NbdTransmissionSession> user : clients.all()) {
        if (user.client() instanceof DiskClientIdentity.Member(NodeIdentity node)
            && last.stream().anyMatch(each -> isUpTo(node, each))) {
          victims.put(user.connection(), node);
        }
      }
    }
    victims.keySet().forEach(session -> session.abort("closed, " + reason, Level.INFO));
    persist();
    awaitTermination(victims);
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
  void terminateSessions(NodeIdentity requester, SessionId last)
      throws RefusedException, IOException, InterruptedException {
    Map<NbdTransmissionSession, NodeIdentity> victims = new HashMap<>();
    synchronized (this) {
      checkNotFenced(requester);
      for (DiskClientRegistry.ConnectedClient<NbdTransmissionSession> user : clients.all()) {
        if (!user.connection().isUpTo(last)) {
          continue;
        }
        if (!(user.client() instanceof DiskClientIdentity.Member(NodeIdentity node))
            || !node.cluster().equals(requester.cluster())) {
          throw new RefusedException("%s does not belong to your cluster".formatted(user.client()));
        }
        victims.put(user.connection(), node);
      }
    }
    String reason =
        "closed because %s reports that the client has lost this session".formatted(requester);
    victims.keySet().forEach(session -> session.abort(reason, Level.INFO));
    awaitTermination(victims);
  }

  private void awaitTermination(Map<NbdTransmissionSession, NodeIdentity> victims)
      throws IOException, InterruptedException {
    long deadline = ticker.read() + timeout.toNanos();
    for (Map.Entry<NbdTransmissionSession, NodeIdentity> victim : victims.entrySet()) {
      if (!victim.getKey().awaitTermination(deadline - ticker.read())) {
        throw new IOException(
            "requests of %s are still in flight on the disk".formatted(victim.getValue()));
      }
    }
  }

  private void persist() throws IOException {
    persistLock.lock();
    try {
      checkOpen();
      SortedMap<Node, Long> snapshot;
      synchronized (this) {
        snapshot = new TreeMap<>(fenced);
      }
      if (!snapshot.equals(persisted)) {
        stateFile.write(snapshot);
        persisted = snapshot;
      }
    } catch (IOException e) {
      throw new IOException("%s cannot be written: %s".formatted(stateFile.file(), e), e);
    } finally {
      persistLock.unlock();
    }
  }

  private static boolean isUpTo(NodeIdentity identity, NodeIdentity last) {
    return node(identity).equals(node(last)) && identity.incarnation() <= last.incarnation();
  }

  private static Node node(NodeIdentity identity) {
    return new Node(identity.cluster(), identity.node());
  }

  @GuardedBy("this")
  private void checkNotFenced(NodeIdentity identity) throws RefusedException {
    if (isFenced(identity)) {
      throw new RefusedException(
          "%s is fenced on this server, up to incarnation %d"
              .formatted(identity, fenced.get(node(identity))));
    }
  }

  @GuardedBy("this")
  private void checkOwner(NodeIdentity identity) throws RefusedException {
    if (writers == Writers.OWNER && !owner.equals(Optional.of(identity.cluster()))) {
      throw new RefusedException(
          "this node's cluster does not own the pool; mirrorctl status shows the pool's state");
    }
  }

  @GuardedBy("this")
  private void checkNodeLimit(NodeIdentity identity) throws RefusedException {
    if (fenced.size() >= MAX_NODES && !fenced.containsKey(node(identity))) {
      throw new RefusedException(
          ("%d nodes have used the disk, and this server cannot track any more; stop all nodes that"
                  + " may have the disk open, then remove %s and restart this server. Removing the"
                  + " file earlier could let a fenced node corrupt the disk")
              .formatted(MAX_NODES, stateFile.file()));
    }
  }

  /**
   * Returns whether a client gets read-only access. Access is read-only if the client asks for it.
   * An anonymous client also gets read-only access if another writer is connected or the disk is
   * reserved for nodes. The connected writer might be an old, broken connection of the same
   * anonymous client. This method therefore waits a limited time for that connection to end.
   *
   * @param arrivalNanos the ticker time at which the client connected
   * @param maxWaitNanos the maximum time to wait
   */
  boolean isReadOnlyFor(DiskClientIdentity client, long arrivalNanos, long maxWaitNanos)
      throws InterruptedException {
    if (!(client instanceof DiskClientIdentity.Unknown)) {
      return client instanceof DiskClientIdentity.Standalone single && !single.writes();
    }
    synchronized (this) {
      if (isReservedForNodes()) {
        return true;
      }
      return !awaitConflictingWriters(
          client, maxWaitNanos, other -> isDifferentClient(other, arrivalNanos));
    }
  }

  /**
   * Returns true if a new anonymous client and the existing writer are known to be different
   * clients. If the writer was still active after the anonymous client connected, the two cannot be
   * the same client. The {@code arrivalNanos} parameter is the time at which the anonymous client
   * connected.
   */
  private static boolean isDifferentClient(
      DiskClientRegistry.ConnectedClient<NbdTransmissionSession> writer, long arrivalNanos) {
    PeerSocket socket = writer.connection().socket();
    return writer.client() instanceof DiskClientIdentity.Standalone
        ? socket.wasOpenAfter(arrivalNanos)
        : socket.wasAliveAfter(arrivalNanos);
  }

  /**
   * Returns whether the disk is reserved for cluster nodes. The disk is reserved while nodes use
   * it. Unless anonymous writers are allowed, the disk stays reserved after the nodes disconnect,
   * because they might return at any time.
   */
  @GuardedBy("this")
  private boolean isReservedForNodes() {
    return switch (writers) {
      case ANY -> clients.hasNode();
      case NODES_ONCE_USED -> clients.hasNode() || !fenced.isEmpty();
      case OWNER -> true;
    };
  }

  /**
   * Admits a session, which stays registered until {@link #onSessionEnded} is called. If the new
   * session is a writer and conflicts with clients that are not cluster nodes, this method waits a
   * limited time for those clients to disconnect. The wait is usually short, because most
   * conflicting clients are only probing the disk, and a dead client's connection soon ends.
   *
   * @param writer whether the handshake granted the client write access
   * @param arrivalNanos the ticker time at which the client connected
   * @param maxWaitNanos the maximum time to wait
   * @return the reason for refusing the session, or null if it is admitted
   */
  @Nullable String admit(
      NbdTransmissionSession session,
      DiskClientIdentity client,
      boolean writer,
      long arrivalNanos,
      long maxWaitNanos)
      throws InterruptedException {
    synchronized (this) {
      String refusal = writer ? refusalReason(client, arrivalNanos, maxWaitNanos) : null;
      if (refusal != null) {
        return refusal;
      }
      clients.add(session, client, writer);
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
        onSessionEnded(session);
      }
    }
  }

  @GuardedBy("this")
  private @Nullable String refusalReason(
      DiskClientIdentity client, long arrivalNanos, long maxWaitNanos) throws InterruptedException {
    if (writers == Writers.OWNER && !(client instanceof DiskClientIdentity.Member)) {
      return "only the nodes of the pool's cluster may write to its files";
    }
    var _ =
        awaitConflictingWriters(
            client,
            maxWaitNanos,
            other ->
                other.client() instanceof DiskClientIdentity.Member
                    && other.connection().socket().wasOpenAfter(arrivalNanos));
    if (client instanceof DiskClientIdentity.Member(NodeIdentity node)) {
      try {
        checkOwner(node);
        checkNotFenced(node);
      } catch (RefusedException e) {
        return e.getMessage();
      }
    }
    Optional<DiskClientRegistry.ConnectedClient<NbdTransmissionSession>> other =
        clients.conflictingWriters(client).stream().findFirst();
    if (other.isPresent()) {
      return conflictMessage(other.get());
    }
    Optional<DiskClientIdentity> interveningWriter = clients.interveningWriter(client);
    if (interveningWriter.isPresent()) {
      return "%s has written to the disk since %s lost its connection; the disk has to be opened again"
          .formatted(interveningWriter.get(), client);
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
   * @param staysConnected returns true for a writer that is not expected to disconnect, which ends
   *     the wait
   * @return whether all conflicting writers have disconnected
   */
  @GuardedBy("this")
  private boolean awaitConflictingWriters(
      DiskClientIdentity client,
      long maxWaitNanos,
      Predicate<DiskClientRegistry.ConnectedClient<NbdTransmissionSession>> staysConnected)
      throws InterruptedException {
    long deadline = ticker.read() + Math.min(maxWaitNanos, timeout.toNanos());
    Set<PeerSocket> probed = new HashSet<>();
    try {
      while (true) {
        List<DiskClientRegistry.ConnectedClient<NbdTransmissionSession>> others =
            clients.conflictingWriters(client);
        long left = deadline - ticker.read();
        if (others.isEmpty() || left <= 0 || others.stream().anyMatch(staysConnected)) {
          return others.isEmpty();
        }
        for (DiskClientRegistry.ConnectedClient<NbdTransmissionSession> other : others) {
          PeerSocket socket = other.connection().socket();
          if (probed.add(socket)) {
            socket.setUrgentKeepalive(true);
          }
          socket.requestOpenCheck();
          if (socket.isUnresponsive()) {
            other
                .connection()
                .abort("closed because the client's host does not respond", Level.WARNING);
          }
        }
        TimeUnit.NANOSECONDS.timedWait(this, Math.min(left, POLL_INTERVAL_NANOS));
      }
    } finally {
      probed.forEach(socket -> socket.setUrgentKeepalive(false));
    }
  }

  /** Unregisters a session whose threads have all finished. */
  synchronized void onSessionEnded(NbdTransmissionSession session) {
    clients.remove(session);
    notifyAll();
  }
}

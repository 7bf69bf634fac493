package io.mirrorctl.nbd.client;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.block.PendingFenceRequests;
import io.mirrorctl.core.block.VolatileCacheDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.client.NbdRequest.Failure;
import java.io.EOFException;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * A group of connections to one server, which the client opens and closes together.
 *
 * <p>If one connection is lost, the client closes all of them, because the server might have
 * restarted. If the other connections stayed open, a late reply on one of them could acknowledge
 * data that was lost in the restart.
 *
 * <p>Threading: thread-safe.
 */
final class ClientSession {
  /** The timeout for opening each connection after the first. */
  private static final Duration EXTRA_CONNECTION_TIMEOUT = Duration.ofSeconds(2);

  private final NegotiatedExport export;
  private final Map<Integer, Long> fencedNodes;
  private final Optional<SessionId> id;
  private final Optional<DirectReader> directReader;
  private final List<NbdClientConnection> connections = new ArrayList<>();

  @GuardedBy("this")
  private int running;

  @GuardedBy("this")
  private IOException reason;

  /** Whether the session is still verifying that its connections lead to the expected disk. */
  private volatile boolean verifying;

  private ClientSession(
      NegotiatedExport export,
      Map<Integer, Long> fencedNodes,
      Optional<SessionId> id,
      Optional<DirectReader> directReader) {
    this.directReader = directReader;
    this.export = export;
    this.fencedNodes = fencedNodes;
    this.id = id;
  }

  /**
   * The parameters from which a session is created.
   *
   * @param route the export's URI, including any local socket
   * @param self the client's identity, which is the same on all connections
   * @param sessionIds supplies the ID of each session
   */
  record Setup(
      NbdUri route,
      NbdClientConfig config,
      DiskClientIdentity self,
      UnflushedWrites unflushed,
      PendingFenceRequests pendingFences,
      Supplier<SessionId> sessionIds,
      Env env) {

    static Setup of(NbdUri uri, NbdClientConfig config, DiskClientIdentity self, Env env) {
      return new Setup(
          uri,
          config,
          self,
          new UnflushedWrites(),
          new PendingFenceRequests(),
          SessionId.ofNewDevice(env),
          env);
    }

    static Setup of(NbdUri uri, NbdClientConfig config, Env env) {
      DiskClientIdentity self =
          config.node().isPresent()
              ? new DiskClientIdentity.Member(config.node().get())
              : config.user().isEmpty()
                  ? new DiskClientIdentity.Unknown()
                  : new DiskClientIdentity.Standalone(
                      env.randomUuid(), !config.readOnly(), false, config.user());
      return of(uri, config, self, env);
    }

    /** Returns the export's URI as users know it. */
    NbdUri uri() {
      return route.withoutLocalSocket();
    }

    /** Returns whether the export is a file of a pool, whose server has other files too. */
    boolean isPoolFile(NegotiatedExport export) {
      return export.endsSessions() && MemberFileName.tryParse(route.export()).isPresent();
    }

    Deadline deadlineIn(Duration limit) {
      return Deadline.in(limit, env.ticker());
    }

    /** Returns the deadline for a connection attempt that starts now. */
    Deadline connectDeadline() {
      return deadlineIn(config.connectTimeout());
    }

    ClientHandshake startHandshake(ClientSocket socket, Deadline deadline) throws IOException {
      return new ClientHandshake(socket, route, config.tls(), deadline);
    }
  }

  /**
   * Connects, negotiates and starts serving requests.
   *
   * @param previous the export properties on which the device relies; empty if the device is being
   *     opened for the first time
   * @throws IncompatibleException if the export has changed incompatibly
   */
  static ClientSession open(Setup setup, Optional<NegotiatedExport> previous, Deadline deadline)
      throws IOException {
    NbdClientConfig config = setup.config();
    Greeted first = connect(setup, deadline);
    List<ClientSocket> sockets = new ArrayList<>(List.of(first.socket()));
    boolean opened = false;
    try {
      Map<Integer, Long> pendingFences = setup.pendingFences().pending();
      SessionId id = setup.sessionIds().get();
      DiskClientIdentity self = previous.isPresent() ? setup.self().asReconnecting() : setup.self();
      NegotiatedExport export = first.handshake().negotiate(self, id, pendingFences);
      export.checkUsable(config.readOnly());
      Optional<String> incompatibility =
          previous
              .map(old ->
                  setup.isPoolFile(old) && export.sizeBytes() > old.sizeBytes()
                      ? old.withSize(export.sizeBytes())
                      : old)
              .flatMap(old -> old.incompatibilityWith(export));
      if (incompatibility.isPresent()) {
        throw new IncompatibleException(incompatibility.get());
      }
      if (export.has(NbdProtocolConstants.FLAG_CAN_MULTI_CONN)) {
        addConnections(setup, export, id, pendingFences, deadline, sockets);
      }
      var session =
          new ClientSession(
              export,
              export.storageId().isPresent() ? pendingFences : Map.of(),
              Optional.of(id),
              first.handshake().localFile().map(file -> new DirectReader(file, setup.env())));
      session.start(setup, sockets);
      opened = true;
      return session;
    } finally {
      if (!opened) {
        sockets.forEach(ClientSocket::abort);
      }
    }
  }

  /** A connection that is ready for the first option. */
  private record Greeted(ClientSocket socket, ClientHandshake handshake) {}

  /**
   * Connects to the server. If a node has reached a disk server of its own host with TLS, it
   * changes to that server's local socket. The node still connects to the address first, so that a
   * wrong certificate is noticed here, and not only when another node must be fenced.
   */
  private static Greeted connect(Setup setup, Deadline deadline) throws IOException {
    ClientSocket socket = ClientSocket.connect(setup.route(), deadline);
    try {
      ClientHandshake handshake = setup.startHandshake(socket, deadline);
      OptionalInt port = socket.portIfEncryptedWithinHost();
      if (port.isPresent() && setup.self() instanceof DiskClientIdentity.Member) {
        Optional<ClientSocket> local =
            handshake
                .localSocket(port.getAsInt())
                .flatMap(path -> ClientSocket.connectLocally(path, deadline));
        if (local.isPresent()) {
          socket.close();
          socket = local.get();
          handshake = setup.startHandshake(socket, deadline);
        }
      }
      return new Greeted(socket, handshake);
    } catch (IOException | RuntimeException | Error e) {
      socket.abort();
      throw e;
    }
  }

  /**
   * Opens a read-only session with {@link ClientHandshake#probe}. The caller may use the session
   * only for {@link #verifyDisk}.
   *
   * @param allowUntracked whether to open the export even if the server does not track client
   *     identities
   * @return the session, or empty if no session was opened because the server does not track client
   *     identities
   */
  static Optional<ClientSession> probe(Setup setup, boolean allowUntracked, Deadline deadline)
      throws IOException {
    ClientSocket socket = ClientSocket.connect(setup.route(), deadline);
    boolean opened = false;
    try {
      var reader =
          new DiskClientIdentity.Standalone(
              setup.env().randomUuid(),
              false,
              false,
              "a client that is probing the disk's identity");
      Optional<NegotiatedExport> export =
          setup.startHandshake(socket, deadline).probe(reader, allowUntracked);
      if (export.isEmpty()) {
        return Optional.empty();
      }
      var session = new ClientSession(export.get(), Map.of(), Optional.empty(), Optional.empty());
      session.start(setup, List.of(socket));
      opened = true;
      return Optional.of(session);
    } finally {
      if (!opened) {
        socket.abort();
      }
    }
  }

  /** Signals that the device can no longer use the export because the export has changed. */
  static final class IncompatibleException extends IOException {
    private static final long serialVersionUID = 1L;

    IncompatibleException(String message) {
      super(message);
    }
  }

  private static void addConnections(
      Setup setup,
      NegotiatedExport export,
      SessionId id,
      Map<Integer, Long> pendingFences,
      Deadline deadline,
      List<ClientSocket> sockets) {
    while (sockets.size() < setup.config().connections()) {
      // Use a short deadline, because requests may be waiting for the first connection, which is
      // ready.
      Deadline attemptDeadline = setup.deadlineIn(EXTRA_CONNECTION_TIMEOUT).orEarlier(deadline);
      ClientSocket socket = null;
      boolean same = false;
      try {
        Greeted next = connect(setup, attemptDeadline);
        socket = next.socket();
        same =
            next.handshake()
                .negotiate(setup.self().asReconnecting(), id, pendingFences)
                .equals(export);
      } catch (IOException e) {
        System.getLogger(NbdDevice.class.getName())
            .log(
                System.Logger.Level.INFO,
                "{0}: continuing with {1} connections, because opening another failed: {2}",
                setup.uri(),
                sockets.size(),
                ServerOutageState.describe(e));
      }
      if (same) {
        sockets.add(socket);
      } else {
        // The server limits connections, or a different server responds at this address. The
        // existing connections suffice.
        if (socket != null) {
          socket.abort();
        }
        return;
      }
    }
  }

  private synchronized void start(Setup setup, List<ClientSocket> sockets) {
    for (ClientSocket socket : sockets) {
      connections.add(new NbdClientConnection(socket, export, setup, this::onConnectionEnded));
    }
    for (NbdClientConnection connection : connections) {
      running++;
      setup.env().io().execute(connection::run);
    }
  }

  private synchronized void onConnectionEnded(NbdClientConnection connection) {
    directReader.ifPresent(DirectReader::close);
    running--;
    if (reason == null) {
      reason = connection.reason();
    }
    IOException cause = reason == null ? new EOFException("closed") : reason;
    if (reason != null) {
      connections.forEach(c -> c.abort(cause));
    }
    if (verifying) { // No other code collects the unanswered requests during verification.
      var failure =
          new Failure(DeviceException.kindOf(cause), ServerOutageState.describe(cause), cause);
      connection.unansweredRequests().forEach(request -> request.fail(failure));
    }
    notifyAll();
  }

  /**
   * Verifies that each connection leads to the expected disk. Call this method before sending any
   * request on the session.
   *
   * @param deadline the time by which the server must have replied
   * @throws IOException if the disk fails the check or cannot be queried
   */
  void verifyDisk(VolatileCacheDevice.ConnectionCheck admission, Setup setup, Deadline deadline)
      throws IOException {
    verifying = true;
    long requestTimeoutMillis = setup.config().requestTimeout().toMillis();
    setRequestTimeout(
        Duration.ofMillis(Math.clamp(deadline.millisLeft(), 1, requestTimeoutMillis)));
    for (NbdClientConnection connection : connections) {
      admission.check(new ReadOnlyExportView(setup.uri().toString(), export, connection));
    }
    setRequestTimeout(setup.config().requestTimeout());
    verifying = false;
  }

  /**
   * Returns the nodes that the server has agreed to fence, as a map from node number to the last
   * fenced incarnation.
   */
  Map<Integer, Long> fencedNodes() {
    return fencedNodes;
  }

  /**
   * Returns the ID by which other nodes can refer to this session after its connections have
   * broken. Returns empty if the server cannot identify sessions.
   */
  Optional<LostSession> asLost() {
    return id.filter(_ -> export.toleratesResets())
        .map(own -> new LostSession(export.storageId().orElseThrow(), own.device(), own.number()));
  }

  /** Returns the negotiated properties of the export. */
  NegotiatedExport export() {
    return export;
  }

  /**
   * Submits a request, and takes ownership of it. Returns false, and does nothing, if the session
   * is about to end.
   */
  boolean submit(NbdRequest request) {
    return leastLoaded().submit(request);
  }

  /**
   * Submits a request as part of a batch; see {@link NbdClientConnection#submit(NbdRequest, Batch,
   * Consumer)}.
   */
  boolean submit(NbdRequest request, Batch batch, Consumer<NbdRequest> fallback) {
    return leastLoaded().submit(request, batch, fallback);
  }

  /** Returns the reader of the exported file, if the server has named a file of this host. */
  Optional<DirectReader> directReader() {
    return directReader;
  }

  private NbdClientConnection leastLoaded() {
    NbdClientConnection chosen = connections.getFirst();
    if (connections.size() > 1) {
      int minLoad = Integer.MAX_VALUE;
      for (NbdClientConnection connection : connections) {
        int load = connection.load();
        if (load < minLoad) {
          minLoad = load;
          chosen = connection;
        }
      }
    }
    return chosen;
  }

  /**
   * Stops accepting requests, and ends the session once the submitted requests have been answered.
   *
   * @param disconnectCookie the cookie to send with the disconnect request
   */
  void finish(long disconnectCookie) {
    directReader.ifPresent(DirectReader::close);
    connections.forEach(c -> c.finish(disconnectCookie));
  }

  /** Ends the session immediately. */
  void abort(IOException cause) {
    directReader.ifPresent(DirectReader::close);
    connections.forEach(c -> c.abort(cause));
  }

  /** Changes the request timeout. The new timeout also applies to requests in flight. */
  void setRequestTimeout(Duration limit) {
    connections.forEach(c -> c.setRequestTimeout(limit));
  }

  /** Waits uninterruptibly until all connections have ended. */
  synchronized void awaitEnd() {
    while (running > 0) {
      try {
        wait();
      } catch (InterruptedException e) {
        // Interrupts are ignored. To end the wait, call finish() or abort the session.
      }
    }
  }

  /** Returns the reason why the session ended, or null if it was closed cleanly. */
  synchronized IOException reason() {
    return reason;
  }

  /** Returns whether the server has replied to at least one request. */
  boolean hasReceivedReply() {
    return connections.stream().anyMatch(NbdClientConnection::hasReceivedReply);
  }

  /** See {@link NbdClientConnection#timeLeft}. */
  Duration timeLeft() {
    return Collections.max(connections.stream().map(NbdClientConnection::timeLeft).toList());
  }

  /** Returns the unanswered requests. Call this method only after the session has ended. */
  List<NbdRequest> unansweredRequests() {
    return connections.stream().flatMap(c -> c.unansweredRequests().stream()).toList();
  }
}

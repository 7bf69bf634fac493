package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.FenceableDevice;
import io.mirrorctl.core.block.FenceableDevice.FenceResult;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.NodeIdentity;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.UnknownHostException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * A client for the administrative calls that a node makes to a disk server. These calls fence dead
 * nodes, or terminate the session of a node that has lost its connection to the server. Each call
 * uses its own connection. The whole cluster might be waiting for a call to complete.
 *
 * <p>Threading: thread-safe.
 */
final class DiskServerAdminClient implements DiskServerSessionRecovery {
  private static final Duration TERMINATE_TIMEOUT = Duration.ofSeconds(2);
  private static final Duration DISCONNECT_TIMEOUT = Duration.ofSeconds(1);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(5);

  /**
   * The connect timeout for testing whether the server is reachable. A short timeout is enough,
   * because the test runs only when the server has just responded to another node.
   */
  private static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(1);

  /**
   * The timeout for the server's NBD greeting. This timeout starts after the server's host has
   * accepted the connection, so only a proxy or a busy server can delay the greeting.
   */
  private static final Duration GREETING_TIMEOUT = Duration.ofSeconds(3);

  private final ReconnectingServerLink link;
  private final ClientSession.Setup setup;
  private final NodeIdentity self;
  private final SharedServerQueries queries;

  DiskServerAdminClient(ReconnectingServerLink link, ClientSession.Setup setup, NodeIdentity self) {
    this.queries = SharedServerQueries.of(setup);
    this.link = link;
    this.setup = setup;
    this.self = self;
  }

  /** Fences dead nodes on the disk server; see {@link FenceableDevice#fence}. */
  FenceResult fence(Map<Integer, Long> nodes) throws IOException {
    List<NodeIdentity> victims = self.peers(nodes);
    setup.pendingFences().add(nodes);
    if (link.status().connection() != NbdStatus.Connection.CONNECTED) {
      return FenceResult.BEFORE_USE; // The next session delivers the fence before any request.
    }
    try {
      Optional<UUID> storageId = link.storageId();
      if (setup.isPoolFile(link.export())) {
        queries.fenceOnce(storageId, nodes, () -> sendFence(victims, storageId));
      } else {
        sendFence(victims, storageId);
      }
      setup.pendingFences().markDelivered(nodes);
      return FenceResult.DONE;
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      abortSession("a dead node has to be fenced first: " + ServerOutageState.describe(e));
      return FenceResult.BEFORE_USE;
    }
  }

  private void sendFence(List<NodeIdentity> victims, Optional<UUID> storageId) throws IOException {
    // Test whether the host is reachable, because an idle connection may not have noticed that
    // the host is dead. A dead host must not delay the takeover.
    call(setup.deadlineIn(Timeouts.RECONNECT), _ -> {});
    Deadline deadline = setup.connectDeadline();
    // Verify the disk's identity first. A server with a different disk would accept the fence,
    // but the fence would protect nothing.
    link.identityCheck().probe(deadline);
    call(
        deadline, socket -> setup.startHandshake(socket, deadline).fence(self, victims, storageId));
  }

  /**
   * Ensures that dead nodes are fenced before the next request is sent; see {@link
   * FenceableDevice#fenceBeforeNextRequest}.
   */
  void fenceFirst(Map<Integer, Long> nodes) {
    if (setup.pendingFences().addNew(nodes)) {
      abortSession("a dead node has to be fenced first");
    }
  }

  /**
   * Aborts the current session. The next session will send the pending fences to the server before
   * sending any request.
   */
  private void abortSession(String reason) {
    // Do not use IoFailure.GONE, which would close the session cleanly. Data that the server has
    // not yet read must be discarded.
    link.abortSession(new DeviceException(IoFailure.OTHER, setup.uri() + ": " + reason));
  }

  @Override
  public Optional<LostSession> lostSession() {
    return link.lostSession();
  }

  @Override
  public Optional<LostSession> disconnect() {
    abortSession("its server cannot be reached");
    // The link notices the end of the session on another thread.
    Deadline deadline = setup.deadlineIn(DISCONNECT_TIMEOUT);
    Optional<LostSession> lost = link.lostSession();
    try {
      while (lost.isEmpty() && setup.env().ticker().read() - deadline.atNanos() < 0) {
        setup.env().sleep(POLL_INTERVAL);
        lost = link.lostSession();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    return lost;
  }

  @Override
  public void terminate(LostSession session) throws IOException {
    if (link.status().connection() != NbdStatus.Connection.CONNECTED) {
      throw new DeviceException(IoFailure.GONE, setup.uri() + ": there is no connection");
    }
    Deadline deadline = setup.deadlineIn(TERMINATE_TIMEOUT);
    call(
        deadline, socket -> setup.startHandshake(socket, deadline).terminateSession(self, session));
  }

  @Override
  public boolean abandon(LostSession terminated) {
    return !mayBeReachable() && link.abandon(terminated);
  }

  @Override
  public void abandonWithoutProbing(LostSession terminated) {
    boolean _ = link.abandon(terminated);
  }

  /**
   * Returns whether the server might be reachable again. A restarted server can already be up while
   * the client is still waiting to reconnect. This method also returns true if the server's host
   * name cannot be resolved. A failed name lookup does not prove that the server is down. A lookup
   * can fail while a container restarts, and Java caches the failure for 10 s.
   */
  private boolean mayBeReachable() {
    try {
      call(
          setup.deadlineIn(CONNECT_TIMEOUT),
          socket -> new HandshakeOptionChannel(socket, setup.deadlineIn(GREETING_TIMEOUT)).greet());
      return true;
    } catch (IOException e) {
      return e.getCause() instanceof UnknownHostException;
    }
  }

  private void call(Deadline deadline, ClientSocket.Call call) throws IOException {
    ClientSocket.call(setup.uri().address(), deadline, call);
  }
}

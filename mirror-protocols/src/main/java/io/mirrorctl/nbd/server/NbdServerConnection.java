package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.ConnectionWatchdog;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * The connection of one NBD client, from accepting its socket to closing it.
 *
 * <p>Threading: {@link #run} runs on a dedicated thread. Any thread may call the other methods.
 */
final class NbdServerConnection
    implements Runnable, ConnectionWatchdog.Watched, NbdServerHandshake.AdmissionControl {
  private static final System.Logger LOG = System.getLogger(NbdServerConnection.class.getName());

  /** The maximum time that a client may pause between two handshake options. */
  private static final long MAX_PAUSE_NANOS = TimeUnit.MINUTES.toNanos(15);

  private final String peer;
  private final PeerSocket socket;
  private final ServerTls tls;
  private final NbdServerContext server;
  private final Optional<String> refusal;
  private final Runnable onClosed;
  private final long arrivalNanos;
  private final SessionAdmission admission;
  private final PeerAccess access;

  /**
   * The buffer for received data that has not been parsed yet; null until the first thread starts.
   */
  private @Nullable ByteBuffer inputBuffer;

  /** The deadline of the handshake, in ticker time. */
  private volatile long deadline;

  private volatile boolean handshakeTimedOut;
  private volatile boolean closed;
  private volatile boolean checksPaths;
  private volatile @Nullable NbdTransmissionSession session;

  /**
   * Creates a connection for an accepted socket.
   *
   * @param peer a human-readable name of the client
   * @param refusal if present, the reason why the client is refused every export
   * @param onClosed runs once, when the socket is closed and all threads have finished
   */
  NbdServerConnection(
      PeerSocket socket,
      String peer,
      ServerTls tls,
      NbdServerContext server,
      Optional<String> refusal,
      Runnable onClosed) {
    this.peer = peer;
    this.socket = socket;
    this.tls = tls;
    this.server = server;
    this.refusal = refusal;
    this.onClosed = onClosed;
    this.access = new PeerAccess(server.exports(), this::disconnect);
    this.arrivalNanos = server.env().ticker().read();
    this.admission =
        new SessionAdmission(
            server.env(), arrivalNanos, this::maxWaitNanos, server.fences().isEmpty());
    this.deadline = arrivalNanos + server.config().handshakeTimeout().toNanos();
  }

  /** Returns this connection's session, or null during the handshake. */
  @Nullable NbdTransmissionSession session() {
    return session;
  }

  /**
   * Aborts the handshake. To end an established session, use the methods of {@link
   * NbdTransmissionSession} instead.
   */
  void abort() {
    closed = true;
    socket.abort();
  }

  /** Closes the connection in either phase. */
  private void disconnect(String reason) {
    NbdTransmissionSession established = session;
    if (established != null) {
      established.abort(reason, Level.WARNING);
    } else {
      LOG.log(Level.WARNING, "nbd {0}: {1}", peer, reason);
      abort();
    }
  }

  /** Closes a connection that no thread is serving. */
  void refuse() {
    socket.abort();
    cleanUp();
  }

  @Override
  public void run() {
    server.watchdog().add(this);
    if (negotiate()) {
      session.serve();
    }
  }

  /** Negotiates options, and returns whether there is a session to serve. */
  private boolean negotiate() {
    boolean negotiated = false;
    try {
      BlockingByteStream plain = BlockingByteStream.plain(socket);
      ByteBuffer memory = server.buffers().acquireSparse(ConnectionInputBuffer.BUFFER_BYTES);
      inputBuffer = memory;
      var input = new ConnectionInputBuffer(plain, memory);
      negotiated = new NbdServerHandshake(server, tls, this, access, plain, input).run();
    } catch (ProtocolViolation e) {
      LOG.log(Level.WARNING, "nbd {0}: connection closed: {1}", peer, e.getMessage());
    } catch (IOException e) {
      if (handshakeTimedOut) {
        LOG.log(
            Level.WARNING, "nbd {0}: connection closed because the handshake took too long", peer);
      } else if (!closed) {
        LOG.log(
            Level.DEBUG, "nbd {0}: connection lost during the handshake: {1}", peer, e.toString());
      }
    } catch (InterruptedException e) {
      LOG.log(Level.DEBUG, "nbd {0}: interrupted during the handshake", peer);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, "nbd " + peer, e);
    }
    server.watchdog().remove(this);
    NbdTransmissionSession admitted = session;
    if (negotiated) {
      return true;
    }
    if (admitted != null) {
      // The client was admitted, but disconnected before it received the reply.
      admitted.abort("connection lost during the handshake", Level.DEBUG);
      return true;
    }
    refuse();
    return false;
  }

  /**
   * Returns the maximum time that the server can make the client wait for admission to the export.
   * The limit is half of the time that remains until the handshake deadline, so that the handshake
   * can still finish.
   */
  private long maxWaitNanos() {
    return (deadline - server.env().ticker().read()) / 2;
  }

  @Override
  public void resetDeadline(boolean pauseEnded) {
    if (access.isStranger()) {
      return; // It must authenticate itself before the first deadline.
    }
    long timeoutNanos = pauseEnded ? server.config().handshakeTimeout().toNanos() : MAX_PAUSE_NANOS;
    deadline = server.env().ticker().read() + timeoutNanos;
  }

  @Override
  public void allowStall() {
    deadline = server.env().ticker().read() + server.config().stallTimeout().toNanos();
  }

  @Override
  public void onPathCheck() {
    checksPaths = true;
  }

  boolean onlyChecksPaths() {
    return checksPaths && session == null;
  }

  @Override
  public boolean isReadOnlyFor(Export export, DiskClientIdentity client, boolean opening)
      throws InterruptedException {
    if (refusal.isPresent()) {
      return false;
    }
    if (server.fences().isPresent()) {
      return server
          .fences()
          .get()
          .isReadOnlyFor(client, arrivalNanos, opening ? maxWaitNanos() : 0);
    }
    if (!opening || export.isReadOnly()) {
      return false;
    }
    if (admission.isReservedAgainst(export, client)) {
      LOG.log(Level.INFO, "nbd {0} {1}: {2}", peer, export.name(), UnattachedWriter.RESERVED);
      return true;
    }
    return admission.acquireWriterLock(export) == ExportWriteAccessLock.Decision.DENIED;
  }

  @Override
  public @Nullable String admit(
      HandshakeResult handshake, BlockingByteStream transport, ConnectionInputBuffer input)
      throws InterruptedException {
    if (refusal.isPresent()) {
      return refusal.get();
    }
    Export export = handshake.export();
    var candidate =
        new NbdTransmissionSession(
            peer, transport, input, handshake, server, () -> cleanUp(export));
    String rejection = admission.admit(export, candidate);
    if (rejection == null && server.fences().isPresent()) {
      DiskFencingEnforcer fences = server.fences().get();
      rejection =
          fences.admit(
              candidate, handshake.client(), candidate.mayWrite(), arrivalNanos, maxWaitNanos());
      if (rejection != null) {
        admission.end(export, candidate);
      }
    }
    if (rejection == null) {
      session = candidate;
      if (!transport.isTls()) {
        tls.onPlainSession(this, describe(handshake));
      }
    } else {
      candidate.abandon();
    }
    return rejection;
  }

  /** Describes a client so that an operator can find it. */
  private String describe(HandshakeResult handshake) {
    String export = handshake.export().name();
    return switch (handshake.client()) {
      case DiskClientIdentity.Attached host ->
          "the attachment of %s on %s, at %s".formatted(export, host.name(), peer);
      case DiskClientIdentity.Unknown _ -> "a client of %s, at %s".formatted(export, peer);
      case DiskClientIdentity.Member _, DiskClientIdentity.Standalone _ ->
          "%s, at %s".formatted(handshake.client(), peer);
    };
  }

  private void cleanUp(Export export) {
    NbdTransmissionSession ended = session;
    if (ended != null) {
      admission.end(export, ended);
      server.fences().ifPresent(fences -> fences.onSessionEnded(ended));
    }
    cleanUp();
  }

  private void cleanUp() {
    tls.onClosed(this);
    access.close();
    admission.releaseWriterLock();
    if (inputBuffer != null) {
      server.buffers().release(inputBuffer);
    }
    onClosed.run();
  }

  @Override
  public void check(long now) {
    if (now - deadline > 0 && !handshakeTimedOut) {
      handshakeTimedOut = true;
      socket.abort();
    }
  }
}

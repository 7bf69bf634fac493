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
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * The connection of one NBD client, from accepting its socket to closing it.
 *
 * <p>Threading: {@link #run} runs on a dedicated thread. Any thread may call the other methods.
 */
final class Connection implements Runnable, ConnectionWatchdog.Watched, NbdServerHandshake.Gate {
  private static final System.Logger LOG = System.getLogger(Connection.class.getName());

  /** The maximum time that a client may pause between two options. */
  private static final long MAX_PAUSE_NANOS = TimeUnit.MINUTES.toNanos(15);

  private final String peer;
  private final PeerSocket line;
  private final ServerTls tls;
  private final NbdServerContext server;
  private final Optional<String> refusal;
  private final Runnable whenOver;
  private final long arrival;

  /**
   * The buffer for received data that has not been parsed yet; null until the first thread starts.
   */
  private @Nullable ByteBuffer inputMemory;

  /**
   * The export that this connection's client may write to, or null if the client only reads. If
   * this field is set, the connection has acquired the export's writer lock. Only one thread uses
   * this field.
   */
  private @Nullable Export written;

  /** The deadline of the handshake, in ticker time. */
  private volatile long deadline;

  private volatile boolean late;
  private volatile boolean closed;
  private volatile @Nullable NbdTransmissionSession session;

  /**
   * Creates a connection for an accepted socket.
   *
   * @param peer a human-readable name of the client
   * @param refusal if present, the reason why the client is refused every export
   * @param whenOver runs once, when the socket is closed and all threads have finished
   */
  Connection(
      PeerSocket line,
      String peer,
      ServerTls tls,
      NbdServerContext server,
      Optional<String> refusal,
      Runnable whenOver) {
    this.peer = peer;
    this.line = line;
    this.tls = tls;
    this.server = server;
    this.refusal = refusal;
    this.whenOver = whenOver;
    this.arrival = server.env().ticker().read();
    this.deadline = arrival + server.config().handshakeLimit().toNanos();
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
    line.abort();
  }

  /** Closes a connection that no thread is serving. */
  void refuse() {
    line.abort();
    end();
  }

  @Override
  public void run() {
    server.watch().add(this);
    if (negotiate()) {
      session.serve();
    }
  }

  /** Negotiates options, and returns whether there is a session to serve. */
  private boolean negotiate() {
    boolean agreed = false;
    try {
      BlockingByteStream plain = BlockingByteStream.plain(line);
      ByteBuffer memory = server.memory().acquire(ConnectionInputBuffer.BUFFER_BYTES);
      inputMemory = memory;
      var input = new ConnectionInputBuffer(plain, memory);
      agreed = new NbdServerHandshake(server, tls, this, plain, input).run();
    } catch (ProtocolViolation e) {
      LOG.log(Level.WARNING, "nbd {0}: connection closed: {1}", peer, e.getMessage());
    } catch (IOException e) {
      if (late) {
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
    server.watch().remove(this);
    NbdTransmissionSession begun = session;
    if (agreed) {
      return true;
    }
    if (begun != null) {
      // The client was admitted, but disconnected before it received the reply.
      begun.cut("connection lost during the handshake", Level.DEBUG);
      return true;
    }
    refuse();
    return false;
  }

  /**
   * Returns how long the client may be kept waiting for admission. The wait may use half of the
   * time that remains until the handshake deadline, so that the handshake can still finish.
   */
  private long maxWaitNanos() {
    return (deadline - server.env().ticker().read()) / 2;
  }

  @Override
  public void pause(boolean over) {
    long longest = over ? server.config().handshakeLimit().toNanos() : MAX_PAUSE_NANOS;
    deadline = server.env().ticker().read() + longest;
  }

  @Override
  public boolean isReadOnlyFor(Export export, DiskClientIdentity client, boolean going)
      throws InterruptedException {
    if (refusal.isPresent()) {
      return false;
    }
    if (server.fences().isPresent()) {
      return server.fences().get().isReadOnlyFor(client, arrival, going ? maxWaitNanos() : 0);
    }
    if (!going || export.isReadOnly()) {
      return false;
    }
    ExportWriteAccessLock.Answer answer =
        export.writerLock().enter(Duration.ofNanos(maxWaitNanos()));
    if (answer == ExportWriteAccessLock.Answer.YES) {
      written = export;
    }
    return answer == ExportWriteAccessLock.Answer.NO;
  }

  private void releaseWriterLock() {
    Export left = written;
    if (left != null) {
      written = null;
      left.writerLock().leave();
    }
  }

  @Override
  public @Nullable String admit(
      HandshakeResult agreed, BlockingByteStream transport, ConnectionInputBuffer input)
      throws InterruptedException {
    if (refusal.isPresent()) {
      return refusal.get();
    }
    boolean writes = !agreed.rules().isReadOnly();
    if (!writes) {
      releaseWriterLock();
    } else if (written == null && server.fences().isEmpty()) {
      return "the cluster cannot currently confirm that the export may be written to; connect again";
    }
    Export export = agreed.export();
    var candidate =
        new NbdTransmissionSession(peer, transport, input, agreed, server, () -> end(export));
    String obstacle = export.admit(candidate, arrival, maxWaitNanos());
    if (obstacle == null && agreed.client() instanceof DiskClientIdentity.Attached client) {
      obstacle = export.attached().admit(candidate, client, maxWaitNanos(), server.env());
      if (obstacle != null) {
        export.ended(candidate);
      }
    }
    if (obstacle == null && server.fences().isPresent()) {
      DiskFencingEnforcer fences = server.fences().get();
      obstacle = fences.admit(candidate, agreed.client(), writes, arrival, maxWaitNanos());
      if (obstacle != null) {
        export.ended(candidate);
      }
    }
    if (obstacle == null) {
      session = candidate;
    } else {
      candidate.abandon();
      releaseWriterLock();
    }
    return obstacle;
  }

  private void end(Export export) {
    NbdTransmissionSession ended = session;
    if (ended != null) {
      export.attached().ended(ended);
      export.ended(ended);
      server.fences().ifPresent(fences -> fences.ended(ended));
    }
    end();
  }

  private void end() {
    releaseWriterLock();
    if (inputMemory != null) {
      server.memory().release(inputMemory);
    }
    whenOver.run();
  }

  @Override
  public void check(long now) {
    if (now - deadline > 0 && !late) {
      late = true;
      line.abort();
    }
  }
}

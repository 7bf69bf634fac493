package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.DiskClient;
import io.mirrorctl.net.ConnectionWatch;
import io.mirrorctl.net.Input;
import io.mirrorctl.net.Line;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.Transport;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * One client, from the accepted socket to its end.
 *
 * <p>Threading: {@link #run} in a thread of its own; the other methods from anywhere.
 */
final class Connection implements Runnable, ConnectionWatch.Watched, Negotiation.Gate {
  private static final System.Logger LOG = System.getLogger(Connection.class.getName());

  /** Nobody thinks longer about the next option. */
  private static final long LONGEST_PAUSE_NANOS = TimeUnit.MINUTES.toNanos(15);

  private final String peer;
  private final Line line;
  private final ServerTls tls;
  private final Resources server;
  private final Optional<String> refusal;
  private final Runnable whenOver;
  private final long arrival;

  /** What arrived and was not looked at yet; null until the first thread begins. */
  private @Nullable ByteBuffer inputMemory;

  /** What its client may write to, or wants to; null if it only reads. Used by one thread. */
  private @Nullable Export written;

  /** Until when the handshake may go on, by the ticker. */
  private volatile long deadline;

  private volatile boolean late;
  private volatile boolean closed;
  private volatile @Nullable Session session;

  /**
   * @param peer for people
   * @param refusal why the client gets no export, whatever it asks for
   * @param whenOver runs once, when the socket is closed and no thread is left
   */
  Connection(
      Line line,
      String peer,
      ServerTls tls,
      Resources server,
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

  /** The session this connection has come to; null during the handshake. */
  @Nullable Session session() {
    return session;
  }

  /** Ends a handshake; a session is ended by its own means. */
  void abort() {
    closed = true;
    line.abort();
  }

  /** Ends a connection that no thread serves. */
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

  /** Talks about options; whether a session is to be served. */
  private boolean negotiate() {
    boolean agreed = false;
    try {
      Transport plain = Transport.plain(line);
      ByteBuffer memory = server.memory().acquire(Input.BUFFER_BYTES);
      inputMemory = memory;
      var input = new Input(plain, memory);
      agreed = new Negotiation(server, tls, this, plain, input).run();
    } catch (ProtocolViolation e) {
      LOG.log(Level.WARNING, "nbd {0}: closed, {1}", peer, e.getMessage());
    } catch (IOException e) {
      if (late) {
        LOG.log(Level.WARNING, "nbd {0}: closed, the handshake took too long", peer);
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
    Session begun = session;
    if (agreed) {
      return true;
    }
    if (begun != null) {
      // admitted, and gone before it knew
      begun.cut("connection lost during the handshake", Level.DEBUG);
      return true;
    }
    refuse();
    return false;
  }

  /** How long the client may be kept waiting: what is left of its time must do for more. */
  private long patience() {
    return (deadline - server.env().ticker().read()) / 2;
  }

  @Override
  public void pause(boolean over) {
    long longest = over ? server.config().handshakeLimit().toNanos() : LONGEST_PAUSE_NANOS;
    deadline = server.env().ticker().read() + longest;
  }

  @Override
  public boolean isReadOnlyFor(Export export, DiskClient client, boolean going)
      throws InterruptedException {
    if (refusal.isPresent()) {
      return false;
    }
    if (server.fences().isPresent()) {
      return server.fences().get().isReadOnlyFor(client, arrival, going ? patience() : 0);
    }
    if (!going || export.isReadOnly()) {
      return false;
    }
    WriterLock.Answer answer = export.writerLock().enter(Duration.ofNanos(patience()));
    if (answer == WriterLock.Answer.YES) {
      written = export;
    }
    return answer == WriterLock.Answer.NO;
  }

  private void writeNoMore() {
    Export left = written;
    if (left != null) {
      written = null;
      left.writerLock().leave();
    }
  }

  @Override
  public @Nullable String admit(Negotiated agreed, Transport transport, Input input)
      throws InterruptedException {
    if (refusal.isPresent()) {
      return refusal.get();
    }
    boolean writes = !agreed.rules().isReadOnly();
    if (!writes) {
      writeNoMore();
    } else if (written == null && server.fences().isEmpty()) {
      return "the cluster does not tell now whether it may be written to; connect again";
    }
    Export export = agreed.export();
    var candidate = new Session(peer, transport, input, agreed, server, () -> end(export));
    String obstacle = export.admit(candidate, arrival, patience());
    if (obstacle == null && agreed.client() instanceof DiskClient.Attached client) {
      obstacle = export.attached().admit(candidate, client, patience(), server.env());
      if (obstacle != null) {
        export.ended(candidate);
      }
    }
    if (obstacle == null && server.fences().isPresent()) {
      NodeFences fences = server.fences().get();
      obstacle = fences.admit(candidate, agreed.client(), writes, arrival, patience());
      if (obstacle != null) {
        export.ended(candidate);
      }
    }
    if (obstacle == null) {
      session = candidate;
    } else {
      candidate.abandon();
      writeNoMore();
    }
    return obstacle;
  }

  private void end(Export export) {
    Session ended = session;
    if (ended != null) {
      export.attached().ended(ended);
      export.ended(ended);
      server.fences().ifPresent(fences -> fences.ended(ended));
    }
    end();
  }

  private void end() {
    writeNoMore();
    if (inputMemory != null) {
      server.memory().release(inputMemory);
    }
    whenOver.run();
  }

  @Override
  public void look(long now) {
    if (now - deadline > 0 && !late) {
      late = true;
      line.abort();
    }
  }
}

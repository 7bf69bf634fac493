package io.mirrorctl.ha.link;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.link.InterlinkHandshake.Hello;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.ConnectionWatchdog;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.ListeningSocket;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.ResourceUsageLimiter;
import io.mirrorctl.net.TlsStream;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import javax.net.ssl.SSLException;
import org.jspecify.annotations.Nullable;

/**
 * A manager that keeps this head connected to the other head, as long as both have the same {@link
 * InterlinkCompatibilitySettings}. The head with the lower node number initiates the connection.
 *
 * <p>Losing the link does not change which head is allowed to execute commands.
 *
 * <p>Threading: safe to call from any thread. The interlink uses three threads of {@link Env#io},
 * and one more while the heads are connected.
 */
public final class InterlinkConnectionManager implements Closeable {
  private static final System.Logger LOG =
      System.getLogger(InterlinkConnectionManager.class.getName());

  private static final Duration HANDSHAKE_TIMEOUT = Duration.ofSeconds(5);
  private static final int CONNECT_TIMEOUT_MILLIS = 2_000;

  /**
   * The maximum number of incoming connections, including connections from unidentified peers. Each
   * peer must complete the handshake within {@link #HANDSHAKE_TIMEOUT}.
   */
  private static final int MAX_INCOMING_CONNECTIONS = 16;

  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(100), Duration.ofSeconds(5));

  private static final Duration GOODBYE_TIMEOUT = Duration.ofSeconds(1);
  private static final Duration STOP_TIMEOUT = Duration.ofSeconds(4);

  private final Env env;
  private final InterlinkTls tls;
  private final LinkView view;
  private final InterlinkMessageListener listener;
  private final ListeningSocket acceptor;
  private final ConnectionWatchdog watchdog;
  private final ResourceUsageLimiter incomingConnections =
      new ResourceUsageLimiter(MAX_INCOMING_CONNECTIONS);

  /** All open sockets, which are closed on shutdown. */
  private final Set<Closeable> sockets = ConcurrentHashMap.newKeySet();

  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();

  /** The session whose events the listener currently receives. */
  @GuardedBy("lock")
  private @Nullable InterlinkSession current;

  /** The most recent session that has completed its handshake. */
  @GuardedBy("lock")
  private @Nullable InterlinkSession newest;

  private final AtomicInteger threads = new AtomicInteger();

  private volatile boolean closed;
  private volatile InterlinkStatus status;

  private InterlinkConnectionManager(
      Env env,
      InterlinkTls tls,
      LinkView view,
      InterlinkMessageListener listener,
      ListeningSocket acceptor) {
    this.env = env;
    this.tls = tls;
    this.view = view;
    this.listener = listener;
    this.acceptor = acceptor;
    this.watchdog = new ConnectionWatchdog(env);
    this.status = new InterlinkStatus(false, env.wallClock().instant(), Optional.empty(), 0);
  }

  /**
   * Starts the interlink, which connects and reconnects automatically.
   *
   * @throws IOException if the address cannot be listened on or a file cannot be used, in which
   *     case nothing was started
   */
  public static InterlinkConnectionManager start(
      LinkConfig config, LinkView view, InterlinkMessageListener listener, Env env)
      throws IOException {
    var tls = new InterlinkTls(config);
    tls.check(view.self().name());
    ListeningSocket acceptor =
        ListeningSocket.openAll(List.of(config.address()), List.of()).getFirst();
    var link = new InterlinkConnectionManager(env, tls, view, listener, acceptor);
    try {
      link.startThread(link.watchdog);
      link.startThread(() -> acceptor.acceptAll("interlink", env, link::admit));
      link.startThread(link::connectLoop);
    } catch (RejectedExecutionException | OutOfMemoryError e) {
      link.close();
      throw new IOException("cannot start the threads of the interlink: " + e.getMessage(), e);
    }
    return link;
  }

  /** Returns the listen address, with the port that the system assigned. */
  public Endpoint.Tcp address() {
    return (Endpoint.Tcp) acceptor.address();
  }

  public InterlinkStatus status() {
    return status;
  }

  // ---- Threads

  private void startThread(Runnable task) {
    adjustThreadCount(1);
    boolean begun = false;
    try {
      env.io()
          .execute(() -> {
            try {
              task.run();
            } finally {
              adjustThreadCount(-1);
            }
          });
      begun = true;
    } finally {
      if (!begun) {
        adjustThreadCount(-1);
      }
    }
  }

  private void adjustThreadCount(int change) {
    lock.lock();
    try {
      threads.addAndGet(change);
      changed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Waits until a condition is true, and returns false on timeout. Code that makes the condition
   * true must signal {@link #changed}.
   *
   * @param reached the condition, which is evaluated with the lock held
   */
  private boolean await(BooleanSupplier reached, Duration timeout) throws InterruptedException {
    long deadline = env.ticker().read() + timeout.toNanos();
    lock.lock();
    try {
      while (!reached.getAsBoolean()) {
        long left = deadline - env.ticker().read();
        if (left <= 0) {
          return false;
        }
        env.await(lock, changed, left);
      }
      return true;
    } finally {
      lock.unlock();
    }
  }

  // ---- Connecting

  private void connectLoop() {
    Duration pause = BACKOFF.first();
    try {
      while (!closed) {
        Optional<InterlinkPeer> other = view.other();
        boolean shouldConnect = other.isPresent() && view.self().node() < other.get().node();
        if (!shouldConnect || connect(other.get())) {
          pause = BACKOFF.first();
        }
        boolean _ = await(() -> closed, pause);
        pause = BACKOFF.after(pause);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Connects to the other head and runs the connection until it ends. Returns whether the handshake
   * succeeded.
   */
  private boolean connect(InterlinkPeer other) {
    Endpoint.Tcp to = other.address();
    try (SocketChannel socket = SocketChannel.open()) {
      sockets.add(socket);
      try {
        if (!closed) {
          var address = new InetSocketAddress(to.host(), to.port());
          if (address.isUnresolved()) {
            throw new IOException("the host " + to.host() + " is not known");
          }
          socket.socket().connect(address, CONNECT_TIMEOUT_MILLIS);
          socket.setOption(StandardSocketOptions.TCP_NODELAY, true);
        }
      } finally {
        sockets.remove(socket);
      }
      return serve(socket, true, other);
    } catch (IOException e) {
      recordFailure(other, "cannot connect to %s: %s".formatted(to, e.getMessage()));
      return false;
    }
  }

  private void admit(SocketChannel socket) throws IOException {
    Optional<InterlinkPeer> other = view.other();
    if (other.isEmpty()
        || view.self().node() < other.get().node()
        || !incomingConnections.tryAcquire()) {
      LOG.log(
          Level.DEBUG,
          "interlink {0}: connection closed because no connection from another head is"
              + " expected",
          acceptor.peer(socket));
      socket.close();
      return;
    }
    boolean begun = false;
    try {
      startThread(() -> serveIncoming(socket, other.get()));
      begun = true;
    } finally {
      if (!begun) {
        incomingConnections.release();
        socket.close();
      }
    }
  }

  private void serveIncoming(SocketChannel socket, InterlinkPeer other) {
    try (socket) {
      boolean _ = serve(socket, false, other);
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "interlink: {0}", e.toString());
    } finally {
      incomingConnections.release();
    }
  }

  /** Runs a connection until it ends. Returns whether the handshake succeeded. */
  private boolean serve(SocketChannel socket, boolean outgoing, InterlinkPeer other)
      throws IOException {
    var peerSocket = new PeerSocket(socket, env.ticker());
    sockets.add(peerSocket);
    try (peerSocket) {
      if (closed) {
        return false;
      }
      run(handshake(peerSocket, outgoing, other));
      return true;
    } catch (IOException e) {
      recordFailure(
          other, e.getMessage() == null ? "the other head closed the connection" : e.getMessage());
      return false;
    } finally {
      sockets.remove(peerSocket);
    }
  }

  private InterlinkSession handshake(PeerSocket peerSocket, boolean outgoing, InterlinkPeer other)
      throws IOException {
    long deadline = env.ticker().read() + HANDSHAKE_TIMEOUT.toNanos();
    ConnectionWatchdog.Watched limit =
        now -> {
          if (now - deadline > 0) {
            peerSocket.abort();
          }
        };
    watchdog.add(limit);
    try {
      TlsStream transport = tls.handshake(peerSocket, outgoing, other.name());
      transport.enlargeBuffers(InterlinkSendQueue.WRITE_BYTES);
      ByteBuffer memory = ByteBuffer.allocate(InterlinkSendQueue.WRITE_BYTES);
      var input = new ConnectionInputBuffer(transport, memory.order(ByteOrder.LITTLE_ENDIAN));
      InterlinkCompatibilitySettings settings = view.settings();
      DualClockTimestamp before = DualClockTimestamp.now(env.ticker(), env.wallClock());
      boolean acceptsInline =
          new InterlinkHandshake(transport, input)
              .perform(outgoing, Hello.of(view.self(), settings), Hello.of(other, settings));
      // The reader consumes all available data, so a second read would find nothing.
      peerSocket.setWaitBeforeRead(true);
      return new InterlinkSession(env, transport, input, other, listener, before, acceptsInline);
    } catch (SSLException e) {
      // In TLS, the connecting side can finish the handshake before the other side has accepted its
      // certificate.
      throw new IOException(tls.explain(e), e);
    } catch (IOException e) {
      throw env.ticker().read() - deadline > 0
          ? new IOException("no answer for %d s".formatted(HANDSHAKE_TIMEOUT.toSeconds()), e)
          : e;
    } finally {
      watchdog.remove(limit);
    }
  }

  // ---- Established sessions

  /** Ends the previous session, waits for it to stop, and then runs the given session. */
  private void run(InterlinkSession session) {
    if (!makeCurrent(session)) {
      session.end("replaced by a newer connection");
      return;
    }
    ConnectionWatchdog.Watched peerCheck = _ -> endIfPeerChanged(session);
    watchdog.add(session);
    watchdog.add(peerCheck);
    try {
      updateStatus(true, Optional.empty());
      LOG.log(Level.INFO, "{0}: up", session);
      session.run();
    } finally {
      watchdog.remove(peerCheck);
      watchdog.remove(session);
      updateStatus(false, Optional.of(session.reason()));
      LOG.log(Level.INFO, "{0}: down, {1}", session, session.reason());
      clearCurrent(session);
    }
  }

  /** Ends the session if this head should now be connected to a different head. */
  private void endIfPeerChanged(InterlinkSession session) {
    view.other()
        .filter(other -> other.node() != session.peer().node())
        .ifPresent(other ->
            session.end("this head must now connect to %s instead".formatted(other.name())));
  }

  /**
   * Makes the given session the current one. The other head has abandoned the previous session, so
   * this method first ends that session and waits until it has stopped.
   *
   * @return false if a newer session has arrived or the link has been closed in the meantime
   */
  private boolean makeCurrent(InterlinkSession session) {
    lock.lock();
    try {
      newest = session;
      while (current != null && session.equals(newest) && !closed) {
        current.end("the other head has reconnected");
        changed.await();
      }
      if (!session.equals(newest) || closed) {
        return false;
      }
      current = session;
      return true;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return false;
    } finally {
      lock.unlock();
    }
  }

  private void clearCurrent(InterlinkSession session) {
    lock.lock();
    try {
      current = null;
      if (session.equals(newest)) {
        newest = null; // Drop the session together with the buffers that it has lent.
      }
      changed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  private synchronized void updateStatus(boolean up, Optional<String> lastError) {
    status =
        new InterlinkStatus(
            up,
            up == status.up() ? status.since() : env.wallClock().instant(),
            lastError,
            status.connections() + (up ? 1 : 0));
  }

  /** Records why the interlink is not connected. A reason that repeats is logged only once. */
  private void recordFailure(InterlinkPeer other, String reason) {
    if (closed || status.up()) {
      LOG.log(Level.DEBUG, "an interlink connection to {0} failed: {1}", other.name(), reason);
      return;
    }
    if (!status.lastError().equals(Optional.of(reason))) {
      LOG.log(Level.WARNING, "the interlink to {0} is down: {1}", other.name(), reason);
    }
    updateStatus(false, Optional.of(reason));
  }

  /**
   * Notifies the other head and shuts the interlink down. When this method returns, the listener
   * receives no further calls and all threads of the link have stopped. However, if the shutdown
   * takes longer than five seconds, this method returns without waiting for it to finish.
   */
  @Override
  public void close() throws IOException {
    InterlinkSession last;
    lock.lock();
    try {
      closed = true;
      changed.signalAll();
      last = current;
    } finally {
      lock.unlock();
    }
    acceptor.close();
    if (last != null) {
      last.closeGracefully();
    }
    try {
      // Wait for all threads except the connection watch.
      boolean _ = await(() -> threads.get() <= 1, GOODBYE_TIMEOUT);
      for (Closeable socket : sockets) {
        socket.close();
      }
      watchdog.stop();
      if (!await(() -> threads.get() == 0, STOP_TIMEOUT)) {
        LOG.log(Level.ERROR, "the interlink threads did not stop in time");
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      watchdog.stop();
    }
  }

  /**
   * The source of a head's information about itself and the other head. The interlink queries this
   * source again for each connection. The methods must not block.
   */
  public interface LinkView {

    /** Returns this head. */
    InterlinkPeer self();

    /** Returns the other head, if it is in the cluster's view. */
    Optional<InterlinkPeer> other();

    /** Returns the settings that must be the same on both heads. */
    InterlinkCompatibilitySettings settings();
  }

  /**
   * The state of a head's connection to the other head, for display to operators.
   *
   * @param since when the link went up or down
   * @param lastError why the last connection attempt failed; empty if the link is up or no attempt
   *     has been made
   * @param connections the number of connections so far
   */
  public record InterlinkStatus(
      boolean up, Instant since, Optional<String> lastError, long connections) {}
}

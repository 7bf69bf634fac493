package io.mirrorctl.net;

import com.google.common.base.Ticker;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.AsynchronousCloseException;
import java.nio.channels.ByteChannel;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.ClosedSelectorException;
import java.nio.channels.GatheringByteChannel;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.util.List;
import java.util.concurrent.TimeUnit;
import jdk.net.ExtendedSocketOptions;
import org.jspecify.annotations.Nullable;

/**
 * A connected socket that offers blocking reads and writes and can detect whether its peer is still
 * connected.
 *
 * <p>A socket reveals that the peer has closed its side only after all of the peer's data has been
 * read. Some callers need to know whether the peer is still connected, for example before they let
 * a new connection replace this one. Such a caller invokes {@link #requestOpenCheck} and then polls
 * {@link #wasOpenAfter} until it knows whether the peer is connected. The underlying socket is
 * non-blocking, so that {@link #requestOpenCheck} can wake a waiting reader and make it read again.
 *
 * <p>Threading: one thread reads and one thread writes. Any thread may query the state or call
 * {@link #abort}. An interrupt ends a wait with {@link InterruptedIOException}.
 */
public final class PeerSocket implements ByteChannel, GatheringByteChannel, PeerLiveness {
  /**
   * The maximum time for which a remote peer can send nothing and still count as alive. If a
   * connection fails silently, the client reconnects only after a timeout. By then, its old
   * connection has been idle for longer than this limit.
   */
  private static final long MAX_SILENCE_NANOS = TimeUnit.SECONDS.toNanos(10);

  /**
   * The default keepalive settings, in seconds. A silent peer is probed after a minute and dropped
   * half a minute later.
   */
  private static final Keepalive DEFAULT_KEEPALIVE = new Keepalive(60, 10, 3);

  /**
   * The keepalive settings that apply when another client is waiting for this connection to end.
   * These settings detect a dead peer after three seconds.
   */
  private static final Keepalive URGENT_KEEPALIVE = new Keepalive(1, 1, 3);

  /**
   * The number of retransmissions after which the peer counts as unresponsive. The kernel first
   * retransmits after at least 0.2 s and doubles the interval each time, so reaching this count
   * takes about three seconds.
   */
  private static final int MAX_RETRANSMISSIONS = 4;

  /**
   * Once in this many reads, the reader ignores {@link #setWaitBeforeRead} and reads without first
   * waiting for data.
   */
  private static final int EAGER_READ_INTERVAL = 8;

  /**
   * If a wait for data is shorter than this threshold, the data is assumed to have arrived before
   * the wait began. A thread that actually sleeps takes longer than this threshold to wake up.
   */
  private static final long IMMEDIATE_NANOS = 5_000;

  private final SocketChannel socket;
  private final Ticker ticker;
  private final Selector readSelector;

  /** The selector on which the writing thread waits. It is created on first use. */
  private volatile @Nullable Selector writeSelector;

  /**
   * The last time at which the peer was known to still have the connection open, as a ticker
   * reading.
   */
  private volatile long knownOpenNanos;

  /** The time at which data was last read. */
  private volatile long lastReceivedNanos;

  /** Whether the peer is on this host. The disconnection of a local peer is always detected. */
  private final boolean local;

  private final int peerPort;

  /**
   * This socket's registration with the {@code MultiConnectionReader}, which may read from the
   * socket in place of the connection's own thread.
   */
  private volatile MultiConnectionReader.@Nullable Registration registration;

  // State of the reading thread.
  private boolean drained;
  private boolean lastReadEmpty;
  private boolean endOfStream;
  private long lastReadStartNanos;
  private final BusyPollPolicy polling = new BusyPollPolicy();
  private boolean waitsBeforeRead;
  private boolean busyPollEnabled;
  private int reads;
  private boolean dataWasReady;

  /**
   * Wraps a connected socket.
   *
   * @param socket the socket, which is closed if the constructor fails
   */
  public PeerSocket(SocketChannel socket, Ticker ticker) throws IOException {
    this.socket = socket;
    this.ticker = ticker;
    this.knownOpenNanos = ticker.read();
    this.lastReceivedNanos = knownOpenNanos;
    try {
      SocketAddress peer = socket.getRemoteAddress();
      this.local = isLocal(peer);
      this.peerPort = peer instanceof InetSocketAddress inet ? inet.getPort() : -1;
      DEFAULT_KEEPALIVE.applyTo(socket);
      socket.configureBlocking(false);
      this.readSelector = Selector.open();
      socket.register(readSelector, SelectionKey.OP_READ);
    } catch (IOException e) {
      socket.close();
      throw e;
    }
  }

  @Override
  public boolean isOnThisHost() {
    return local || socket.socket().getInetAddress().equals(socket.socket().getLocalAddress());
  }

  /** Returns whether a server with the given {@code --allow} list accepts the peer. */
  public boolean isAllowedBy(List<AddressRange> allowed) throws IOException {
    return ListeningSocket.isAllowed(socket, allowed);
  }

  /** Returns the address of a TCP peer. */
  public InetAddress peerAddress() {
    return socket.socket().getInetAddress();
  }

  /** Returns the peer's TCP port, or -1 if this is a Unix socket. */
  public int peerPort() {
    return peerPort;
  }

  private static boolean isLocal(SocketAddress peer) {
    return !(peer instanceof InetSocketAddress inet) || inet.getAddress().isLoopbackAddress();
  }

  @Override
  public void setUrgentKeepalive(boolean urgent) {
    (urgent ? URGENT_KEEPALIVE : DEFAULT_KEEPALIVE).applyTo(socket);
  }

  @Override
  public boolean isUnresponsive() {
    return !local && TcpRetransmissionCounter.of(socket) >= MAX_RETRANSMISSIONS;
  }

  /**
   * Returns whether the data of the last read was available without waiting. Called by the reading
   * thread.
   */
  public boolean wasLastReadImmediate() {
    return dataWasReady;
  }

  /**
   * Sets whether the reader waits for data before it reads from a socket that is probably empty.
   * Waiting avoids a read system call that would return no data. Even with this setting, the reader
   * occasionally tries to read without waiting.
   */
  public void setWaitBeforeRead(boolean value) {
    waitsBeforeRead = value;
  }

  /**
   * Sets whether the reading thread busy-polls the socket before it sleeps. After a poll that finds
   * no data, the thread skips polling for a while.
   */
  void busyPoll(boolean value) {
    busyPollEnabled = value;
  }

  /**
   * Registers the socket with a selector, so that the selector reports when data is available. This
   * method is for readers that use {@link #readNow}.
   */
  SelectionKey register(Selector selector, MultiConnectionReader.Registration reader)
      throws ClosedChannelException {
    registration = reader;
    return socket.register(selector, SelectionKey.OP_READ, reader);
  }

  @Override
  public void requestOpenCheck() {
    readSelector.wakeup();
    MultiConnectionReader.Registration other = registration;
    if (other != null) {
      other.requestCheck();
    }
  }

  /** Returns whether the last read found neither data nor the end of the stream. */
  boolean wasLastReadEmpty() {
    return lastReadEmpty;
  }

  /** Returns whether the last read found the end of the stream. */
  boolean isAtEndOfStream() {
    return endOfStream;
  }

  /**
   * Returns whether the peer's side of the connection was certainly still open at the given time.
   * The result is true if a read after that time found the socket empty but not closed. It is also
   * true if a read after that time emptied the socket and more data arrived afterwards.
   *
   * @param time the ticker time in nanoseconds
   */
  @Override
  public boolean wasOpenAfter(long time) {
    return knownOpenNanos - time > 0;
  }

  /**
   * Returns whether the peer was certainly alive at the given time. A peer counts as alive only if
   * {@link #wasOpenAfter} returns true. A remote peer counts as alive only if it has also sent data
   * recently, because its host or the network may have failed silently.
   */
  public boolean wasAliveAfter(long time) {
    return wasOpenAfter(time) && (local || ticker.read() - lastReceivedNanos < MAX_SILENCE_NANOS);
  }

  @Override
  public int read(ByteBuffer into) throws IOException {
    if (!into.hasRemaining()) {
      return 0;
    }
    if (busyPollEnabled && polling.isWorthwhile()) {
      int count = busyPoll(into);
      if (count != 0) {
        return count;
      }
    }
    boolean expectsNothing = waitsBeforeRead && drained && ++reads % EAGER_READ_INTERVAL != 0;
    dataWasReady = true;
    if (lastReadEmpty || expectsNothing) {
      long startNanos = ticker.read();
      await(readSelector);
      dataWasReady = ticker.read() - startNanos < IMMEDIATE_NANOS;
    }
    while (true) {
      int count = readNow(into);
      if (count != 0) {
        return count;
      }
      dataWasReady = false;
      await(readSelector);
    }
  }

  private int busyPoll(ByteBuffer into) throws IOException {
    long startNanos = ticker.read();
    int count = readNow(into);
    dataWasReady = count != 0;
    while (count == 0 && ticker.read() - startNanos < BusyPollPolicy.MAX_POLL_NANOS) {
      Thread.onSpinWait();
      count = readNow(into);
    }
    polling.recordResult(count != 0);
    return count;
  }

  /**
   * Reads the available data. Returns 0 if no data is available, or -1 at the end of the stream.
   */
  public int readNow(ByteBuffer into) throws IOException {
    int room = into.remaining();
    long startNanos = ticker.read();
    int count = socket.read(into);
    lastReadEmpty = count == 0;
    endOfStream = count < 0;
    if (lastReadEmpty) {
      knownOpenNanos = startNanos;
      drained = false;
    } else if (count > 0) {
      if (drained) {
        knownOpenNanos = lastReadStartNanos;
      }
      drained = count < room;
      lastReadStartNanos = startNanos;
      lastReceivedNanos = startNanos;
    }
    return count;
  }

  /** Writes as much data as the kernel accepts, and returns whether all data was written. */
  public boolean writeNow(ByteBuffer[] from, int count) throws IOException {
    int first = 0;
    while (first < count) {
      if (!from[first].hasRemaining()) {
        first++;
      } else if (send(from, first, count - first) == 0) {
        return false;
      }
    }
    return true;
  }

  /** Writes the buffers. A single buffer is cheaper to write without a gathering write. */
  private long send(ByteBuffer[] from, int first, int count) throws IOException {
    return count == 1 ? socket.write(from[first]) : socket.write(from, first, count);
  }

  @Override
  public int write(ByteBuffer from) throws IOException {
    while (true) {
      int count = socket.write(from);
      if (count > 0 || !from.hasRemaining()) {
        return count;
      }
      awaitWritable();
    }
  }

  @Override
  public long write(ByteBuffer[] from, int offset, int length) throws IOException {
    while (true) {
      long count = socket.write(from, offset, length);
      if (count > 0) {
        return count;
      }
      awaitWritable();
    }
  }

  @Override
  public long write(ByteBuffer[] from) throws IOException {
    return write(from, 0, from.length);
  }

  private void awaitWritable() throws IOException {
    Selector selector = writeSelector;
    if (selector == null) {
      selector = Selector.open();
      // Publish the selector before registering it, so that a thread that closes the socket later
      // sees it.
      writeSelector = selector;
      try {
        socket.register(selector, SelectionKey.OP_WRITE);
      } catch (IOException e) {
        selector.close();
        throw e;
      }
    }
    await(selector);
  }

  private void await(Selector selector) throws IOException {
    try {
      selector.select(_ -> {});
    } catch (ClosedSelectorException e) {
      throw new AsynchronousCloseException();
    }
    if (Thread.currentThread().isInterrupted()) {
      throw new InterruptedIOException("interrupted while waiting for the peer");
    }
    if (!socket.isOpen()) {
      throw new AsynchronousCloseException();
    }
  }

  @Override
  public boolean isOpen() {
    return socket.isOpen();
  }

  /**
   * Closes the connection immediately. Threads that are blocked in a read or write get an
   * exception.
   */
  public void abort() {
    try {
      close();
    } catch (IOException e) {
      // Nothing more can be done about a socket that fails to close.
    }
  }

  @Override
  public void close() throws IOException {
    // Close the socket first. A later wait then fails, and a wait in progress ends when its
    // selector is closed.
    try {
      socket.close();
    } finally {
      readSelector.close();
      Selector selector = writeSelector;
      if (selector != null) {
        selector.close();
      }
      MultiConnectionReader.Registration other = registration;
      if (other != null) {
        // The kernel closes the socket only after every selector on which it is registered has run.
        other.requestCheck();
      }
    }
  }

  /**
   * A heuristic that decides whether a reader briefly busy-polls its socket before it sleeps.
   * Polling helps with a local client that waits for each reply, because the client's next request
   * often arrives faster than a thread can wake up. Polling costs processor time, so after each
   * unsuccessful poll the reader skips polling for an increasing number of reads.
   *
   * <p>Threading: used by the reading thread.
   */
  static final class BusyPollPolicy {
    /**
     * The maximum duration of a poll. A client needs 20 to 40 µs to process a reply and send its
     * next request.
     */
    static final long MAX_POLL_NANOS = 50_000;

    private static final int MAX_SKIPPED_READS = 1023;

    private int backoffReads;
    private int readsToSkip;

    /** Returns whether the next read should busy-poll the socket. */
    boolean isWorthwhile() {
      if (readsToSkip > 0) {
        readsToSkip--;
        return false;
      }
      return true;
    }

    /** Records whether data arrived while polling. */
    void recordResult(boolean found) {
      backoffReads = found ? 0 : Math.min(2 * backoffReads + 1, MAX_SKIPPED_READS);
      readsToSkip = backoffReads;
    }
  }

  /**
   * TCP keepalive settings: when the kernel probes a silent peer, and how many probes it sends
   * before it drops the connection.
   *
   * @param idle the number of seconds before the first probe
   * @param interval the number of seconds between two probes
   */
  public record Keepalive(int idle, int interval, int count) {

    /** Applies these settings to a socket. Has no effect on a Unix socket or a closed socket. */
    public void applyTo(SocketChannel socket) {
      if (!socket.supportedOptions().contains(ExtendedSocketOptions.TCP_KEEPIDLE)) {
        return;
      }
      try {
        socket.setOption(StandardSocketOptions.SO_KEEPALIVE, true);
        socket.setOption(ExtendedSocketOptions.TCP_KEEPINTERVAL, interval);
        socket.setOption(ExtendedSocketOptions.TCP_KEEPCOUNT, count);
        socket.setOption(ExtendedSocketOptions.TCP_KEEPIDLE, idle);
      } catch (IOException e) {
        // Either the connection has already ended, or its end will be detected later.
      }
    }
  }
}

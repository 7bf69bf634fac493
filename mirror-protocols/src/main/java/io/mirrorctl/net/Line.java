package io.mirrorctl.net;

import com.google.common.base.Ticker;
import java.io.IOException;
import java.io.InterruptedIOException;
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
import java.util.concurrent.TimeUnit;
import jdk.net.ExtendedSocketOptions;
import org.jspecify.annotations.Nullable;

/**
 * A connected socket, with blocking reads and writes, that can detect whether its peer is still
 * there.
 *
 * <p>That a peer has closed its side is seen only by reading up to the end of what it sent. A
 * caller that must know (a second connection that may be the replacement of this one) calls {@link
 * #askWhetherOpen} and then {@link #wasOpenAfter} until that is sure. For this the socket itself
 * does not block, and a reader that waits for bytes can be woken to look again.
 *
 * <p>Threading: one thread reads, one writes, anyone may ask or {@link #abort}. An interrupt ends a
 * wait with {@link InterruptedIOException}.
 */
public final class Line implements ByteChannel, GatheringByteChannel {
  /**
   * A client that has lost its connection without a word has not sent anything for longer: it waits
   * for an answer, or keeps to its own timeouts, before it turns to a new one.
   */
  private static final long SILENCE_NANOS = TimeUnit.SECONDS.toNanos(10);

  /** Seconds: a silent peer is asked after a minute and given up half a minute later. */
  private static final Keepalive USUAL = new Keepalive(60, 10, 3);

  /** Somebody waits for the end of this connection, if it has ended: known after three seconds. */
  private static final Keepalive URGENT = new Keepalive(1, 1, 3);

  /**
   * The kernel sends again after 0.2 s or more, and doubles that each time: about three seconds.
   */
  private static final int MOST_RETRANSMISSIONS = 4;

  /** A patient reader still tries so often whether bytes lie ready. */
  private static final int TRY_EVERY = 8;

  /** A thread that sleeps is longer away. */
  private static final long AT_ONCE_NANOS = 5_000;

  private final SocketChannel socket;
  private final Ticker ticker;
  private final Selector readable;

  /** Made by the writer when it has to wait for the first time. */
  private volatile @Nullable Selector writable;

  /** A time at which the end of the peer's stream had not arrived. */
  private volatile long knownOpen;

  /** When the last bytes were read. */
  private volatile long heard;

  /** Whether the end of the peer always arrives: it is on this host. */
  private final boolean local;

  /** The shared reader's registration, which may read instead of this line's own reader. */
  private volatile SharedReader.@Nullable Registration registration;

  // of the reader
  private boolean emptied;
  private boolean foundNothing;
  private boolean ended;
  private long lastReadBegan;
  private final Polling polling = new Polling();
  private boolean patient;
  private boolean polls;
  private int reads;
  private boolean layReady;

  /**
   * @param socket is closed if this fails
   */
  public Line(SocketChannel socket, Ticker ticker) throws IOException {
    this.socket = socket;
    this.ticker = ticker;
    this.knownOpen = ticker.read();
    this.heard = knownOpen;
    try {
      this.local = isLocal(socket.getRemoteAddress());
      USUAL.startOn(socket);
      socket.configureBlocking(false);
      this.readable = Selector.open();
      socket.register(readable, SelectionKey.OP_READ);
    } catch (IOException e) {
      socket.close();
      throw e;
    }
  }

  private static boolean isLocal(SocketAddress peer) {
    return !(peer instanceof InetSocketAddress inet) || inet.getAddress().isLoopbackAddress();
  }

  /** Has the kernel find out soon, or not so soon any more, whether the peer is still there. */
  public void probe(boolean urgently) {
    (urgently ? URGENT : USUAL).startOn(socket);
  }

  /** Whether the peer's host has left bytes without an answer for some seconds. */
  public boolean isUnanswered() {
    return !local && Retransmissions.of(socket) >= MOST_RETRANSMISSIONS;
  }

  /** Whether the bytes of the last read lay ready; asked by the reading thread. */
  public boolean lastLayReady() {
    return layReady;
  }

  /**
   * Makes reads wait first and read then, if they expect nothing yet. That saves a call where it is
   * right; from time to time it is tried all the same.
   */
  public void readPatiently(boolean value) {
    patient = value;
  }

  /** Lets reads that have to wait ask for bytes without a pause at first, if that pays. */
  void poll(boolean value) {
    polls = value;
  }

  /**
   * Has a selector report when there is something to read, for a reader that uses {@link #readNow}.
   */
  SelectionKey register(Selector selector, SharedReader.Registration reader)
      throws ClosedChannelException {
    registration = reader;
    return socket.register(selector, SelectionKey.OP_READ, reader);
  }

  /** Makes a reader that waits look whether the end of the stream has arrived. */
  public void askWhetherOpen() {
    readable.wakeup();
    SharedReader.Registration other = registration;
    if (other != null) {
      other.ask();
    }
  }

  /** Whether the last read found nothing, not even the end of the stream. */
  boolean isEmpty() {
    return foundNothing;
  }

  /** Whether the last read found the end of the stream. */
  boolean hasEnded() {
    return ended;
  }

  /**
   * Whether the peer surely had not closed its side at the given time: a read that began later
   * found nothing, not even the end; or it took all there was, and the next one found more.
   *
   * @param time by the ticker, in nanoseconds
   */
  public boolean wasOpenAfter(long time) {
    return knownOpen - time > 0;
  }

  /**
   * The same of a peer that may have gone without a word, as its host or the network died: it has
   * also been heard of lately.
   */
  public boolean isHeldAfter(long time) {
    return wasOpenAfter(time) && (local || ticker.read() - heard < SILENCE_NANOS);
  }

  @Override
  public int read(ByteBuffer into) throws IOException {
    if (!into.hasRemaining()) {
      return 0;
    }
    if (polls && polling.isWorthwhile()) {
      int count = poll(into);
      if (count != 0) {
        return count;
      }
    }
    boolean expectsNothing = patient && emptied && ++reads % TRY_EVERY != 0;
    layReady = true;
    if (foundNothing || expectsNothing) {
      long began = ticker.read();
      await(readable);
      layReady = ticker.read() - began < AT_ONCE_NANOS;
    }
    while (true) {
      int count = readNow(into);
      if (count != 0) {
        return count;
      }
      layReady = false;
      await(readable);
    }
  }

  private int poll(ByteBuffer into) throws IOException {
    long began = ticker.read();
    int count = readNow(into);
    layReady = count != 0;
    while (count == 0 && ticker.read() - began < Polling.NANOS) {
      Thread.onSpinWait();
      count = readNow(into);
    }
    polling.ended(count != 0);
    return count;
  }

  /** Reads what lies ready: 0 if that is nothing, -1 at the end of the stream. */
  public int readNow(ByteBuffer into) throws IOException {
    int room = into.remaining();
    long began = ticker.read();
    int count = socket.read(into);
    foundNothing = count == 0;
    ended = count < 0;
    if (foundNothing) {
      knownOpen = began;
      emptied = false;
    } else if (count > 0) {
      if (emptied) {
        knownOpen = lastReadBegan;
      }
      emptied = count < room;
      lastReadBegan = began;
      heard = began;
    }
    return count;
  }

  /** Writes as much as the kernel takes; whether that was all. */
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

  /** One buffer costs less without a list of buffers for the kernel. */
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
    Selector selector = writable;
    if (selector == null) {
      selector = Selector.open();
      // before the registration, so that a thread that closes the socket later sees the selector
      writable = selector;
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

  /** Drops the connection at once; threads that wait in a read or write leave with an exception. */
  public void abort() {
    try {
      close();
    } catch (IOException e) {
      // a socket that does not even close leaves nothing to be done
    }
  }

  @Override
  public void close() throws IOException {
    // the socket first: a wait that begins later fails, one that has begun ends with its selector
    try {
      socket.close();
    } finally {
      readable.close();
      Selector selector = writable;
      if (selector != null) {
        selector.close();
      }
      SharedReader.Registration other = registration;
      if (other != null) {
        other.ask(); // the kernel's socket closes only when every selector has looked
      }
    }
  }

  /**
   * Decides whether a reader asks its socket again and again for a moment before it sleeps: a
   * client on this host that waits for each answer often sends its next request sooner than a
   * thread wakes up. Where that fails it is left out, ever longer, as it costs processor time.
   *
   * <p>Threading: used by the reading thread.
   */
  static final class Polling {
    /** A client needs 20 to 40 µs for an answer and its next request. */
    static final long NANOS = 50_000;

    private static final int LONGEST_PAUSE = 1023;

    private int pause;
    private int left;

    /** Whether to do it for the next read. */
    boolean isWorthwhile() {
      if (left > 0) {
        left--;
        return false;
      }
      return true;
    }

    /** Records whether something has come in time. */
    void ended(boolean found) {
      pause = found ? 0 : Math.min(2 * pause + 1, LONGEST_PAUSE);
      left = pause;
    }
  }

  /**
   * When the kernel asks a silent peer whether it is there, and how often before it gives it up.
   *
   * @param idle seconds until it asks first
   * @param interval seconds between two questions
   */
  public record Keepalive(int idle, int interval, int count) {

    /**
     * Has the kernel do so from now on; nothing happens to a Unix socket, or one that has ended.
     */
    public void startOn(SocketChannel socket) {
      if (!socket.supportedOptions().contains(ExtendedSocketOptions.TCP_KEEPIDLE)) {
        return;
      }
      try {
        socket.setOption(StandardSocketOptions.SO_KEEPALIVE, true);
        socket.setOption(ExtendedSocketOptions.TCP_KEEPINTERVAL, interval);
        socket.setOption(ExtendedSocketOptions.TCP_KEEPCOUNT, count);
        socket.setOption(ExtendedSocketOptions.TCP_KEEPIDLE, idle);
      } catch (IOException e) {
        // it has ended, or will be noticed later
      }
    }
  }
}

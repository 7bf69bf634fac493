package io.mirrorctl.cli.attach;

import com.google.common.base.Throwables;
import com.google.common.collect.Comparators;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.cli.attach.CurrentNode.NodeConnection;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * The connection to an array by one of several nodes at a time. When it is lost, requests wait, and
 * are made again by way of the next node that lets this client in, or of the same one when it is
 * back. That one is first given all that may be lost.
 *
 * <p>Threading: any thread. Requests wait without limit, until {@link #close}.
 */
final class ArrayLink implements Closeable {
  /**
   * How often it is looked whether the node is there, as a device that is not used shows nothing.
   */
  private static final Duration LOOK = Duration.ofSeconds(1);

  /** Fewer connections may have ended for another reason than the request that each had. */
  private static final int MOST_ENDED = 3;

  /** What ends a connection sooner is no slow disk, but a lack of memory, say, and passes. */
  private static final Duration SLOW = Duration.ofSeconds(5);

  /** A node answers later than usual when it takes over from one that has died. */
  static final Duration ANSWERING = Timeouts.NODE_REQUEST;

  private static final Duration SPACE_RETRY = Duration.ofMillis(500);

  private static final Duration LONGEST = Duration.ofHours(12);

  /** A node by which the array can be reached. */
  interface Way {
    /**
     * Connects; the node may take {@link #ANSWERING} for a request.
     *
     * @param returns whether this client has written by an earlier connection, and counts on that
     */
    VolatileDevice connect(boolean returns) throws IOException;

    /** Checks that the node serves the array, without attaching it. */
    default void probe() throws IOException {}

    /** The node, for people. */
    @Override
    String toString();
  }

  /**
   * How it stands.
   *
   * @param node by which the array is reached; that of last time while none is
   * @param trouble why requests wait; empty if they do not
   */
  record State(String node, String trouble) {}

  /** Something to be done by way of whichever node. */
  @FunctionalInterface
  interface Request<T> {
    T by(NodeConnection node) throws IOException;
  }

  private final String name;
  private final List<Way> ways;
  private final NodeConnection first;

  private final CurrentNode current;
  private final NodeSearch search;
  private final Duration patience;
  private final Env env;
  private final Future<?> watch;

  /** How long the node may take from the next flush on. */
  private volatile Duration answering = ANSWERING;

  /** That the array has had; a node that has fewer is not the next one. */
  private final AtomicLong bytes;

  /** The search for the next one, if it has not begun yet. */
  @GuardedBy("this")
  private @Nullable Runnable toBegin;

  private ArrayLink(
      String name,
      List<Way> ways,
      NodeConnection first,
      UnflushedData unflushed,
      Consumer<State> changed,
      Duration patience,
      Env env) {
    this.name = name;
    this.ways = ways;
    this.first = first;
    this.current = new CurrentNode(name, first, unflushed);
    this.bytes = new AtomicLong(first.device().sizeBytes());
    this.search =
        new NodeSearch(name, ways, current, bytes::get, unflushed, changed, patience, env);
    this.patience = patience;
    this.env = env;

    this.watch = env.repeat("look after " + name, LOOK, this::look);
  }

  private void look() {
    beginSearch();
    NodeConnection now = current.peek();
    if (now != null && !now.device().isConnected()) {
      boolean _ = isLost(now, new DeviceException(IoFailure.GONE, "the connection is lost"));
    }
  }

  /**
   * Connects by the first way that leads there.
   *
   * @param ways in the order in which they are tried; not empty
   * @param unflushed to be written again by way of each next node
   * @param changed called with each change of the state, by one thread at a time
   * @param patience how long it is tried to write something again that the array refuses, and to
   *     make a request that ends each connection
   * @throws IOException if there is none, with what is wrong with the first
   */
  static ArrayLink connect(
      String name,
      List<Way> ways,
      UnflushedData unflushed,
      Consumer<State> changed,
      Duration patience,
      Env env)
      throws IOException {
    IOException trouble = null;
    for (int way = 0; way < ways.size(); way++) {
      try {
        var first = new NodeConnection(ways.get(way).connect(false), way);
        changed.accept(new State(ways.get(way).toString(), ""));
        return new ArrayLink(name, List.copyOf(ways), first, unflushed, changed, patience, env);
      } catch (InterruptedIOException e) {
        throw e;
      } catch (IOException e) {
        if (trouble == null) {
          trouble = e;
        } else {
          trouble.addSuppressed(e);
        }
      }
    }
    throw trouble;
  }

  /** The device by which the array was reached first; it may be closed. */
  BlockDevice first() {
    return first.device();
  }

  /** The size of the array, as far as it is known; never falls. */
  long sizeBytes() {
    return bytes.get();
  }

  /** Asks the node for it; while none is connected it stays as it is. */
  long remeasure() throws IOException {
    NodeConnection now = current.peek();
    return now == null ? sizeBytes() : bytes.accumulateAndGet(now.device().remeasure(), Math::max);
  }

  // ---- requests ----------------------------------------------------------------------------

  /**
   * Makes a request, by as many nodes in turn as it takes. One that ends each connection after a
   * while, though the nodes answer before, is the reason for that itself: it fails in the end.
   */
  <T> T run(Request<T> request) throws IOException {
    var pause = new GrowingPause(env);
    int ended = 0;
    long tried = 0; // without the time in which there is no node, or none that reaches the disks
    while (true) {
      NodeConnection now = current.await();
      long began = env.ticker().read();
      IOException why;
      try {
        return request.by(now);
      } catch (IOException e) {
        if (DeviceException.kindOf(e) == IoFailure.NO_SPACE) {
          awaitSpace();
          continue;
        }
        if (!isLost(now, e)) {
          throw e;
        }
        why = e;
      }
      long took = env.ticker().read() - began;
      if (took >= SLOW.toNanos()) {
        ended++;
        tried += took;
      }
      if (ended >= MOST_ENDED && tried >= patience.toNanos()) {
        throw new DeviceException(
            IoFailure.MEDIUM,
            "%s: a request has ended %d connections, and is given up: %s"
                .formatted(name, ended, why.getMessage()),
            why);
      }
      repeatAfter(pause);
    }
  }

  /**
   * Has the array flushed. Each node may report lost writes in one failed flush, and its next flush
   * succeeds. So all is written again before the next one, which can only fail for another reason.
   * One that takes too long gets twice the time by the next connection. So does the next flush, as
   * disks may need it each time, until one is fast: a long timeout for slow disks is also a long
   * wait for a silent node.
   *
   * @return by which node
   */
  NodeConnection flush() throws IOException {
    int failures = 0;
    var pause = new GrowingPause(env);
    while (true) {
      NodeConnection by = current.await();
      long began = env.ticker().read();
      try {
        by.device().answerWithin(answering);
        by.device().flush();
        answering = twice(Duration.ofNanos(env.ticker().read() - began));
        by.device().answerWithin(answering);
        return by;
      } catch (InterruptedIOException e) {
        throw e;
      } catch (IOException e) {
        if (isLate(e)) {
          answering = twice(answering);
        }
        if (!isLost(by, e)) {
          boolean _ = isLost(by, new DeviceException(IoFailure.VOLATILE_LOSS, e.getMessage(), e));
          failures += DeviceException.kindOf(e) == IoFailure.NO_SPACE ? 0 : 1;
          if (failures > ways.size()) {
            throw e;
          }
        }
      }
      repeatAfter(pause);
    }
  }

  private void awaitSpace() throws InterruptedIOException {
    try {
      env.sleep(SPACE_RETRY);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(name + ": interrupted while waiting for free space");
    }
  }

  private static Duration twice(Duration time) {
    return Comparators.min(LONGEST, Comparators.max(ANSWERING, time.multipliedBy(2)));
  }

  /** What fails by each node is not tried by one after the other as fast as they can answer. */
  private void repeatAfter(GrowingPause pause) throws InterruptedIOException {
    try {
      pause.take();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(name + ": interrupted before a request was repeated");
    }
  }

  /** Whether a request has to be made again, as its node is lost; the first to see it moves on. */
  private boolean isLost(NodeConnection used, IOException e) {
    boolean over = isOver(e);
    if (over) {
      Runnable next = () -> search.run(used, e); // first, as there may be no memory for it
      synchronized (this) {
        if (current.lose(used)) {
          toBegin = next;
          beginSearch();
        }
      }
    }
    return over;
  }

  private synchronized void beginSearch() {
    try {
      if (toBegin != null) {
        env.ioWhenPossible(toBegin);
        toBegin = null;
      }
    } catch (RuntimeException | Error e) {
      // there may be no memory now: the next look begins it
    }
  }

  /** Whether the exception shows that a connection is no longer usable. */
  static boolean isOver(IOException e) {
    return switch (DeviceException.kindOf(e)) {
      case GONE, TIMEOUT, VOLATILE_LOSS, CLOSED -> true;
      default -> false;
    };
  }

  /** Whether the connection has ended as an answer did not come in time. */
  static boolean isLate(IOException e) {
    return Throwables.getCausalChain(e).stream()
        .anyMatch(why -> why instanceof DeviceException d && d.failure() == IoFailure.TIMEOUT);
  }

  /** Requests that wait fail. The node is notified that this host will not come back. */
  @Override
  public void close() throws IOException {
    watch.cancel(false);
    NodeConnection last = current.end("it is detached");
    if (last != null) {
      last.device().detach();
    }
  }
}

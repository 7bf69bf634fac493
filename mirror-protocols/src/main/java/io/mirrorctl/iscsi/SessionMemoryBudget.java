package io.mirrorctl.iscsi;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.PayloadMemoryLimiter;
import java.util.ArrayDeque;

/**
 * The memory budget for the data buffers of one iSCSI session. Commands receive memory in the order
 * in which they request it. The reader thread never waits for memory, because it must keep reading
 * data for commands that already have buffers. Unsolicited data needs a buffer immediately, and
 * therefore has its own budget. Commands with little data never wait for memory. If small commands
 * had to wait, a SCSI reservation command could deadlock, because the commands queued behind it may hold all the memory.
 *
 * <p>Threading: safe to call from any thread.
 */
final class SessionMemoryBudget {
  /**
   * The maximum size of a small buffer, for which memory is always granted. A session needs at most
   * 2.5 MiB for the small buffers of all its commands.
   */
  static final int SMALL_BUFFER_BYTES = 16 << 10;

  private final Env env;
  private final PayloadMemoryLimiter.Share little;
  private final PayloadMemoryLimiter.Share asked;
  private final PayloadMemoryLimiter.Share unasked;

  @GuardedBy("this")
  private final ArrayDeque<Waiting> waiting = new ArrayDeque<>();

  /**
   * Whether the task at the head of the queue has already requested its memory and is waiting for
   * the grant.
   */
  @GuardedBy("this")
  private boolean inTurn;

  @GuardedBy("this")
  private boolean closed;

  private record Waiting(IscsiTask task, int bytes, Runnable then) {}

  /**
   * Creates the budget of a session.
   *
   * @param little the unlimited share for small buffers
   * @param asked the share for read data and solicited write data
   * @param unasked the share for unsolicited data that initiators send with their commands
   */
  SessionMemoryBudget(
      Env env,
      PayloadMemoryLimiter.Share little,
      PayloadMemoryLimiter.Share asked,
      PayloadMemoryLimiter.Share unasked) {
    this.env = env;
    this.little = little;
    this.asked = asked;
    this.unasked = unasked;
  }

  /**
   * Reserves a buffer of the given size for a task. Returns false if no memory is available now.
   */
  boolean tryTake(IscsiTask task, int bytes) {
    int size = AlignedBuffers.sizeFor(bytes);
    if (size <= SMALL_BUFFER_BYTES) {
      return take(task, little, size);
    }
    synchronized (this) {
      if (!waiting.isEmpty() || !asked.tryTake(size)) {
        return false;
      }
    }
    task.holds(asked, size);
    return true;
  }

  /**
   * Reserves a buffer for unsolicited data that has already arrived or is in flight. Returns false
   * if no memory is available now.
   */
  boolean tryTakeUnsolicited(IscsiTask task, int bytes) {
    int size = AlignedBuffers.sizeFor(bytes);
    return take(task, size <= SMALL_BUFFER_BYTES ? little : unasked, size);
  }

  private static boolean take(IscsiTask task, PayloadMemoryLimiter.Share from, int size) {
    boolean taken = from.tryTake(size);
    if (taken) {
      task.holds(from, size);
    }
    return taken;
  }

  /**
   * Reserves a buffer for a task as soon as memory is available.
   *
   * @param then a callback that runs once the buffer is reserved or the budget is closed. The
   *     callback does not run if {@link #forget} was called first, and {@code forget} waits for a
   *     callback that is already running.
   */
  synchronized void takeLater(IscsiTask task, int bytes, Runnable then) {
    if (closed) {
      then.run();
      return;
    }
    waiting.addLast(new Waiting(task, AlignedBuffers.sizeFor(bytes), then));
    takeTurn();
  }

  @GuardedBy("this")
  private void takeTurn() {
    if (!inTurn && !closed && !waiting.isEmpty()) {
      inTurn = true;
      int bytes = waiting.getFirst().bytes();
      asked.takeLater(bytes, () -> env.ioWhenPossible(() -> taken(bytes)));
    }
  }

  private synchronized void taken(int bytes) {
    inTurn = false;
    Waiting first = waiting.peekFirst();
    // The memory was granted for a task that is no longer waiting.
    if (first == null || first.bytes() != bytes) {
      asked.give(bytes);
    } else {
      waiting.removeFirst();
      first.task().holds(asked, bytes);
      first.then().run();
    }
    takeTurn();
  }

  /** Cancels the task's request for memory. Returns false if the task was not waiting. */
  synchronized boolean forget(IscsiTask task) {
    return waiting.removeIf(one -> one.task() == task);
  }

  /** Closes the budget, so that no further waiting task receives memory. */
  synchronized void close() {
    closed = true;
    waiting.forEach(one -> one.then().run());
    waiting.clear();
  }
}

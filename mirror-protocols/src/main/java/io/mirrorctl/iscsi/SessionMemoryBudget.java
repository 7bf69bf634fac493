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
 * had to wait, a SCSI reservation command could deadlock, because the commands queued behind it
 * might hold all the memory.
 *
 * <p>Threading: safe to call from any thread.
 */
final class SessionMemoryBudget {
  /**
   * The maximum size of a buffer that counts as small. Memory for a small buffer is always granted.
   * A session needs at most 2.5 MiB for the small buffers of all its commands.
   */
  static final int SMALL_BUFFER_BYTES = 16 << 10;

  private final Env env;
  private final PayloadMemoryLimiter.Share small;
  private final PayloadMemoryLimiter.Share solicited;
  private final PayloadMemoryLimiter.Share unsolicited;

  @GuardedBy("this")
  private final ArrayDeque<Waiter> waiting = new ArrayDeque<>();

  /**
   * Whether the task at the head of the queue has already requested its memory and is waiting for
   * the grant.
   */
  @GuardedBy("this")
  private boolean grantPending;

  @GuardedBy("this")
  private boolean closed;

  private record Waiter(IscsiTask task, int bytes, Runnable callback) {}

  /**
   * Creates the budget of a session.
   *
   * @param small the unlimited share for small buffers
   * @param solicited the share for read data and solicited write data
   * @param unsolicited the share for unsolicited data that initiators send with their commands
   */
  SessionMemoryBudget(
      Env env,
      PayloadMemoryLimiter.Share small,
      PayloadMemoryLimiter.Share solicited,
      PayloadMemoryLimiter.Share unsolicited) {
    this.env = env;
    this.small = small;
    this.solicited = solicited;
    this.unsolicited = unsolicited;
  }

  /**
   * Reserves a buffer of the given size for a task. Returns false if no memory is available now.
   */
  boolean tryReserve(IscsiTask task, int bytes) {
    int size = AlignedBuffers.sizeFor(bytes);
    if (size <= SMALL_BUFFER_BYTES) {
      return tryReserveFrom(task, small, size);
    }
    synchronized (this) {
      if (!waiting.isEmpty() || !solicited.tryAcquire(size)) {
        return false;
      }
    }
    task.assignMemory(solicited, size);
    return true;
  }

  /**
   * Reserves a buffer for unsolicited data that has already arrived or is in flight. Returns false
   * if no memory is available now.
   */
  boolean tryReserveUnsolicited(IscsiTask task, int bytes) {
    int size = AlignedBuffers.sizeFor(bytes);
    return tryReserveFrom(task, size <= SMALL_BUFFER_BYTES ? small : unsolicited, size);
  }

  private static boolean tryReserveFrom(IscsiTask task, PayloadMemoryLimiter.Share from, int size) {
    boolean taken = from.tryAcquire(size);
    if (taken) {
      task.assignMemory(from, size);
    }
    return taken;
  }

  /**
   * Reserves a buffer for a task as soon as memory is available.
   *
   * @param callback a callback that runs once the buffer is reserved or the budget is closed. The
   *     callback does not run if {@link #cancel} was called first. If the callback is already
   *     running, {@code cancel} waits for it to finish.
   */
  synchronized void reserveAsync(IscsiTask task, int bytes, Runnable callback) {
    if (closed) {
      callback.run();
      return;
    }
    waiting.addLast(new Waiter(task, AlignedBuffers.sizeFor(bytes), callback));
    requestNextGrant();
  }

  @GuardedBy("this")
  private void requestNextGrant() {
    if (!grantPending && !closed && !waiting.isEmpty()) {
      grantPending = true;
      int bytes = waiting.getFirst().bytes();
      solicited.acquireAsync(bytes, () -> env.ioWhenPossible(() -> onGranted(bytes)));
    }
  }

  private synchronized void onGranted(int bytes) {
    grantPending = false;
    Waiter first = waiting.peekFirst();
    // The memory was granted for a task that is no longer waiting.
    if (first == null || first.bytes() != bytes) {
      solicited.release(bytes);
    } else {
      waiting.removeFirst();
      first.task().assignMemory(solicited, bytes);
      first.callback().run();
    }
    requestNextGrant();
  }

  /** Cancels the task's request for memory. Returns false if the task was not waiting. */
  synchronized boolean cancel(IscsiTask task) {
    return waiting.removeIf(one -> one.task() == task);
  }

  /** Closes the budget, so that no further waiting task receives memory. */
  synchronized void close() {
    closed = true;
    waiting.forEach(one -> one.callback().run());
    waiting.clear();
  }
}

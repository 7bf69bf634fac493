package io.mirrorctl.core.block;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.io.InterruptedIOException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;

/**
 * An open file descriptor that is closed only when no system call uses it any more. A descriptor
 * closed earlier could be given to another file at once, and a late write would land there.
 *
 * <p>Threading: safe from any thread. A call stands between {@link #enter} and {@link #leave},
 * which cost one atomic addition each.
 */
class Descriptor {
  private static final long CLOSED = Long.MIN_VALUE;

  private final int number;
  private final String name;

  /** Calls in flight, and the sign bit once close was asked for. */
  private final AtomicLong users = new AtomicLong();

  /** Down once close was asked for and no call is in flight. */
  private final CountDownLatch unused = new CountDownLatch(1);

  /** Nobody waits any more for the last call, which closes then. */
  private volatile boolean left;

  @GuardedBy("this")
  private boolean released;

  Descriptor(int number, String name) {
    this.number = number;
    this.name = name;
  }

  /**
   * The descriptor, for one system call.
   *
   * @throws DeviceException of kind {@link IoFailure#CLOSED} after {@link #close}
   */
  int enter() throws DeviceException {
    if (tryEnter() < 0) {
      throw new DeviceException(IoFailure.CLOSED, name + " is closed");
    }
    return number;
  }

  /** The same; -1 after {@link #close}, and no {@link #leave} follows then. */
  int tryEnter() {
    if (users.incrementAndGet() < 0) {
      leave();
      return -1;
    }
    return number;
  }

  /**
   * The call has ended. The thread that waits in {@link #close} closes the file, not the last
   * caller. That caller may be the thread that delivers all completions, and a dying disk can block
   * the closing thread for long.
   */
  void leave() {
    if (users.decrementAndGet() == CLOSED) {
      unused.countDown();
      if (left) {
        release();
      }
    }
  }

  /**
   * Refuses further calls, waits for those in flight, then drops all locks and closes. A second
   * close only waits.
   *
   * @throws InterruptedIOException if interrupted in the wait; the last call in flight then closes
   */
  void close() throws InterruptedIOException {
    if (users.getAndUpdate(count -> count | CLOSED) == 0) {
      unused.countDown();
    }
    try {
      if (unused.getCount() != 0) {
        unused.await();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      left = true;
      if (unused.getCount() != 0) { // asked in this order, or neither might close
        throw new InterruptedIOException(
            "interrupted while requests of " + name + " are in flight; the last one will close it");
      }
    }
    release();
  }

  private synchronized void release() {
    if (!released) {
      released = true;
      close(number);
    }
  }

  /** Drops all locks and closes the file. */
  void close(int file) {
    // by hand, since a child process that is being started may share the file for a moment
    Libc.setLock(file, Libc.LOCK_NONE, 0, 0);
    // an error of close would concern unflushed writes: promised to nobody
    Libc.close(file);
  }
}

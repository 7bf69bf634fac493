package io.mirrorctl.core.block;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.io.InterruptedIOException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;

/**
 * An open file descriptor that is closed only when no system call is using it. If the descriptor
 * were closed earlier, its number could immediately be reused for another file, and a late write
 * would go to that file.
 *
 * <p>Threading: thread-safe. Each system call is enclosed in {@link #enter} and {@link #leave},
 * which cost one atomic addition each.
 */
class RefCountedDescriptor {
  private static final long CLOSED = Long.MIN_VALUE;

  private final int fd;
  private final String name;

  /** The number of calls in flight, with the sign bit set once a close has been requested. */
  private final AtomicLong refCount = new AtomicLong();

  /** A latch that opens once a close has been requested and no call is in flight. */
  private final CountDownLatch drained = new CountDownLatch(1);

  /**
   * Whether {@code close} has stopped waiting for the system calls in flight. Once this flag is
   * set, the thread that finishes the last system call must close the file.
   */
  private volatile boolean closeDeferred;

  @GuardedBy("this")
  private boolean released;

  RefCountedDescriptor(int fd, String name) {
    this.fd = fd;
    this.name = name;
  }

  /**
   * Returns the descriptor for use in one system call.
   *
   * @throws DeviceException of kind {@link IoFailure#CLOSED} after {@link #close}
   */
  int enter() throws DeviceException {
    if (tryEnter() < 0) {
      throw new DeviceException(IoFailure.CLOSED, name + " is closed");
    }
    return fd;
  }

  /**
   * Works like {@link #enter}, but returns -1 once {@link #close} has been called. If the result is
   * -1, the caller must not call {@link #leave}.
   */
  int tryEnter() {
    if (refCount.incrementAndGet() < 0) {
      leave();
      return -1;
    }
    return fd;
  }

  /**
   * Records the end of a system call. Even after the last call, this method leaves closing the file
   * to the thread that is waiting in {@link #close}. Closing can block for a long time on a failing
   * disk, and this method can run on the I/O completion thread, which must never block. This method
   * closes the file itself only if the waiting thread was interrupted.
   */
  void leave() {
    if (refCount.decrementAndGet() == CLOSED) {
      drained.countDown();
      if (closeDeferred) {
        release();
      }
    }
  }

  /**
   * Rejects further calls, waits for the calls in flight, and then releases all locks and closes
   * the file. A second call of this method only waits for the calls in flight.
   *
   * @throws InterruptedIOException if interrupted while waiting; the last call in flight then
   *     closes the file
   */
  void close() throws InterruptedIOException {
    if (refCount.getAndUpdate(count -> count | CLOSED) == 0) {
      drained.countDown();
    }
    try {
      if (drained.getCount() != 0) {
        drained.await();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      closeDeferred = true;
      // Check for calls in flight after setting the flag. Otherwise, neither thread might close the
      // file.
      if (drained.getCount() != 0) {
        throw new InterruptedIOException(
            "interrupted while closing "
                + name
                + "; it will be closed when its last request completes");
      }
    }
    release();
  }

  private synchronized void release() {
    if (!released) {
      released = true;
      close(fd);
    }
  }

  /** Releases all locks and closes the file. */
  void close(int file) {
    // Unlock explicitly, because a child process that is being started may briefly share the file.
    Libc.setLock(file, Libc.LOCK_NONE, 0, 0);
    // An error from close would concern only unflushed writes, whose durability was never promised.
    Libc.close(file);
  }
}

package io.mirrorctl.scsi.state;

import io.mirrorctl.core.env.Env;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A mutex that admits threads in FIFO order. Unlike the JDK's locks, this mutex measures timeouts
 * with the clock of the node's {@link Env}.
 */
public final class FairTimedMutex {
  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition released = lock.newCondition();

  /** The queued threads. The first thread holds the mutex. */
  private final Queue<Thread> queue = new ArrayDeque<>();

  public FairTimedMutex(Env env) {
    this.env = env;
  }

  /** Waits uninterruptibly until the calling thread holds the mutex. */
  public void acquire() {
    lock.lock();
    try {
      Thread self = Thread.currentThread();
      queue.add(self);
      while (!self.equals(queue.peek())) {
        released.awaitUninterruptibly();
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Waits for the mutex until a deadline on the environment's ticker.
   *
   * @return false if other threads held the mutex until the deadline
   */
  public boolean acquire(long deadline) throws InterruptedException {
    lock.lock();
    boolean acquired = false;
    Thread self = Thread.currentThread();
    queue.add(self);
    try {
      while (!self.equals(queue.peek())) {
        long left = deadline - env.ticker().read();
        if (left <= 0) {
          return false;
        }
        env.await(lock, released, left);
      }
      acquired = true;
      return true;
    } finally {
      if (!acquired) {
        dequeue(self);
      }
      lock.unlock();
    }
  }

  /** Releases the mutex that the calling thread holds. */
  public void release() {
    lock.lock();
    try {
      dequeue(Thread.currentThread());
    } finally {
      lock.unlock();
    }
  }

  private void dequeue(Thread thread) {
    queue.remove(thread);
    released.signalAll();
  }
}

package io.mirrorctl.scsi.state;

import io.mirrorctl.core.env.Env;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Lets one thread at a time go on, first come, first served. Unlike a lock of the JDK it waits by
 * the node's own clock.
 */
public final class Turns {
  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition ended = lock.newCondition();

  /** The first thread has the turn. */
  private final Queue<Thread> queue = new ArrayDeque<>();

  public Turns(Env env) {
    this.env = env;
  }

  /** Returns with the turn. */
  public void take() {
    lock.lock();
    try {
      Thread self = Thread.currentThread();
      queue.add(self);
      while (!self.equals(queue.peek())) {
        ended.awaitUninterruptibly();
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * The same, by a deadline of the environment's ticker.
   *
   * @return false if others have it until then
   */
  public boolean take(long deadline) throws InterruptedException {
    lock.lock();
    boolean taken = false;
    Thread self = Thread.currentThread();
    queue.add(self);
    try {
      while (!self.equals(queue.peek())) {
        long left = deadline - env.ticker().read();
        if (left <= 0) {
          return false;
        }
        env.await(lock, ended, left);
      }
      taken = true;
      return true;
    } finally {
      if (!taken) {
        leave(self);
      }
      lock.unlock();
    }
  }

  /** The turn of the calling thread is over. */
  public void end() {
    lock.lock();
    try {
      leave(Thread.currentThread());
    } finally {
      lock.unlock();
    }
  }

  private void leave(Thread thread) {
    queue.remove(thread);
    ended.signalAll();
  }
}

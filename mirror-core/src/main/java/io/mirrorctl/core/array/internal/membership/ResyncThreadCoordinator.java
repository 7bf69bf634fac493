package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.SyncWork;
import io.mirrorctl.core.array.internal.member.IoTask;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The coordination point between the sync thread and the rest of the array. This class wakes the
 * sync thread when there may be data to copy. It also suspends sync passes during changes that a
 * pass must not observe.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class ResyncThreadCoordinator {
  private final ClusterPort cluster;
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition passEnded = lock.newCondition();

  private volatile Runnable waker = () -> {};

  /** The number of callers that have suspended sync passes. Changed only under the lock. */
  private final AtomicInteger holds = new AtomicInteger();

  /** Whether a sync pass is in progress. Guarded by the lock. */
  private boolean passing;

  public ResyncThreadCoordinator(ClusterPort cluster) {
    this.cluster = cluster;
  }

  public void onWork(Runnable wake) {
    waker = wake;
  }

  /** Wakes the sync thread, because the members may now differ and need copying. */
  public void wake() {
    waker.run();
  }

  /** Returns whether passes are suspended; see {@link SyncWork#isHeld}. */
  public boolean isHeld() {
    return holds.get() > 0;
  }

  /** Starts a sync pass unless passes are suspended, and returns whether the pass was started. */
  public boolean take() {
    lock.lock();
    try {
      passing = holds.get() == 0;
      return passing;
    } finally {
      lock.unlock();
    }
  }

  /** Ends the current pass. */
  public void release() {
    lock.lock();
    try {
      passing = false;
      passEnded.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /** Suspends passes until the result is closed. Returns when no pass is in progress. */
  public Hold hold() {
    lock.lock();
    try {
      holds.incrementAndGet();
      wake();
      while (passing) {
        passEnded.awaitUninterruptibly();
      }
    } finally {
      lock.unlock();
    }
    return () -> {
      lock.lock();
      try {
        holds.decrementAndGet();
      } finally {
        lock.unlock();
      }
      wake();
    };
  }

  /** Runs a change while no node is copying. A running resync pauses for the change. */
  public void runWhileNotCopying(IoTask change) throws IOException {
    try (var _ = hold();
        ClusterPort.Permit _ = cluster.beginRepair()) {
      change.run();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(
          "interrupted while waiting for another node to finish copying");
    }
  }

  /** A handle that keeps resync passes suspended until it is closed. */
  public interface Hold extends AutoCloseable {
    @Override
    void close();
  }
}

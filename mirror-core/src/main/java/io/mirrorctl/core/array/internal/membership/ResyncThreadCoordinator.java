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
 * Coordinates the sync thread with the rest of the array. This class wakes the sync thread when
 * there may be data to copy. This class also suspends copying during changes that must not overlap
 * with a copy.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class ResyncThreadCoordinator {
  private final ClusterPort cluster;
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition passEnded = lock.newCondition();

  private volatile Runnable workListener = () -> {};

  /** The number of callers that have suspended sync passes. Changed only under the lock. */
  private final AtomicInteger suspensions = new AtomicInteger();

  /** Whether a sync pass is in progress. Guarded by the lock. */
  private boolean passRunning;

  public ResyncThreadCoordinator(ClusterPort cluster) {
    this.cluster = cluster;
  }

  public void onWork(Runnable wake) {
    workListener = wake;
  }

  /** Wakes the sync thread, because the members may now differ and data may have to be copied. */
  public void wake() {
    workListener.run();
  }

  /** Returns whether passes are suspended; see {@link SyncWork#isHeld}. */
  public boolean isSuspended() {
    return suspensions.get() > 0;
  }

  /** Starts a sync pass unless passes are suspended, and returns whether the pass was started. */
  public boolean tryBeginPass() {
    lock.lock();
    try {
      passRunning = suspensions.get() == 0;
      return passRunning;
    } finally {
      lock.unlock();
    }
  }

  /** Ends the current pass. */
  public void endPass() {
    lock.lock();
    try {
      passRunning = false;
      passEnded.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Suspends sync passes until the returned handle is closed. Returns when no pass is in progress.
   */
  public Suspension suspend() {
    lock.lock();
    try {
      suspensions.incrementAndGet();
      wake();
      while (passRunning) {
        passEnded.awaitUninterruptibly();
      }
    } finally {
      lock.unlock();
    }
    return () -> {
      lock.lock();
      try {
        suspensions.decrementAndGet();
      } finally {
        lock.unlock();
      }
      wake();
    };
  }

  /**
   * Runs the given change while no node is copying data between members. A running resync is paused
   * until the change has finished.
   */
  public void runWhileNotCopying(IoTask change) throws IOException {
    try (var _ = suspend();
        ClusterPort.Permit _ = cluster.beginRepair()) {
      change.run();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(
          "interrupted while waiting for another node to finish copying");
    }
  }

  /** A handle that keeps resync passes suspended until it is closed. */
  public interface Suspension extends AutoCloseable {
    @Override
    void close();
  }
}

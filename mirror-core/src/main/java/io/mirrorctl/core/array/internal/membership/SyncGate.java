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
 * Stands between the thread that copies and the rest of the array: wakes it when there may be work,
 * and keeps it out during a change that no pass may see.
 *
 * <p>Threading: any thread.
 */
public final class SyncGate {
  private final ClusterPort cluster;
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition passEnded = lock.newCondition();

  private volatile Runnable waker = () -> {};

  /** So many want that no pass is under way; changed under the lock. */
  private final AtomicInteger holds = new AtomicInteger();

  /** Guarded by the lock. */
  private boolean passing;

  public SyncGate(ClusterPort cluster) {
    this.cluster = cluster;
  }

  public void onWork(Runnable wake) {
    waker = wake;
  }

  /** Members may have come to differ, so that there is something to copy. */
  public void wake() {
    waker.run();
  }

  /** See {@link SyncWork#isHeld}. */
  public boolean isHeld() {
    return holds.get() > 0;
  }

  /** A pass begins, unless passes are held. */
  public boolean take() {
    lock.lock();
    try {
      passing = holds.get() == 0;
      return passing;
    } finally {
      lock.unlock();
    }
  }

  /** The pass has ended. */
  public void release() {
    lock.lock();
    try {
      passing = false;
      passEnded.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /** Keeps passes from going on until it is closed; returns when none is under way. */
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

  /** Runs it while no node copies; a resync gives way. */
  public void whileNobodyCopies(IoTask change) throws IOException {
    try (var _ = hold();
        ClusterPort.Permit _ = cluster.beginRepair()) {
      change.run();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while another node copies");
    }
  }

  /** Given back by closing. */
  public interface Hold extends AutoCloseable {
    @Override
    void close();
  }
}

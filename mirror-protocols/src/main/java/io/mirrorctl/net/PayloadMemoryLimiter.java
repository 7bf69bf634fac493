package io.mirrorctl.net;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A limit on the payload bytes that a server holds in memory at one time, both in total and per
 * connection.
 *
 * <p>Contract: each connection stays within the per-connection limit, except that a single request
 * is allowed to exceed that limit. All connections together stay within the total limit, with one
 * exception: a connection that holds no memory can always acquire up to {@link #GUARANTEED_BYTES}
 * bytes. This guaranteed minimum ensures that a client is not starved when other clients stop
 * reading. Connections that wait for memory are served in order of arrival. Bytes granted under the
 * guaranteed minimum do not count toward the total limit, so they do not delay a waiting
 * connection.
 *
 * <p>Threading: thread-safe. Within one {@link Share}, one thread at a time acquires bytes, and any
 * number of threads may release them.
 */
public final class PayloadMemoryLimiter {
  /**
   * The guaranteed minimum: a connection that holds no memory can acquire this many bytes even when
   * the budget is exhausted.
   */
  static final int GUARANTEED_BYTES = 1 << 20;

  private final long limit;
  private final long share;

  /** The number of acquired bytes that count toward the total limit. */
  private final AtomicLong used = new AtomicLong();

  /**
   * The number of bytes that were granted under the guaranteed minimum ({@link #GUARANTEED_BYTES}).
   * These bytes do not count toward the total limit.
   */
  private final AtomicLong guaranteedUsed = new AtomicLong();

  /**
   * The shares of the connections that are waiting for memory, in order of arrival. Access is
   * synchronized on this queue.
   */
  private final ArrayDeque<Share> waiting = new ArrayDeque<>();

  private volatile boolean hasWaiters;

  public PayloadMemoryLimiter(long limit, long share) {
    this.limit = limit;
    this.share = share;
  }

  /** Creates the object that tracks a new connection's share of the memory budget. */
  public Share newShare() {
    return new Share();
  }

  /** Returns the number of bytes held by all connections together. */
  public long used() {
    return used.get() + guaranteedUsed.get();
  }

  /**
   * Grants memory to the waiting connections whose requests now fit within the limits. Connections
   * are served in order of arrival.
   */
  private void grantToWaiters() {
    List<Runnable> callbacks = new ArrayList<>();
    synchronized (waiting) {
      for (Share share : List.copyOf(waiting)) {
        if (share.tryGrant()) {
          waiting.remove(share);
          callbacks.add(share.onAcquired);
        }
      }
      hasWaiters = !waiting.isEmpty();
    }
    callbacks.forEach(Runnable::run);
  }

  /** One connection's share of the budget. */
  public final class Share {
    private final AtomicLong held = new AtomicLong();

    /**
     * The number of bytes that this connection holds under its guaranteed minimum allowance ({@link
     * #GUARANTEED_BYTES}).
     */
    private final AtomicLong guaranteedHeld = new AtomicLong();

    /** The number of bytes for which this share is waiting; guarded by {@link #waiting}. */
    private int requestedBytes;

    private Runnable onAcquired = () -> {};

    /** Acquires bytes if that is possible without waiting. */
    public boolean tryAcquire(int bytes) {
      return fits(bytes) && (hasWaiters ? claimGuaranteed(bytes) : claim(bytes));
    }

    /** Acquires bytes, waiting until enough have been released. */
    public void acquire(int bytes) throws InterruptedException {
      var done = new CountDownLatch(1);
      acquireAsync(bytes, done::countDown);
      try {
        done.await();
      } catch (InterruptedException e) {
        if (!cancelWait()) {
          release(bytes);
        }
        throw e;
      }
    }

    /**
     * Acquires bytes asynchronously, as soon as enough have been released.
     *
     * @param callback runs once the bytes are acquired, on this thread or on a thread that releases
     *     bytes; must neither block nor throw
     */
    public void acquireAsync(int bytes, Runnable callback) {
      synchronized (waiting) {
        requestedBytes = bytes;
        onAcquired = callback;
        waiting.addLast(this);
        hasWaiters = true;
      }
      grantToWaiters();
    }

    /** Cancels a pending acquisition. Returns false if the bytes have already been acquired. */
    public boolean cancelWait() {
      boolean waited;
      synchronized (waiting) {
        waited = waiting.remove(this);
      }
      grantToWaiters(); // Other shares may have been queued behind this share.
      return waited;
    }

    /** Releases bytes. */
    public void release(int bytes) {
      long floor = Math.min(bytes, guaranteedHeld.getAndUpdate(all -> Math.max(0, all - bytes)));
      guaranteedUsed.addAndGet(-floor);
      used.addAndGet(floor - bytes);
      held.addAndGet(-bytes);
      if (hasWaiters) {
        grantToWaiters();
      }
    }

    /** Returns the number of bytes that this connection holds. */
    public long held() {
      return held.get();
    }

    private boolean tryGrant() {
      return fits(requestedBytes)
          && (isNextInQueue() ? claim(requestedBytes) : claimGuaranteed(requestedBytes));
    }

    private boolean fits(int bytes) {
      long heldBytes = held.get();
      return heldBytes == 0 || heldBytes + bytes <= share;
    }

    private boolean claimGuaranteed(int bytes) {
      if (bytes > GUARANTEED_BYTES || held.get() > 0) {
        return false;
      }
      guaranteedUsed.addAndGet(bytes);
      guaranteedHeld.addAndGet(bytes);
      held.addAndGet(bytes);
      return true;
    }

    private boolean isNextInQueue() {
      // A connection that waits only because it has used up its own share must not block other
      // connections.
      for (Share other : waiting) {
        if (other == this) {
          return true;
        }
        if (other.fits(other.requestedBytes)) {
          return false;
        }
      }
      return true;
    }

    private boolean claim(int bytes) {
      while (true) {
        long before = used.get();
        if (before + bytes > limit && before != 0) {
          return claimGuaranteed(bytes);
        }
        if (used.compareAndSet(before, before + bytes)) {
          held.addAndGet(bytes);
          return true;
        }
      }
    }
  }
}

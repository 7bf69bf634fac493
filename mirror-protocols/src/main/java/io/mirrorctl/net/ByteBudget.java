package io.mirrorctl.net;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Bytes of payload that a server holds in memory at one time, and each connection's share of them.
 *
 * <p>Contract: a connection holds at most its share, except that one request alone always fits; all
 * together hold at most the limit, except that a connection that holds nothing always gets {@link
 * #FLOOR} bytes, so that clients that stopped reading cannot keep others from their turn. Waiting
 * connections are served in order of arrival, and what others get beyond the limit meanwhile does
 * not delay them.
 *
 * <p>Threading: safe from any thread; within one {@link Share} one thread takes at a time, any
 * number give back.
 */
public final class ByteBudget {
  /** What a connection without anything in memory gets even when the limit is used up. */
  static final int FLOOR = 1 << 20;

  private final long limit;
  private final long share;

  /** Bytes that count towards the limit. */
  private final AtomicLong used = new AtomicLong();

  /** Bytes beside them, given as a floor. */
  private final AtomicLong beside = new AtomicLong();

  /** Guards itself; the shares that wait, first come first served. */
  private final ArrayDeque<Share> waiting = new ArrayDeque<>();

  private volatile boolean somebodyWaits;

  public ByteBudget(long limit, long share) {
    this.limit = limit;
    this.share = share;
  }

  /** The account of a new connection. */
  public Share share() {
    return new Share();
  }

  /** Bytes held by all connections together. */
  public long used() {
    return used.get() + beside.get();
  }

  /** Serves the waiting shares that can take their bytes now, in order. */
  private void serve() {
    List<Runnable> served = new ArrayList<>();
    synchronized (waiting) {
      for (Share share : List.copyOf(waiting)) {
        if (share.takeInTurn()) {
          waiting.remove(share);
          served.add(share.taken);
        }
      }
      somebodyWaits = !waiting.isEmpty();
    }
    served.forEach(Runnable::run);
  }

  /** The account of one connection. */
  public final class Share {
    private final AtomicLong held = new AtomicLong();

    /** How many of them are beside the limit. */
    private final AtomicLong floorHeld = new AtomicLong();

    /** What it waits for, if it waits; guarded by {@link #waiting}. */
    private int wanted;

    private Runnable taken = () -> {};

    /** Takes bytes if that is possible at once. */
    public boolean tryTake(int bytes) {
      return fits(bytes) && (somebodyWaits ? claimFloor(bytes) : claim(bytes));
    }

    /** Takes bytes, waiting until others have given back enough. */
    public void take(int bytes) throws InterruptedException {
      var done = new CountDownLatch(1);
      takeLater(bytes, done::countDown);
      try {
        done.await();
      } catch (InterruptedException e) {
        if (!waitNoMore()) {
          give(bytes);
        }
        throw e;
      }
    }

    /**
     * Takes bytes as soon as others have given back enough; returns at once.
     *
     * @param whenTaken runs then, here or on a thread that gives back: must neither block nor throw
     */
    public void takeLater(int bytes, Runnable whenTaken) {
      synchronized (waiting) {
        wanted = bytes;
        taken = whenTaken;
        waiting.addLast(this);
        somebodyWaits = true;
      }
      serve();
    }

    /** Forgets what was to be taken later; false if it is taken already. */
    public boolean waitNoMore() {
      boolean waited;
      synchronized (waiting) {
        waited = waiting.remove(this);
      }
      serve(); // others may have been queued after it
      return waited;
    }

    /** Gives bytes back. */
    public void give(int bytes) {
      long floor = Math.min(bytes, floorHeld.getAndUpdate(all -> Math.max(0, all - bytes)));
      beside.addAndGet(-floor);
      used.addAndGet(floor - bytes);
      held.addAndGet(-bytes);
      if (somebodyWaits) {
        serve();
      }
    }

    /** Bytes this connection holds. */
    public long held() {
      return held.get();
    }

    private boolean takeInTurn() {
      return fits(wanted) && (first() ? claim(wanted) : claimFloor(wanted));
    }

    private boolean fits(int bytes) {
      long mine = held.get();
      return mine == 0 || mine + bytes <= share;
    }

    private boolean claimFloor(int bytes) {
      if (bytes > FLOOR || held.get() > 0) {
        return false;
      }
      beside.addAndGet(bytes);
      floorHeld.addAndGet(bytes);
      held.addAndGet(bytes);
      return true;
    }

    private boolean first() {
      // one that waits for its own share must not hold up the others
      for (Share other : waiting) {
        if (other == this) {
          return true;
        }
        if (other.fits(other.wanted)) {
          return false;
        }
      }
      return true;
    }

    private boolean claim(int bytes) {
      while (true) {
        long before = used.get();
        if (before + bytes > limit && before != 0) {
          return claimFloor(bytes);
        }
        if (used.compareAndSet(before, before + bytes)) {
          held.addAndGet(bytes);
          return true;
        }
      }
    }
  }
}

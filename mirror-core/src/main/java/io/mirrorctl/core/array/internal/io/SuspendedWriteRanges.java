package io.mirrorctl.core.array.internal.io;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BiConsumer;

/**
 * A list of resync windows, which are the ranges that other nodes are copying. This node must not
 * write inside another node's resync window (invariant I3). The list also tracks this node's writes
 * in flight, because any write inside a new window must finish before the copy starts. A write
 * checks for resync windows and registers itself in one atomic step. If the check and the
 * registration were separate steps, another node could announce a window after the check but before
 * the write is registered.
 *
 * <p>Contract: after {@link #suspend} returns, no registered write overlaps the resync windows of
 * the given slot. The guarantee lasts until {@code suspend} is called again for the same slot. A
 * thread that has registered a write with this list is allowed to wait only for its own I/O on the
 * members. The thread must deregister the write before it waits for anything else, such as the
 * recording of a member failure.
 *
 * <p>Threading: may be used from any thread.
 */
public final class SuspendedWriteRanges {
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();
  private final Map<Integer, List<SectorRange>> windows = new HashMap<>();
  private final List<SectorRange> inFlight = new ArrayList<>();
  private final List<Waiter> waiting = new ArrayList<>();
  private final boolean shared;
  private final Ticker ticker;
  private String closeReason;

  /**
   * The action that obtains the right to write again, or empty unless this node has yielded to a
   * sole writer. Set only under the lock.
   */
  private volatile Optional<IoTask> reclaim = Optional.empty();

  private volatile BiConsumer<List<SectorRange>, List<SectorRange>> listener = (_, _) -> {};

  /** A waiting write. Instances are compared by identity. */
  private static final class Waiter {
    private final SectorRange range;
    private final long since;

    private Waiter(SectorRange range, long since) {
      this.range = range;
      this.since = since;
    }
  }

  /**
   * Creates an empty list.
   *
   * @param shared whether other nodes use the array; if not, writes are never registered
   */
  public SuspendedWriteRanges(boolean shared, Ticker ticker) {
    this.shared = shared;
    this.ticker = ticker;
  }

  /**
   * Sets the listener to call whenever another node's resync window changes. The listener receives
   * the old and the new ranges. The listener must not block.
   */
  public void onChange(BiConsumer<List<SectorRange>, List<SectorRange>> receiver) {
    listener = receiver;
  }

  /**
   * Returns whether the array is shared with other nodes, which may resync or rebuild ranges of it.
   */
  boolean isShared() {
    return shared;
  }

  /**
   * Registers a write as in flight, unless another node is copying part of its range or is the sole
   * writer. Returns whether the write was registered.
   */
  public boolean tryEnter(SectorRange range) {
    if (!shared) {
      return true;
    }
    lock.lock();
    try {
      if (reclaim.isPresent() && !range.isEmpty()) {
        return false;
      }
      if (isSuspended(range)) {
        return false;
      }
      inFlight.add(range);
      return true;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Suspends all writes in favor of a sole writer, unless a write is in flight.
   *
   * @param action runs before the next write, and must call {@link #endYield} or throw
   * @return whether writes are suspended
   */
  public boolean tryYield(IoTask action) {
    lock.lock();
    try {
      boolean isIdle = inFlight.stream().allMatch(SectorRange::isEmpty);
      if (isIdle) {
        reclaim = Optional.of(action);
      }
      return isIdle;
    } finally {
      lock.unlock();
    }
  }

  /** Ends the suspension that {@link #tryYield} has begun. */
  public void endYield() {
    reclaim = Optional.empty();
  }

  /** Obtains the right to write, if this node has yielded it. */
  void reclaimWrites() throws IOException {
    Optional<IoTask> action = reclaim;
    if (action.isPresent()) {
      action.get().run();
    }
  }

  /** Returns whether another node is currently copying part of the range. */
  boolean isBeingCopied(SectorRange range) {
    lock.lock();
    try {
      return isSuspended(range);
    } finally {
      lock.unlock();
    }
  }

  public void exit(SectorRange range) {
    if (!shared) {
      return;
    }
    lock.lock();
    try {
      inFlight.remove(range);
      changed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Waits until no resync window overlaps the range. A new resync window might cover the range as
   * soon as this method returns.
   */
  void awaitFree(SectorRange range) throws DeviceException, InterruptedIOException {
    lock.lock();
    var waiter = new Waiter(range, ticker.read());
    waiting.add(waiter);
    try {
      while (isSuspended(range)) {
        if (closeReason != null) {
          throw new DeviceException(IoFailure.CLOSED, closeReason);
        }
        changed.await();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while another node is copying " + range);
    } finally {
      waiting.remove(waiter);
      lock.unlock();
    }
  }

  /**
   * Returns the writes that are waiting, grouped by the node that they wait for. The list is empty
   * if no write is waiting.
   */
  public List<ArrayWait> waits() {
    lock.lock();
    try {
      List<ArrayWait> waits = new ArrayList<>();
      windows.forEach((slot, ranges) -> {
        List<Waiter> blocked =
            waiting.stream().filter(waiter -> overlaps(waiter.range, ranges)).toList();
        if (!blocked.isEmpty()) { // The waiters are in order of arrival.
          long nanos = ticker.read() - blocked.getFirst().since;
          waits.add(
              new ArrayWait.Suspended(slot, blocked.size(), TimeUnit.NANOSECONDS.toMillis(nanos)));
        }
      });
      return waits;
    } finally {
      lock.unlock();
    }
  }

  /** Returns the ranges that other nodes are copying, by slot. */
  public Map<Integer, List<SectorRange>> windows() {
    lock.lock();
    try {
      return new TreeMap<>(windows);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Sets the ranges that the node in the given slot is copying. This method then waits for this
   * node's in-flight writes to those ranges.
   */
  public void suspend(int slot, List<SectorRange> ranges) {
    lock.lock();
    try {
      listener.accept(windows.getOrDefault(slot, List.of()), ranges);
      if (ranges.isEmpty()) {
        windows.remove(slot);
      } else {
        windows.put(slot, List.copyOf(ranges));
      }
      changed.signalAll();
      while (inFlight.stream().anyMatch(range -> overlaps(range, ranges))) {
        changed.awaitUninterruptibly();
      }
    } finally {
      lock.unlock();
    }
  }

  /** Makes every current and future wait fail with the given reason. */
  void fail(String reason) {
    lock.lock();
    try {
      closeReason = reason;
      changed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  private boolean isSuspended(SectorRange range) {
    return !windows.isEmpty()
        && windows.values().stream().anyMatch(ranges -> overlaps(range, ranges));
  }

  private static boolean overlaps(SectorRange range, List<SectorRange> ranges) {
    return ranges.stream().anyMatch(range::overlaps);
  }
}

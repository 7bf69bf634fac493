package io.mirrorctl.dlm.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.SharedRanges.Visit;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.lock.BlockingCallback;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import java.io.InterruptedIOException;
import java.util.ArrayDeque;
import java.util.Iterator;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Function;

/**
 * This node's lock on one range of an array. The lock is held in protected read (PR) mode for
 * reading and in protected write (PW) mode for writing. The node keeps the lock until another node
 * requests it.
 *
 * <p>Contract: between {@link #enter} and {@link #exit}, no other node writes to the range. While
 * this node holds the lock for writing, no other node reads the range. Once the lock is granted,
 * this node keeps it until every thread that was waiting has accessed the range. If another node is
 * already waiting for the lock, a newly arriving thread has to wait behind that node.
 *
 * <p>When the lock is granted, the range may contain an atomic write that a dead node left
 * unfinished. Threads may access the range only after any unfinished atomic write has been
 * recovered. If another node requests the lock, this node releases it without waiting for the
 * atomic write to be recovered.
 *
 * <p>The lock is never upgraded from PR to PW; it is released and requested again. If locks were
 * upgraded, two readers on different nodes would deadlock when both wanted to write. Upgrades could
 * also starve a third node, because an upgrade is granted ahead of new requests that are already
 * waiting.
 *
 * <p>Threading: may be called from any thread except the event loop.
 */
final class ClusterRangeLock {
  /**
   * The cost of handing a range over to another node, in points. One point is the cost of executing
   * one small request on behalf of another node.
   */
  private static final int MAX_POINTS = 64;

  /**
   * The number of transferred bytes that add one point to the estimated cost of a request. For
   * comparison, executing a small request on behalf of another node costs one point.
   */
  private static final int BYTES_PER_POINT = 16 << 10;

  private final ReentrantLock guard = new ReentrantLock();
  private final Condition changed = guard.newCondition();
  private final Function<BlockingCallback, Lock> locks;
  private final BooleanSupplier unfinished;
  private final Queue<Waiter> waiters = new ArrayDeque<>();
  private Optional<Lock> lock = Optional.empty();

  /** The mode in which the lock is held; NL if there is no lock. */
  private LockMode held = LockMode.NL;

  /** Whether the range may contain a partially completed atomic write. */
  private boolean mayBeTorn;

  /** The mode of the lock request in progress. */
  private Optional<LockMode> requested = Optional.empty();

  /** The strongest conflicting mode in which another node is waiting for the lock. */
  private Optional<LockMode> asked = Optional.empty();

  private int inside;

  /**
   * The total cost of the requests that this node has executed for other nodes since acquiring the
   * range. The cost is measured in points, and one small request costs one point. Requests from
   * this node's own clients reduce the total, but never below zero.
   */
  private long points;

  /**
   * Whether this node will lock the range for its next request, instead of forwarding that request
   * to another node.
   */
  private boolean takesNext;

  private Optional<String> ended = Optional.empty();

  private static final class Waiter {
    private final LockMode mode;
    private boolean admitted;

    private Waiter(LockMode mode) {
      this.mode = mode;
    }
  }

  /**
   * Creates an unlocked range.
   *
   * @param locks creates a lock on the range's resource; only one lock exists at a time
   * @param unfinished returns whether a dead node may have left an atomic write unfinished
   */
  ClusterRangeLock(Function<BlockingCallback, Lock> locks, BooleanSupplier unfinished) {
    this.locks = locks;
    this.unfinished = unfinished;
  }

  /**
   * Waits until this node may access the range.
   *
   * @param mode PR or PW
   * @param bytes the length of the request
   */
  void enter(LockMode mode, long bytes) throws DeviceException, InterruptedIOException {
    checkArgument(
        mode == LockMode.PR || mode == LockMode.PW,
        "%s is not a valid lock mode for a request",
        mode);
    guard.lock();
    try {
      checkNotEnded();
      if (isOpenFor(mode)) {
        admitOne(bytes);
        return;
      }
      var waiter = new Waiter(mode);
      waiters.add(waiter);
      next();
      await(waiter);
    } finally {
      guard.unlock();
    }
  }

  /**
   * Enters the range if that is possible without waiting. If this method returns true, the caller
   * must call {@link #exit}.
   */
  boolean tryEnter(LockMode mode, long bytes) {
    guard.lock();
    try {
      if (ended.isPresent() || !isOpenFor(mode)) {
        return false;
      }
      admitOne(bytes);
      return true;
    } finally {
      guard.unlock();
    }
  }

  private void admitOne(long bytes) {
    inside++;
    points = Math.max(0, points - pointsOf(bytes));
  }

  private static long pointsOf(long bytes) {
    return 1 + bytes / BYTES_PER_POINT;
  }

  /**
   * Returns whether this node neither owns the range nor is about to acquire it; see {@link
   * SharedRanges#areElsewhere}.
   */
  boolean isElsewhere() {
    guard.lock();
    try {
      return held == LockMode.NL
          && requested.isEmpty()
          && waiters.isEmpty()
          && ended.isEmpty()
          && !takesNext;
    } finally {
      guard.unlock();
    }
  }

  /**
   * Decides whether to serve a request that another node has forwarded; see {@link
   * SharedRanges#visit}.
   */
  Visit visit(LockMode mode, long bytes) {
    guard.lock();
    try {
      if (ended.isPresent() || !isOpenFor(mode)) {
        return Visit.REFUSED;
      }
      // Add the cost twice, because it is deducted once when the request is admitted.
      points += 2 * pointsOf(bytes);
      return points > MAX_POINTS ? Visit.LAST : Visit.SERVED;
    } finally {
      guard.unlock();
    }
  }

  /**
   * Makes this node take over the range with its next request, instead of forwarding that request
   * to the current owner; see {@link SharedRanges#takeNext}.
   */
  void takeNext() {
    guard.lock();
    try {
      takesNext = held == LockMode.NL;
    } finally {
      guard.unlock();
    }
  }

  /** Returns whether a request can enter immediately. The caller must hold the guard. */
  private boolean isOpenFor(LockMode mode) {
    return requested.isEmpty()
        && asked.isEmpty()
        && waiters.isEmpty()
        && covers(mode)
        && !mayBeTorn;
  }

  private void await(Waiter waiter) throws DeviceException, InterruptedIOException {
    try {
      while (!waiter.admitted) {
        checkNotEnded();
        changed.await();
      }
    } catch (InterruptedException e) {
      leave(waiter);
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting for a range of the array");
    } catch (DeviceException e) {
      leave(waiter);
      throw e;
    }
  }

  private void leave(Waiter waiter) {
    waiters.remove(waiter);
    if (waiter.admitted) {
      inside--;
    }
    next();
  }

  void exit() {
    guard.lock();
    try {
      Invariant.check(inside > 0, "a range was released twice");
      inside--;
      next();
    } finally {
      guard.unlock();
    }
  }

  /** Fails all waiting and future requests. */
  void end(String reason) {
    guard.lock();
    try {
      ended = Optional.of(reason);
      changed.signalAll();
    } finally {
      guard.unlock();
    }
  }

  private void checkNotEnded() throws DeviceException {
    if (ended.isPresent()) {
      throw new DeviceException(IoFailure.CLOSED, ended.get());
    }
  }

  private boolean covers(LockMode mode) {
    return held == LockMode.PW || held == mode;
  }

  /**
   * Rechecks for unfinished atomic writes after a dead node's slot has been taken over, and admits
   * waiting threads if there are none.
   */
  void takenOver() {
    guard.lock();
    try {
      mayBeTorn = mayBeTorn && unfinished.getAsBoolean();
      next();
    } finally {
      guard.unlock();
    }
  }

  /** Handles the notification that another node is waiting for the lock. Runs on the event loop. */
  private void blocking(LockMode wanted) {
    guard.lock();
    try {
      boolean higher = asked.isEmpty() || asked.get().compareTo(wanted) < 0;
      if (higher && !requested.orElse(held).isCompatibleWith(wanted)) {
        asked = Optional.of(wanted);
        next();
      }
    } finally {
      guard.unlock();
    }
  }

  /**
   * Starts the next lock operation, or admits each waiting thread whose mode is covered by the held
   * lock. The caller must hold the {@code guard} lock.
   */
  private void next() {
    if (requested.isPresent()) {
      return;
    }
    // Yield the lock to another node even after this node has stopped using the range.
    if (asked.isPresent()) {
      if (inside == 0) {
        boolean mayRead = held == LockMode.PW && asked.get().isCompatibleWith(LockMode.PR);
        request(mayRead ? LockMode.PR : LockMode.NL);
      }
      return;
    }
    if (waiters.isEmpty() || ended.isPresent()) {
      return;
    }
    boolean writes = waiters.stream().anyMatch(waiter -> waiter.mode == LockMode.PW);
    LockMode wanted = writes ? LockMode.PW : LockMode.PR;
    if (covers(wanted)) {
      admit();
    } else if (held == LockMode.NL) {
      request(wanted);
    } else if (inside == 0) {
      request(LockMode.NL);
    }
  }

  private void admit() {
    for (Iterator<Waiter> each = waiters.iterator(); !mayBeTorn && each.hasNext(); ) {
      Waiter waiter = each.next();
      if (covers(waiter.mode)) {
        waiter.admitted = true;
        inside++;
        each.remove();
      }
    }
    changed.signalAll();
  }

  private void request(LockMode mode) {
    requested = Optional.of(mode);
    Lock current = lock.orElseGet(() -> locks.apply(this::blocking));
    boolean givesUp = mode == LockMode.NL;
    lock = givesUp ? Optional.empty() : Optional.of(current);
    CompletableFuture<LockOutcome> asking = givesUp ? current.unlock() : current.convert(mode);
    BackgroundTasks.onCompletion(asking, (outcome, failure) -> done(mode, outcome, failure));
  }

  private void done(LockMode mode, LockOutcome outcome, Throwable failure) {
    guard.lock();
    try {
      if (!(outcome instanceof LockOutcome.Granted || outcome instanceof LockOutcome.Released)) {
        end( // No further lock request is sent, because it is unknown which mode this node holds.
            "a range of the array cannot be locked in mode %s: %s"
                .formatted(mode, failure == null ? outcome : failure));
        return;
      }
      requested = Optional.empty();
      held = mode;
      points = 0;
      takesNext = false;
      mayBeTorn = mode != LockMode.NL && unfinished.getAsBoolean();
      asked = asked.filter(wanted -> !held.isCompatibleWith(wanted));
      admit();
      next();
    } finally {
      guard.unlock();
    }
  }
}

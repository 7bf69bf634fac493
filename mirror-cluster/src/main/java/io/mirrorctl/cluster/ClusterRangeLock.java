package io.mirrorctl.cluster;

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
 * requests the range.
 *
 * <p>Contract: between {@link #enter} and {@link #exit}, no other node writes to the range. While
 * this node holds the lock for writing, no other node reads the range. Once the lock is granted,
 * this node keeps it until every thread that was waiting has accessed the range. If another node is
 * already waiting for the lock, a newly arriving thread has to wait behind that node.
 *
 * <p>When the lock is granted, the range might contain an atomic write that a dead node left
 * unfinished. Threads are allowed to access the range only after any unfinished atomic write has
 * been recovered. If another node requests the lock, this node releases the lock without waiting
 * for the recovery.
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
  private static final int HANDOVER_COST_POINTS = 64;

  /**
   * The number of transferred bytes that add one point to the estimated cost of a request. For
   * comparison, executing a small request on behalf of another node costs one point.
   */
  private static final int BYTES_PER_POINT = 16 << 10;

  private final ReentrantLock guard = new ReentrantLock();
  private final Condition changed = guard.newCondition();
  private final Function<BlockingCallback, Lock> lockFactory;
  private final BooleanSupplier mayHaveTornWrite;
  private final Queue<Waiter> waiters = new ArrayDeque<>();
  private Optional<Lock> lock = Optional.empty();

  /** The mode in which the lock is held; NL if there is no lock. */
  private LockMode heldMode = LockMode.NL;

  /** Whether the range might contain a partially completed atomic write. */
  private boolean mayBeTorn;

  /** The mode of the lock request in progress. */
  private Optional<LockMode> requestedMode = Optional.empty();

  /** The strongest mode that another node has requested and that this node's lock is blocking. */
  private Optional<LockMode> blockedPeerMode = Optional.empty();

  private int activeRequests;

  /**
   * The total cost of the requests that this node has executed for other nodes since acquiring the
   * range. The cost is measured in points, and one small request costs one point. Requests from
   * this node's own clients reduce the total, but never below zero.
   */
  private long forwardedPoints;

  /**
   * Whether this node will lock the range for its next request, instead of forwarding that request
   * to another node.
   */
  private boolean acquireOnNextRequest;

  private Optional<String> closeReason = Optional.empty();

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
   * @param lockFactory creates a lock on the range's resource; only one lock exists at a time
   * @param mayHaveTornWrite returns whether a dead node may have left an atomic write unfinished
   */
  ClusterRangeLock(Function<BlockingCallback, Lock> lockFactory, BooleanSupplier mayHaveTornWrite) {
    this.lockFactory = lockFactory;
    this.mayHaveTornWrite = mayHaveTornWrite;
  }

  /**
   * Waits until this node is allowed to access the range.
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
      checkOpen();
      if (canEnter(mode)) {
        admitOne(bytes);
        return;
      }
      var waiter = new Waiter(mode);
      waiters.add(waiter);
      advance();
      await(waiter);
    } finally {
      guard.unlock();
    }
  }

  /**
   * Tries to obtain access to the range without waiting. If this method returns true, the caller
   * must call {@link #exit}.
   */
  boolean tryEnter(LockMode mode, long bytes) {
    guard.lock();
    try {
      if (closeReason.isPresent() || !canEnter(mode)) {
        return false;
      }
      admitOne(bytes);
      return true;
    } finally {
      guard.unlock();
    }
  }

  private void admitOne(long bytes) {
    activeRequests++;
    forwardedPoints = Math.max(0, forwardedPoints - pointsOf(bytes));
  }

  private static long pointsOf(long bytes) {
    return 1 + bytes / BYTES_PER_POINT;
  }

  /**
   * Returns true if this node does not own the range and is not about to acquire it; see {@link
   * SharedRanges#areElsewhere}.
   */
  boolean isElsewhere() {
    guard.lock();
    try {
      return heldMode == LockMode.NL
          && requestedMode.isEmpty()
          && waiters.isEmpty()
          && closeReason.isEmpty()
          && !acquireOnNextRequest;
    } finally {
      guard.unlock();
    }
  }

  /**
   * Decides whether to serve a request that another node has forwarded; see {@link
   * SharedRanges#visit}.
   */
  Visit admitForwarded(LockMode mode, long bytes) {
    guard.lock();
    try {
      if (closeReason.isPresent() || !canEnter(mode)) {
        return Visit.REFUSED;
      }
      // Add the cost twice, because it is deducted once when the request is admitted.
      forwardedPoints += 2 * pointsOf(bytes);
      return forwardedPoints > HANDOVER_COST_POINTS ? Visit.LAST : Visit.SERVED;
    } finally {
      guard.unlock();
    }
  }

  /**
   * Makes this node take over the range with its next request, instead of forwarding that request
   * to the current owner; see {@link SharedRanges#takeNext}.
   */
  void acquireOnNextRequest() {
    guard.lock();
    try {
      acquireOnNextRequest = heldMode == LockMode.NL;
    } finally {
      guard.unlock();
    }
  }

  /**
   * Returns whether a request can access the range immediately. The caller must hold the {@code
   * guard} lock.
   */
  private boolean canEnter(LockMode mode) {
    return requestedMode.isEmpty()
        && blockedPeerMode.isEmpty()
        && waiters.isEmpty()
        && covers(mode)
        && !mayBeTorn;
  }

  private void await(Waiter waiter) throws DeviceException, InterruptedIOException {
    try {
      while (!waiter.admitted) {
        checkOpen();
        changed.await();
      }
    } catch (InterruptedException e) {
      cancelWait(waiter);
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting for a range of the array");
    } catch (DeviceException e) {
      cancelWait(waiter);
      throw e;
    }
  }

  private void cancelWait(Waiter waiter) {
    waiters.remove(waiter);
    if (waiter.admitted) {
      activeRequests--;
    }
    advance();
  }

  void exit() {
    guard.lock();
    try {
      Invariant.check(activeRequests > 0, "a range was released twice");
      activeRequests--;
      advance();
    } finally {
      guard.unlock();
    }
  }

  /** Fails all waiting and future requests. */
  void close(String reason) {
    guard.lock();
    try {
      closeReason = Optional.of(reason);
      changed.signalAll();
    } finally {
      guard.unlock();
    }
  }

  private void checkOpen() throws DeviceException {
    if (closeReason.isPresent()) {
      throw new DeviceException(IoFailure.CLOSED, closeReason.get());
    }
  }

  private boolean covers(LockMode mode) {
    return heldMode == LockMode.PW || heldMode == mode;
  }

  /**
   * Called when a dead node's slot has been taken over. Lets waiting threads proceed if the range
   * no longer contains an unfinished atomic write.
   */
  void onSlotTakenOver() {
    guard.lock();
    try {
      mayBeTorn = mayBeTorn && mayHaveTornWrite.getAsBoolean();
      advance();
    } finally {
      guard.unlock();
    }
  }

  /** Handles the notification that another node is waiting for the lock. Runs on the event loop. */
  private void onBlocking(LockMode wanted) {
    guard.lock();
    try {
      boolean higher = blockedPeerMode.isEmpty() || blockedPeerMode.get().compareTo(wanted) < 0;
      if (higher && !requestedMode.orElse(heldMode).isCompatibleWith(wanted)) {
        blockedPeerMode = Optional.of(wanted);
        advance();
      }
    } finally {
      guard.unlock();
    }
  }

  /**
   * Requests the next change of lock mode, or lets the waiting threads proceed if the current mode
   * is sufficient. The caller must hold the {@code guard} lock.
   */
  private void advance() {
    if (requestedMode.isPresent()) {
      return;
    }
    // Yield the lock to another node even after this node has stopped using the range.
    if (blockedPeerMode.isPresent()) {
      if (activeRequests == 0) {
        boolean mayRead =
            heldMode == LockMode.PW && blockedPeerMode.get().isCompatibleWith(LockMode.PR);
        request(mayRead ? LockMode.PR : LockMode.NL);
      }
      return;
    }
    if (waiters.isEmpty() || closeReason.isPresent()) {
      return;
    }
    boolean writes = waiters.stream().anyMatch(waiter -> waiter.mode == LockMode.PW);
    LockMode wanted = writes ? LockMode.PW : LockMode.PR;
    if (covers(wanted)) {
      admitWaiters();
    } else if (heldMode == LockMode.NL) {
      request(wanted);
    } else if (activeRequests == 0) {
      request(LockMode.NL);
    }
  }

  private void admitWaiters() {
    for (Iterator<Waiter> each = waiters.iterator(); !mayBeTorn && each.hasNext(); ) {
      Waiter waiter = each.next();
      if (covers(waiter.mode)) {
        waiter.admitted = true;
        activeRequests++;
        each.remove();
      }
    }
    changed.signalAll();
  }

  private void request(LockMode mode) {
    requestedMode = Optional.of(mode);
    Lock current = lock.orElseGet(() -> lockFactory.apply(this::onBlocking));
    boolean releasing = mode == LockMode.NL;
    lock = releasing ? Optional.empty() : Optional.of(current);
    CompletableFuture<LockOutcome> operation = releasing ? current.unlock() : current.convert(mode);
    BackgroundTasks.onCompletion(
        operation, (outcome, failure) -> onLockOutcome(mode, outcome, failure));
  }

  private void onLockOutcome(LockMode mode, LockOutcome outcome, Throwable failure) {
    guard.lock();
    try {
      if (!(outcome instanceof LockOutcome.Granted || outcome instanceof LockOutcome.Released)) {
        close( // No further lock request is sent, because it is unknown which mode this node holds.
            "a range of the array cannot be locked in mode %s: %s"
                .formatted(mode, failure == null ? outcome : failure));
        return;
      }
      requestedMode = Optional.empty();
      heldMode = mode;
      forwardedPoints = 0;
      acquireOnNextRequest = false;
      mayBeTorn = mode != LockMode.NL && mayHaveTornWrite.getAsBoolean();
      blockedPeerMode = blockedPeerMode.filter(wanted -> !heldMode.isCompatibleWith(wanted));
      admitWaiters();
      advance();
    } finally {
      guard.unlock();
    }
  }
}

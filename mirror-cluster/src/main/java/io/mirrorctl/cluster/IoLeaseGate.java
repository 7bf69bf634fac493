package io.mirrorctl.cluster;

import io.mirrorctl.core.array.LateWriteRange;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.IoLease;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * A guard that allows a node to access the member disks only if the node's lease is valid. If the
 * lease has expired, I/O waits for a renewal. Once the node's incarnation has ended, I/O fails.
 *
 * <p>Threading: safe to call from any thread. No lock is taken as long as the lease is valid.
 */
final class IoLeaseGate implements IoLease {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(IoLeaseGate.class);

  /**
   * The interval at which waiting threads recheck the lease, in case they miss the wakeup that
   * follows a renewal.
   */
  private static final long RECHECK_NANOS = TimeUnit.MILLISECONDS.toNanos(50);

  private static final int MAX_LATE_WRITES = 100;

  private final BooleanSupplier isValid;
  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();
  private final List<LateWriteRange> lateWrites = new ArrayList<>();

  /** The number of requests, across all arrays, that have been submitted and have not completed. */
  private final AtomicInteger inFlight = new AtomicInteger();

  /**
   * The number of abandoned requests to unresponsive disks. An abandoned request might still take
   * effect.
   */
  private final AtomicInteger abandonedRequests = new AtomicInteger();

  private final CompletableFuture<Void> quiescent = new CompletableFuture<>();

  /**
   * The futures that complete when no request is in flight. The thread that sees the in-flight
   * count at zero completes and removes the futures. Guarded by {@link #lock}.
   */
  private final List<CompletableFuture<Void>> drainWaiters = new ArrayList<>();

  private volatile boolean paused;
  private volatile String endReason;

  /**
   * Creates a guard that initially allows I/O.
   *
   * @param isValid returns whether the lease is valid
   */
  IoLeaseGate(BooleanSupplier isValid, Env env) {
    this.isValid = isValid;
    this.env = env;
  }

  @Override
  public void await() throws DeviceException {
    checkNotEnded();
    if (!isValid.getAsBoolean()) {
      awaitRenewal();
    }
  }

  @Override
  public void admit() throws DeviceException {
    inFlight.incrementAndGet();
    while (paused || endReason != null || !isValid.getAsBoolean()) {
      onCompleted(); // A waiting request must not be counted as in flight.
      awaitOpen();
      inFlight.incrementAndGet();
    }
  }

  @Override
  public boolean tryAdmit() {
    inFlight.incrementAndGet();
    if (paused || !isValid()) {
      onCompleted();
      return false;
    }
    return true;
  }

  @Override
  public boolean isValid() {
    return endReason == null && isValid.getAsBoolean();
  }

  @Override
  public void onCompleted() {
    if (inFlight.decrementAndGet() == 0 && (paused || endReason != null)) {
      completeDrained();
    }
  }

  @Override
  public void onAbandoned(int requests) {
    abandonedRequests.addAndGet(requests);
  }

  @Override
  public void onAbandonedCompleted() {
    if (abandonedRequests.decrementAndGet() == 0) {
      completeIfQuiescent();
    }
  }

  /**
   * Returns a future that completes once {@link #end(String)} has been called and no submitted
   * request can still take effect. The future also waits for abandoned requests to unresponsive
   * disks, because those disks might recover and still execute the requests.
   */
  CompletableFuture<Void> whenQuiescent() {
    completeIfQuiescent();
    return quiescent;
  }

  private void completeIfQuiescent() {
    // Check in this order, because an abandoned request is first counted as in flight.
    if (endReason != null && inFlight.get() == 0 && abandonedRequests.get() == 0) {
      quiescent.complete(null);
    }
  }

  /**
   * Blocks new requests until {@link #resume}. The future completes when no request is in flight,
   * except for abandoned requests.
   */
  CompletableFuture<Void> pause() {
    paused = true;
    return whenDrained();
  }

  /** Allows requests to be submitted again, provided that the lease is valid. */
  void resume() {
    lock.lock();
    try {
      paused = false;
      changed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns a future that completes when no request is in flight. The caller must first stop new
   * requests with {@link #pause} or {@link #end(String)}.
   */
  CompletableFuture<Void> whenDrained() {
    var result = new CompletableFuture<Void>();
    lock.lock();
    try {
      drainWaiters.add(result);
    } finally {
      lock.unlock();
    }
    if (inFlight.get() == 0) {
      completeDrained();
    }
    return result;
  }

  private void completeDrained() {
    List<CompletableFuture<Void>> all;
    lock.lock();
    try {
      all = List.copyOf(drainWaiters);
      drainWaiters.clear();
    } finally {
      lock.unlock();
    }
    all.forEach(result -> result.complete(null));
    completeIfQuiescent();
  }

  private void awaitOpen() throws DeviceException {
    awaitUntil(() -> !paused && isValid.getAsBoolean());
  }

  private void awaitRenewal() throws DeviceException {
    awaitUntil(isValid);
  }

  private void awaitUntil(BooleanSupplier open) throws DeviceException {
    boolean interrupted = false;
    lock.lock();
    try {
      while (true) {
        checkNotEnded();
        if (open.getAsBoolean()) {
          return;
        }
        try {
          env.await(lock, changed, RECHECK_NANOS);
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    } finally {
      lock.unlock();
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private void checkNotEnded() throws DeviceException {
    String reason = endReason;
    if (reason != null) {
      throw new DeviceException(IoFailure.CLOSED, "the node left the cluster: " + reason);
    }
  }

  /**
   * Forbids all further I/O. If this method is called more than once, the reason from the first
   * call is kept.
   */
  void end(String reason) {
    lock.lock();
    try {
      if (endReason == null) {
        endReason = reason;
      }
      changed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  @Override
  public void reportLateWrite(String device, SectorRange range) {
    LOG.log(
        Level.WARNING,
        "{0}: a write of sectors {1} was still in flight when the node''s lease expired",
        device,
        range);
    synchronized (lateWrites) {
      if (lateWrites.size() < MAX_LATE_WRITES) {
        lateWrites.add(new LateWriteRange(device, range));
      }
    }
  }

  /**
   * Returns the writes that completed after the lease had expired. Only the first {@link
   * #MAX_LATE_WRITES} writes are recorded.
   */
  List<LateWriteRange> lateWrites() {
    synchronized (lateWrites) {
      return List.copyOf(lateWrites);
    }
  }
}

package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.WritesInFlightException;
import io.mirrorctl.core.array.internal.member.DiskRequest.SlowReadException;
import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DelegatingBlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.DiskServerShutdownListener;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LeasedDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.IntSupplier;
import org.jspecify.annotations.Nullable;

/**
 * A wrapper around a member's disk that lets the array stop waiting for the disk at any time. Each
 * call becomes a {@link DiskRequest}. When the array {@linkplain #abandon abandons} the disk, it
 * stops waiting for all outstanding requests, and their callers immediately receive an error.
 * Outstanding writes may still reach an abandoned disk at any later time. The disk therefore cannot
 * be {@linkplain #reinstate put back into use} until all outstanding writes have completed.
 *
 * <p>Threading: any thread. A request that runs on a thread occupies that thread until the disk
 * responds. An abandoned disk receives no new requests. A hung disk therefore ties up at most one
 * thread for each request that was in flight when it was abandoned.
 */
public final class AbandonableDevice extends DelegatingBlockDevice {
  /** The failure cause that is reported for a disk whose server is shutting down. */
  public static final String SERVER_STOPPING = MemberState.Faulty.ANNOUNCED_SHUTDOWN;

  private static final System.Logger LOG = System.getLogger(AbandonableDevice.class.getName());

  /** The time within which a working disk completes its requests. */
  private static final long DRAIN_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(1);

  /**
   * The time allowed for a disk to complete its queued requests after it becomes available again.
   */
  private static final long BACKLOG_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(5);

  /** The timeout for requests to a disk that is about to be removed. */
  private static final long REMOVAL_TIMEOUT_NANOS = TimeUnit.MILLISECONDS.toNanos(500);

  private final DiskWatchdog watchdog;
  private final Env env;
  private final HangDetector detector = new HangDetector();
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition requestCompleted = lock.newCondition();

  /** The number of threads that are waiting for requests to complete. */
  private final AtomicInteger drainWaiters = new AtomicInteger();

  /** The reason why the disk was abandoned, or null while it is in use. Changed under the lock. */
  private volatile String abandonReason;

  private volatile String removalReason;
  private volatile boolean lagging;

  /** Whether the disk's server has announced its shutdown but still accepts requests. */
  private volatile boolean stopping;

  public AbandonableDevice(BlockDevice device, DiskWatchdog watchdog, Env env) {
    super(device);
    this.watchdog = watchdog;
    this.env = env;
  }

  // ---- Requests

  /**
   * Creates a read request without submitting it.
   *
   * @param failIfSlow whether the caller can read from another member; if so, the read ends with a
   *     {@link SlowReadException} if it takes longer than usual
   */
  DiskRequest newReadRequest(long offset, ByteBuffer into, boolean failIfSlow) {
    int length = into.remaining();
    long lateThresholdNanos =
        failIfSlow ? watchdog.readLatency().lateThresholdNanos(length) : DiskRequest.NEVER_LATE;
    ByteBuffer copy = null;
    try {
      copy = AlignedBuffers.shared().acquire(length);
    } catch (OutOfMemoryError e) {
      logAllocationFailure(length, e);
    }
    return new DiskRequest.Read(this, offset, into, copy, lateThresholdNanos);
  }

  /**
   * Creates a write request without submitting it.
   *
   * @param onSuccess called if the write succeeds, before the caller is notified
   */
  DiskRequest newWriteRequest(
      long offset, SharedWriteBuffer bytes, Set<WriteOption> options, Runnable onSuccess) {
    ByteBuffer copy = null;
    try {
      copy = bytes.acquire();
    } catch (OutOfMemoryError e) {
      logAllocationFailure(bytes.length(), e);
    }
    return new DiskRequest.Write(this, offset, bytes, copy, options, onSuccess);
  }

  /** Logs a failed buffer allocation, which does not count as a disk error. */
  private void logAllocationFailure(int bytes, OutOfMemoryError e) {
    LOG.log(
        Level.WARNING,
        "{0}: not enough memory to copy a request of {1} bytes: {2}",
        name(),
        bytes,
        e);
  }

  /** Creates a flush request without submitting it. */
  DiskRequest newFlushRequest() {
    return new DiskRequest.Flush(this);
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    read(offset, into, false);
  }

  /**
   * Performs a {@linkplain #newReadRequest read request} and waits for it. If the read is abandoned
   * because it is too slow, the buffer is left unchanged.
   */
  public void read(long offset, ByteBuffer into, boolean failIfSlow) throws IOException {
    if (into.hasRemaining()) {
      newReadRequest(offset, into, failIfSlow).execute(AioEngine.threadBatch().orElse(null));
      into.position(into.limit());
    }
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    if (from.hasRemaining()) {
      var bytes = new SharedWriteBuffer(from, AlignedBuffers.shared());
      newWriteRequest(offset, bytes, options, () -> {}).execute(null);
      from.position(from.limit());
    }
  }

  @Override
  public void flush() throws IOException {
    newFlushRequest().execute(null);
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    call(true, () -> device.discard(offset, length, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    call(true, () -> device.writeZeroes(offset, length, options));
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    var found = new AtomicReference<List<Extent>>();
    call(false, () -> found.set(device.extents(offset, length)));
    return found.get();
  }

  @Override
  public long remeasure() throws IOException {
    long[] size = new long[1];
    call(false, () -> size[0] = device.remeasure());
    return size[0];
  }

  private void call(boolean isMutation, IoTask task) throws IOException {
    new DiskRequest.Other(this, isMutation, task).execute(null);
  }

  /**
   * Returns the disk's block sizes. The maximum request size is limited to the size of the largest
   * buffer in the buffer pool.
   */
  @Override
  public BlockSizes blockSizes() {
    BlockSizes sizes = device.blockSizes();
    return sizes.maximum() <= AlignedBuffers.MAX_BUFFER_BYTES
        ? sizes
        : new BlockSizes(sizes.minimum(), sizes.preferred(), AlignedBuffers.MAX_BUFFER_BYTES);
  }

  // ---- Methods used by DiskRequest

  /**
   * Sends a request to the disk. All requests pass through this method; see {@link
   * DiskRequest#submit}.
   */
  void submit(DiskRequest request, @Nullable Batch batch, boolean callerWaits) {
    // Register the request first. A concurrent abandonment of the disk then either includes this
    // request or is seen by the check below.
    detector.recordSent(request);
    String reason = abandonReason;
    if (reason != null) {
      boolean awaited = detector.withdraw(request);
      signalCompletion();
      request.ended(awaited, abandonedError(reason));
    } else if (!tryAddToBatch(request, batch, callerWaits)) {
      if (callerWaits) {
        runOnThreadOrInline(request, batch);
      } else {
        request.dispatchToThread();
      }
    }
  }

  /**
   * Tries to add the request to the batch, and returns whether it will start when the batch is
   * submitted.
   */
  private boolean tryAddToBatch(DiskRequest request, @Nullable Batch batch, boolean callerWaits) {
    try {
      // Start monitoring first, because the request stays in the batch if an exception is thrown
      // later.
      watchdog.monitor(this);
      if (batch != null && request.start(batch)) {
        return true;
      }
      if (batch != null && !callerWaits) {
        batch.onSubmit(request::dispatchToThread);
        return true;
      }
    } catch (RuntimeException | Error e) {
      // For example, memory ran out. The retry on a thread determines the result.
      LOG.log(
          Level.WARNING,
          "{0}: cannot submit a request asynchronously, so the request is retried on a worker thread: {1}",
          name(),
          e);
    }
    return false;
  }

  /**
   * Runs the request on an I/O thread. If no I/O thread is available, the request runs on the
   * thread of the waiting caller. The fallback is needed because all I/O threads may be blocked on
   * other requests.
   */
  private void runOnThreadOrInline(DiskRequest request, @Nullable Batch batch) {
    try {
      env.io().execute(request);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      if (batch != null) {
        batch.submit(); // Requests to other disks must not wait for this disk.
      }
      request.run();
    }
  }

  /** Returns the underlying disk, whose methods may block indefinitely. */
  BlockDevice underlying() {
    return device;
  }

  Env env() {
    return env;
  }

  /** Returns the counter from {@link DiskWatchdog#busyThreads}. */
  AtomicInteger busyThreads() {
    return watchdog.busyThreads();
  }

  void recordReadLatency(long nanos) {
    watchdog.readLatency().addSample(nanos);
  }

  /** Records the completion of a request, and returns whether a caller was still waiting for it. */
  boolean recordCompletion(DiskRequest request) {
    boolean awaited = detector.recordCompletion(request);
    if (lagging) {
      lagging = detector.isLagging();
    }
    signalCompletion();
    return awaited;
  }

  /** Marks a request as abandoned, and returns whether a caller was waiting for it. */
  boolean markAbandoned(DiskRequest request) {
    return detector.markAbandoned(request);
  }

  private void signalCompletion() {
    if (drainWaiters.get() > 0) {
      lock.lock();
      try {
        requestCompleted.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  private DeviceException abandonedError(String reason) {
    return new DeviceException(IoFailure.TIMEOUT, name() + ": " + reason);
  }

  // ---- Methods used by the array

  /** Starts forwarding the shutdown announcements of the disk's server to the array. */
  public void listenForShutdown() {
    setShutdownListener(
        new DiskServerShutdownListener() {
          @Override
          public Vote onShutdownAnnounced() {
            stopping = true;
            return watchdog.onShutdownAnnounced(AbandonableDevice.this);
          }

          @Override
          public void onServerExited() {
            stopping = false;
          }
        });
  }

  public boolean isStopping() {
    return stopping;
  }

  /**
   * Returns the disk's current fault, if any. An announced server shutdown counts as a fault, so
   * that the array neither relies on the disk nor re-adds it.
   */
  @Override
  public Optional<String> trouble() {
    return stopping ? Optional.of(SERVER_STOPPING) : super.trouble();
  }

  /**
   * Returns whether the disk is in use, is connected, and has no known failure or announced
   * shutdown.
   */
  public boolean isAvailable() {
    return !isAbandoned() && isConnected() && trouble().isEmpty();
  }

  /**
   * Records that the array is about to stop using this disk. After this call, the disk is abandoned
   * if it stays unresponsive for the shorter {@code REMOVAL_TIMEOUT_NANOS} timeout.
   *
   * @param cause the human-readable reason, or null if the disk stays in use after all
   */
  public void setPendingRemoval(@Nullable String cause) {
    removalReason = cause;
  }

  public boolean isRemovalPending() {
    return removalReason != null;
  }

  /** Abandons the disk. Pending requests and all later requests fail immediately. */
  public void abandon(String reason) {
    lock.lock();
    try {
      if (abandonReason == null) {
        abandonReason = reason;
      }
      for (HangDetector.TrackedRequest request : detector.awaitedRequests()) {
        ((DiskRequest) request).abandon(abandonedError(reason));
      }
      requestCompleted.signalAll();
    } finally {
      lock.unlock();
    }
    excludeFromDrain();
  }

  /** Lets the node drain its I/O without waiting for the requests in flight on this disk. */
  public void excludeFromDrain() {
    if (device instanceof LeasedDevice leased) {
      leased.abandonRequests();
    }
  }

  public boolean isAbandoned() {
    return abandonReason != null;
  }

  /**
   * Reinstates an abandoned disk, so that requests are sent to it again.
   *
   * @throws ArrayException if an earlier write may still reach the disk
   */
  public void reinstate() throws IOException {
    lock.lock();
    try {
      if (!awaitDrained(detector::mutationsInFlight, DRAIN_TIMEOUT_NANOS) || hasWritesInDoubt()) {
        throw writesInFlightError();
      }
      abandonReason = null;
      removalReason = null;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Waits up to {@code nanos} for {@code inFlightCount} to reach zero, and returns whether it did.
   * The caller holds the lock.
   */
  private boolean awaitDrained(IntSupplier inFlightCount, long nanos)
      throws InterruptedIOException {
    long end = env.ticker().read() + nanos;
    drainWaiters.incrementAndGet();
    try {
      while (inFlightCount.getAsInt() > 0) {
        long left = end - env.ticker().read();
        if (left <= 0) {
          return false;
        }
        env.await(lock, requestCompleted, left);
      }
      return true;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(
          "interrupted while waiting for earlier requests to " + name() + " to complete");
    } finally {
      drainWaiters.decrementAndGet();
    }
  }

  /**
   * Returns an error if an earlier write may still modify the disk. The disk cannot be put back
   * into use while that is possible.
   */
  public Optional<ArrayException> pendingWritesError() {
    return detector.mutationsInFlight() > 0 || hasWritesInDoubt()
        ? Optional.of(writesInFlightError())
        : Optional.empty();
  }

  private ArrayException writesInFlightError() {
    int changes = detector.mutationsInFlight();
    String what =
        changes == 0
            ? ("%s: the connection was lost with writes in flight, which its server"
                    + " may still execute; try again when the server has been responding for"
                    + " 10 s")
                .formatted(name())
            : ("%s: %d earlier writes have not returned, and could"
                    + " still modify the disk; try again when the disk has completed them")
                .formatted(name(), changes);
    return ArrayException.failed(what, new WritesInFlightException(name()));
  }

  /** Returns whether any request is still in flight or may still modify the disk. */
  public boolean hasUnfinishedRequests() {
    return detector.inFlight() > 0 || hasWritesInDoubt();
  }

  /**
   * Returns whether the disk is connected, is not about to be removed, and completes all its
   * requests within a few seconds.
   */
  public boolean awaitResponsive() {
    return isConnected() && awaitBacklog() && !isRemovalPending();
  }

  /** Returns whether the disk is in use and completes all its requests within a few seconds. */
  private boolean awaitBacklog() {
    lock.lock();
    try {
      return abandonReason == null
          && awaitDrained(detector::inFlight, BACKLOG_TIMEOUT_NANOS)
          && !hasWritesInDoubt();
    } catch (InterruptedIOException e) {
      return false;
    } finally {
      lock.unlock();
    }
  }

  /** Returns whether the disk is in use, connected and responsive. */
  public boolean isResponsive() {
    return !isAbandoned() && !isStalled() && isConnected();
  }

  /** Returns whether the disk has completed no request for {@link Timeouts#SILENT_DISK}. */
  public boolean isSilent() {
    return detector.isSilentFor(Timeouts.SILENT_DISK.toNanos());
  }

  /** Returns whether a caller is waiting for the disk and the disk is not responding. */
  public boolean isStalled() {
    return detector.isUnresponsiveFor(REMOVAL_TIMEOUT_NANOS);
  }

  /**
   * Returns whether an overdue read is still in flight. Until that read completes, new reads should
   * go to other members.
   */
  public boolean isLagging() {
    return lagging;
  }

  /**
   * Closes the disk. Unless the disk has been abandoned, this method first waits for writes and
   * flushes to complete. It waits only briefly for other requests.
   */
  @Override
  public void close() throws IOException {
    if (drainBeforeClose()) {
      device.close();
      return;
    }
    env.ioOrHere().execute(() -> IoTask.closeQuietly(device, name()));
  }

  /**
   * Waits for writes and flushes to complete, unless the disk has been abandoned. This method waits
   * only briefly for other requests.
   *
   * @return whether all requests have completed
   */
  private boolean drainBeforeClose() throws InterruptedIOException {
    lock.lock();
    try {
      drainWaiters.incrementAndGet();
      while (abandonReason == null && detector.mutationsInFlight() > 0) {
        requestCompleted.awaitUninterruptibly();
      }
      drainWaiters.decrementAndGet();
      return awaitDrained(detector::inFlight, DRAIN_TIMEOUT_NANOS);
    } finally {
      lock.unlock();
    }
  }

  // ---- Methods used by the watchdog

  boolean isSilentFor(long nanos) {
    return detector.isSilentFor(nanos);
  }

  boolean isBusy() {
    return detector.hasWaiters();
  }

  /**
   * Advances the timers of the requests in flight. The timers pause while all requests are waiting
   * for the node to renew its lease, because that delay is not the disk's fault.
   */
  void advanceTime(long nanos) {
    if (device instanceof LeasedDevice leased && !leased.hasRequestsInFlight()) {
      return;
    }
    detector.advanceTime(nanos);
    for (HangDetector.TrackedRequest request : detector.lateRequests()) {
      lagging = true;
      ((DiskRequest) request).abandon(new SlowReadException(name()));
    }
  }

  /**
   * Returns a description of the timeout if the disk has been unresponsive for too long.
   *
   * @param timeoutNanos the timeout in nanoseconds
   */
  Optional<String> timeoutReason(long timeoutNanos) {
    String dismissed = removalReason;
    boolean hasExpired = dismissed == null ? detector.isHungFor(timeoutNanos) : isStalled();
    if (!hasExpired || isAbandoned()) {
      return Optional.empty();
    }
    String cause =
        dismissed != null
            ? dismissed
            : "no answer for %d s".formatted(TimeUnit.NANOSECONDS.toSeconds(timeoutNanos));
    return Optional.of(trouble().map(trouble -> cause + "; " + trouble).orElse(cause));
  }

  /**
   * Returns whether the session with the disk server is down and a request has been waiting for at
   * least the given time.
   */
  public boolean isUnreachableFor(long nanos) {
    return detector.isUnresponsiveFor(nanos)
        && sessionRecovery().flatMap(DiskServerSessionRecovery::lostSession).isPresent();
  }

  /**
   * Returns whether this node holds its lease. The result is false while the node is out of contact
   * with ZooKeeper.
   */
  public boolean hasLease() {
    return !(device instanceof LeasedDevice leased) || leased.hasLease();
  }

  /** Restarts the I/O timeout for an unresponsive disk that the array continues to use. */
  void restartTimeout() {
    detector.restart();
  }

  @Override
  public String toString() {
    return name();
  }
}

package io.mirrorctl.core.resync;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.array.internal.sync.SyncCopyPass;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Internal;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.LongSupplier;
import java.util.function.LongUnaryOperator;
import java.util.function.Supplier;

/**
 * The background thread that keeps the members of one array identical. It copies data whenever a
 * resync or rebuild is needed, scrubs on request, and computes missing checksums or converts old
 * ones when it is otherwise idle. Actions run one at a time, within the speed limits.
 *
 * <p>Threading: the work runs on a dedicated thread. Any thread may call any method.
 */
@Api
public final class SyncThread implements AutoCloseable {
  private static final System.Logger LOG = System.getLogger(SyncThread.class.getName());

  /**
   * The delay before a failed pass is retried. The pass is retried earlier if the members change.
   */
  private static final long RETRY_DELAY_NANOS = TimeUnit.SECONDS.toNanos(30);

  /**
   * The interval at which a throttled sync thread wakes up to check whether it is delaying a repair
   * on any node.
   */
  private static final long POLL_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(200);

  /**
   * The delay before the thread rechecks work that cannot start yet. The thread rechecks earlier if
   * it is woken.
   */
  private static final long RECHECK_DELAY_NANOS = TimeUnit.SECONDS.toNanos(1);

  private final MirrorArray array;
  private final ClusterPort cluster;
  private final Env env;
  private final ChecksumComputeAction checksumAction;
  private final ChecksumConversionAction conversionAction;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();
  private final CountDownLatch terminated = new CountDownLatch(1);
  private final AtomicLong sleptNanos = new AtomicLong();
  private volatile double otherClientLoad;
  private volatile boolean yieldsToEveryRequest;

  private SyncSpeed speed = SyncSpeed.DEFAULT;
  private boolean paused;
  private boolean stopping;
  private boolean woken = true;

  /**
   * Whether the last pass failed. After a failure, the next pass is due at the ticker time {@code
   * retryAt}.
   */
  private boolean backingOff;

  private long retryAt;
  private ScrubRequest pendingScrub;
  private boolean scrubCancelled;
  private Action currentAction;

  /** The sync thread if it is currently waiting for the cluster's resync permit; otherwise null. */
  private Thread permitWaiter;

  /** An action that the thread runs. */
  interface Action {
    SyncProgress progress(boolean paused);
  }

  private record ScrubRequest(ScrubAction action, CompletableFuture<ScrubReport> result) {}

  private static final long PACE_LINGER_MILLIS = 5000;

  private volatile long pacedUntilMillis = Long.MIN_VALUE;

  @Internal
  public SyncThread(MirrorArray array, ClusterPort cluster, Env env) {
    this.array = array;
    this.cluster = cluster;
    this.env = env;
    this.checksumAction = new ChecksumComputeAction(array, cluster.isShared(), this, env);
    this.conversionAction = new ChecksumConversionAction(array, this, env);
  }

  /** Starts the thread. Does nothing for an array that was assembled read-only. */
  @Internal
  public void start() {
    if (array.isReadOnly()) {
      terminated.countDown();
      return;
    }
    array.sync().onWork(this::wake);
    array.checksums().work().onWork(() -> updateAndSignal(() -> {}));
    env.io().execute(this::run);
  }

  /** Returns the progress of the current action, or empty if no action is running. */
  public Optional<SyncProgress> progress() {
    return locked(() -> Optional.ofNullable(currentAction).map(action -> action.progress(paused)));
  }

  /**
   * Returns whether no action is running and no work remains. Returns false while a failed pass is
   * waiting to be retried.
   */
  public boolean isIdle() {
    return locked(() ->
        currentAction == null
            && pendingScrub == null
            && (array.isReadOnly()
                || (!array.sync().awaitsSpare() && hasNothingToCopy() && !hasChecksumWork())));
  }

  /**
   * Works like {@link #isIdle}, but does not count the computation or conversion of checksums as
   * work.
   */
  @Internal
  public boolean isSettled() {
    return locked(() ->
        (currentAction == null || currentAction == checksumAction || isConverting())
            && pendingScrub == null
            && (array.isReadOnly() || (!array.sync().awaitsSpare() && hasNothingToCopy())));
  }

  private boolean isConverting() {
    return locked(() -> currentAction == conversionAction);
  }

  private boolean hasChecksumWork() {
    return checksumAction.isDue() || conversionAction.isDue();
  }

  private boolean hasNothingToCopy() {
    return array.sync().isIdle();
  }

  public SyncSpeed speed() {
    return locked(() -> speed);
  }

  public void speed(SyncSpeed next) {
    updateAndSignal(() -> speed = next);
  }

  /**
   * Reports the clients that use the same disks through other nodes or other arrays. Actions yield
   * to them as they do to this array's own clients.
   *
   * @param load the fraction of the time for which the busiest of them waits for requests
   */
  @Internal
  public void otherClientLoad(double load) {
    checkArgument(load >= 0 && load <= 1, "a load must be between 0 and 1, but is %s", load);
    otherClientLoad = load;
  }

  /** Returns the last value passed to {@link #otherClientLoad(double)}, or 0. */
  @Internal
  public double otherClientLoad() {
    return otherClientLoad;
  }

  /**
   * Makes actions drop to the minimum speed after any request of this array's local clients,
   * instead of using the bandwidth that clients leave.
   */
  @Internal
  public void yieldToEveryRequest() {
    yieldsToEveryRequest = true;
  }

  /**
   * Returns the pace for other background work on the array's disks, within its speed limits. The
   * function receives the bytes of each step, and returns the nanoseconds that the caller must
   * pause.
   */
  @Internal
  public LongUnaryOperator newPace() {
    var paused = new AtomicLong();
    var limiter =
        new SyncSpeedLimiter(
            env, new ClientLoad(array::clientBusyNanos, this::otherClientLoad), paused::get);
    return bytes -> {
      long pause = limiter.pauseNanosAfter(bytes, speed());
      paused.addAndGet(pause);
      pacedUntilMillis = env.millis() + TimeUnit.NANOSECONDS.toMillis(pause) + PACE_LINGER_MILLIS;
      return pause;
    };
  }

  /** Returns whether an action or {@linkplain #newPace other work} needs the load of clients. */
  @Internal
  public boolean isYielding() {
    return env.millis() < pacedUntilMillis || progress().filter(one -> !one.paused()).isPresent();
  }

  SyncSpeedLimiter newLimiter() {
    var load = new ClientLoad(array::clientBusyNanos, this::otherClientLoad);
    var lastRequests = new AtomicLong(array.clientRequests());
    SyncPacing pacing =
        elapsedNanos -> {
          if (!yieldsToEveryRequest) {
            return load.shareAfter(elapsedNanos);
          }
          long requests = array.clientRequests();
          return lastRequests.getAndSet(requests) == requests ? 1 : 0;
        };
    return new SyncSpeedLimiter(env, pacing, sleptNanos::get);
  }

  public void pause() {
    updateAndSignal(() -> paused = true);
  }

  public void resume() {
    updateAndSignal(() -> paused = false);
  }

  public boolean isPaused() {
    return locked(() -> paused);
  }

  /**
   * Compares all members, and corrects any differences if requested. The scrub starts when nothing
   * needs to be copied. If a resync or rebuild becomes necessary, the running scrub yields to it.
   *
   * @return a future that completes when the scrub is done. If {@link #cancelScrub} is called, the
   *     future completes with the findings so far. The scrub also ends if the future is cancelled
   *     or times out.
   */
  public CompletableFuture<ScrubReport> scrub(Scrubbing.Correction correction) throws IOException {
    return requestScrub(correction, OptionalLong.empty());
  }

  /**
   * Starts a {@link #scrub} that saves its progress on the member disks.
   *
   * @param sector 0, or the result of {@link Scrubbing#resumePosition}
   */
  public CompletableFuture<ScrubReport> scrubFrom(long sector, Scrubbing.Correction correction)
      throws IOException {
    return requestScrub(correction, OptionalLong.of(sector));
  }

  private CompletableFuture<ScrubReport> requestScrub(
      Scrubbing.Correction correction, OptionalLong resumeAt) throws IOException {
    array.scrubbing().validate(correction);
    array.scrubbing().prepare(correction);
    SyncSpeedLimiter limiter = newLimiter();
    ScrubAction action = new ScrubAction(array, correction, resumeAt, limiter, this, env);
    ScrubRequest request = new ScrubRequest(action, new CompletableFuture<>());
    lock.lock();
    try {
      if (stopping || terminated.getCount() == 0) {
        throw new IOException(array.name() + " is read-only or being stopped");
      }
      if (pendingScrub != null) {
        throw new IOException("a check or repair of " + array.name() + " is already in progress");
      }
      pendingScrub = request;
      scrubCancelled = false;
      changed.signalAll();
    } finally {
      lock.unlock();
    }
    BackgroundTasks.onCompletion(request.result(), (_, _) -> cancelIfPending(request));
    return request.result();
  }

  /** Ends a scrub whose future has been cancelled or has timed out. */
  private void cancelIfPending(ScrubRequest request) {
    updateAndSignal(() -> scrubCancelled |= request.equals(pendingScrub));
  }

  /** Ends the current check or repair. Does nothing if there is none. */
  public void cancelScrub() {
    updateAndSignal(() -> scrubCancelled = pendingScrub != null);
  }

  /** Stops the current action at a safe point, saves its progress, and stops the thread. */
  @Internal
  @Override
  public void close() {
    updateAndSignal(() -> {
      stopping = true;
      if (permitWaiter != null) {
        permitWaiter.interrupt();
      }
    });
    boolean interrupted = false;
    while (true) {
      try {
        terminated.await();
        break;
      } catch (InterruptedException e) {
        interrupted = true;
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  private void wake() {
    updateAndSignal(() -> woken = true);
  }

  private void updateAndSignal(Runnable change) {
    lock.lock();
    try {
      change.run();
      changed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  private <T> T locked(Supplier<T> query) {
    lock.lock();
    try {
      return query.get();
    } finally {
      lock.unlock();
    }
  }

  private void run() {
    try {
      while (awaitWork()) {
        try {
          runNextAction();
        } catch (RuntimeException | Error e) {
          // Keep running, because a shortage of memory or threads is temporary.
          LOG.log(Level.ERROR, "sync of " + array.name() + " failed", e);
          failPendingScrub(new IOException("the check or repair failed: " + e, e));
          backOffFor(RETRY_DELAY_NANOS);
          checksumAction.pause();
          conversionAction.pause();
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      failPendingScrub(new IOException(array.name() + " was stopped"));
      terminated.countDown();
    }
  }

  private void failPendingScrub(IOException cause) {
    lock.lock();
    try {
      if (pendingScrub != null) {
        pendingScrub.result().completeExceptionally(cause);
        pendingScrub = null;
      }
    } finally {
      lock.unlock();
    }
  }

  /** Waits for work. Returns false when the thread has to stop. */
  private boolean awaitWork() throws InterruptedException {
    lock.lock();
    try {
      while (!stopping) {
        if (!paused && (isCopyDue() || pendingScrub != null || areChecksumsDue())) {
          return true;
        }
        long remainingNanos = retryAt - env.ticker().read();
        if (backingOff && !paused && remainingNanos > 0) {
          env.await(lock, changed, remainingNanos);
        } else {
          changed.await();
        }
      }
      return false;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns whether the thread should start copying data between members. After a failed pass, the
   * next one starts only when the thread is woken or the retry delay has passed. The caller must
   * hold the lock.
   */
  private boolean isCopyDue() {
    boolean tooEarly = backingOff && !woken && env.ticker().read() < retryAt;
    if (tooEarly || array.sync().isHeld()) {
      return false;
    }
    return woken || !hasNothingToCopy();
  }

  private boolean areChecksumsDue() {
    return !array.sync().isHeld() && hasNothingToCopy() && hasChecksumWork();
  }

  /** Returns whether the computation of checksums has to yield to other work. */
  boolean isOtherWorkWaiting() {
    return locked(() -> pendingScrub != null || array.sync().isHeld() || !hasNothingToCopy());
  }

  /** Returns whether a scrub has to yield to a resync or rebuild. */
  boolean isCopyWaiting() {
    return locked(() -> isCopyDue() && !hasNothingToCopy());
  }

  private void runNextAction() throws InterruptedException {
    ScrubRequest request;
    boolean copyDue;
    lock.lock();
    try {
      request = pendingScrub;
      copyDue = isCopyDue();
      if (copyDue) {
        woken = false;
        backingOff = false;
      }
    } finally {
      lock.unlock();
    }
    boolean checksumsOnly = request == null && hasNothingToCopy();
    if (checksumsOnly && !areChecksumsDue()) {
      return;
    }
    ClusterPort.Permit acquired;
    boolean converts = checksumsOnly && !checksumAction.isDue();
    try {
      if (converts && !conversionAction.prepare()) {
        return;
      }
      acquired = acquirePermit(checksumsOnly);
    } catch (IOException e) {
      logAndBackOff("sync", e);
      // Fail the scrub request, because a pending request would be retried immediately.
      if (request != null) {
        fail(request, e);
      }
      return;
    }
    try (ClusterPort.Permit permit = acquired) {
      array.checksums().work().beginTurn();
      // Other nodes do not wait for a node that holds the permit for computing checksums, so a copy
      // must obtain a resync permit instead.
      copyDue &= !checksumsOnly;
      Optional<SyncCopyPass> pass = copyDue ? array.sync().begin() : Optional.empty();
      if (pass.isPresent()) {
        copy(
            new ResyncOrRebuildPass(
                pass.get(), new HoleFinder(array.scrubbing()), permit, newLimiter(), this, env));
      } else if (copyDue && !hasNothingToCopy()) {
        backOffFor(RECHECK_DELAY_NANOS);
      } else if (request != null) {
        scrub(request, permit);
      } else if (converts && areChecksumsDue()) {
        convertChecksums(permit);
      } else if (areChecksumsDue() && checksumAction.isDue()) {
        computeChecksums(permit);
      }
    } catch (IOException e) {
      logAndBackOff("sync", e);
    }
  }

  /**
   * Computes missing checksums. Listeners are not notified, because on a clustered array this
   * method runs repeatedly.
   */
  private void computeChecksums(ClusterPort.Permit permit)
      throws IOException, InterruptedException {
    updateAndSignal(() -> currentAction = checksumAction);
    try (Closeable _ = array.checksums().work()::endTurn) {
      checksumAction.run(permit);
    } finally {
      updateAndSignal(() -> currentAction = null);
    }
  }

  /** Runs one turn of the conversion. An error does not delay the other actions. */
  private void convertChecksums(ClusterPort.Permit permit) throws InterruptedException {
    updateAndSignal(() -> currentAction = conversionAction);
    try {
      conversionAction.run(permit);
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "the conversion of the checksums of {0} was interrupted, and will be retried: {1}",
          array.name(),
          e.getMessage());
      conversionAction.pause();
    } finally {
      updateAndSignal(() -> currentAction = null);
    }
  }

  /**
   * Waits until no other node runs a conflicting action, and returns the permit to run this node's
   * action. {@link #close} interrupts the wait.
   */
  private ClusterPort.Permit acquirePermit(boolean checksumsOnly)
      throws IOException, InterruptedException {
    lock.lock();
    try {
      if (stopping) {
        throw new InterruptedException("stopped");
      }
      permitWaiter = Thread.currentThread();
    } finally {
      lock.unlock();
    }
    try {
      return checksumsOnly
          ? cluster.beginFill()
          : hasNothingToCopy() ? cluster.beginCheck() : cluster.beginResync();
    } finally {
      lock.lock();
      try {
        permitWaiter = null;
        var _ = Thread.interrupted(); // The main loop detects any request to stop.
      } finally {
        lock.unlock();
      }
    }
  }

  private void copy(ResyncOrRebuildPass action) throws InterruptedException {
    beginAction(action, action.name());
    String outcome = "interrupted";
    try (Closeable _ = array.checksums().work()::endTurn) {
      outcome = action.run() ? "done" : "interrupted";
    } catch (IOException e) {
      outcome = "failed: " + e.getMessage();
      logAndBackOff(action.name(), e);
    } finally {
      endAction(action.name(), outcome);
    }
  }

  private void scrub(ScrubRequest request, ClusterPort.Permit permit) throws InterruptedException {
    ScrubAction action = request.action();
    beginAction(action, action.name());
    String outcome = "interrupted";
    try {
      Optional<ScrubReport> report;
      try (Closeable _ = array.checksums().work()::endTurn) {
        report = action.run(permit);
      }
      if (report.isPresent()) {
        outcome = report.get().complete() ? "done" : "interrupted";
        clearPendingScrub();
        request.result().complete(report.get());
      }
    } catch (IOException e) {
      outcome = "failed: " + e.getMessage();
      fail(request, e);
    } finally {
      endAction(action.name(), outcome);
    }
  }

  private void fail(ScrubRequest request, IOException cause) {
    clearPendingScrub();
    request.result().completeExceptionally(cause);
  }

  private void clearPendingScrub() {
    updateAndSignal(() -> {
      pendingScrub = null;
      scrubCancelled = false;
    });
  }

  private void beginAction(Action action, String name) {
    updateAndSignal(() -> currentAction = action);
    array.happened(new ArrayEvent.SyncStarted(name));
  }

  private void endAction(String name, String outcome) {
    updateAndSignal(() -> currentAction = null);
    array.happened(new ArrayEvent.SyncFinished(name, outcome));
  }

  private void logAndBackOff(String what, IOException cause) {
    LOG.log(Level.WARNING, "{0} of {1} failed: {2}", what, array.name(), cause.getMessage());
    checksumAction.pause();
    conversionAction.pause();
    backOffFor(RETRY_DELAY_NANOS);
  }

  private void backOffFor(long nanos) {
    updateAndSignal(() -> {
      backingOff = true;
      retryAt = env.ticker().read() + nanos;
    });
  }

  /**
   * Sleeps for the time that the rate limiter requires. If the operator has paused the action, the
   * sleep lasts until the operator resumes it. On a clustered array, a pause ends the sleep
   * instead; see {@link #mustYieldForPause}. The sleep ends early if other work, such as a repair,
   * is waiting for this action.
   *
   * @param limits the speed limits that were used to compute the sleep time; the sleep ends if the
   *     limits change
   * @return false if the action has to end
   */
  boolean throttle(long nanos, SyncSpeed limits, boolean scrub, ClusterPort.Permit permit)
      throws InterruptedException {
    lock.lock();
    try {
      long end = env.ticker().read() + nanos;
      long left = nanos;
      while (!shouldStop(scrub)
          && !array.sync().isHeld()
          && !permit.isWanted()
          && !mustYieldForPause()
          && !(isConverting() && isOtherWorkWaiting())
          && (paused || (left > 0 && limits.equals(speed)))) {
        env.await(
            lock, changed, paused ? POLL_INTERVAL_NANOS : Math.min(left, POLL_INTERVAL_NANOS));
        left = end - env.ticker().read();
      }
      sleptNanos.addAndGet(nanos - left);
      return !shouldStop(scrub);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns whether the running sync action must end because an operator has paused it on this
   * node. On a clustered array, a paused action has to end so that other nodes can copy data in the
   * meantime. A paused conversion has to end so that other arrays can be converted.
   */
  boolean mustYieldForPause() {
    return (cluster.isShared() || isConverting()) && isPaused();
  }

  private boolean shouldStop(boolean scrub) {
    return stopping || (scrub && scrubCancelled);
  }

  /**
   * Returns the announcer through which an action informs other nodes of its resync windows. For an
   * array that is not shared, the announcer does nothing.
   */
  ResyncWindowAnnouncer newWindowAnnouncer(
      ClusterPort.Permit permit,
      ResyncWindowAnnouncer.Lookahead lookahead,
      LongSupplier minSectors) {
    return cluster.isShared()
        ? new ResyncWindowAnnouncer.Clustered(permit, lookahead, minSectors, env)
        : new ResyncWindowAnnouncer.None();
  }

  /**
   * The number of ranges that are copied or compared in parallel, unless the minimum speed needs
   * more.
   */
  static final int PARALLELISM = 4;

  static long totalSectors(List<SectorRange> ranges) {
    return ranges.stream().mapToLong(SectorRange::length).sum();
  }
}

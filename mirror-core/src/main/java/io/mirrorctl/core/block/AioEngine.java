package io.mirrorctl.core.block;

import io.mirrorctl.core.block.AioContext.ContextPool;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.RejectedExecutionException;

/**
 * The engine that submits direct I/O to the kernel in batches, using Linux AIO. One engine thread
 * normally delivers the completions. A submitting thread may instead wait for its own completions
 * and deliver them; see {@linkplain Batch#submitAndDeliver submitAndDeliver}.
 *
 * <p>A killed process does not finish exiting until the kernel has completed the submitted
 * requests. The process therefore keeps its file locks until all of its writes have completed.
 *
 * <p>Threading: thread-safe.
 */
public final class AioEngine implements Closeable {
  private static final System.Logger LOG = System.getLogger(AioEngine.class.getName());

  /**
   * The maximum number of requests in flight in this process. By default a host allows 65,536
   * requests for all processes together, and other processes may have reserved some of them.
   */
  private static final int MAX_REQUESTS = 2048;

  private static final int MIN_REQUESTS = 128;

  /**
   * The maximum time in nanoseconds to wait for a second I/O completion after the first. The wait
   * is worthwhile because the two copies of a mirrored write complete at about the same time.
   */
  private static final long COALESCE_NANOS = 200_000;

  /**
   * The maximum time that a thread waits for its own requests before another thread takes over the
   * wait. Most requests complete within this time.
   */
  private static final long OWN_WAIT_NANOS = 20_000_000;

  private final AioContext.Listener completionListener = this::complete;
  private final AioContext sharedContext;
  private final ContextPool waitingPool = new ContextPool(16, 64);
  private final ContextPool pollingPool = new ContextPool(512, 8);
  private final Env env;
  private volatile boolean closing;

  /**
   * The process-wide engine, or empty until it is first needed. Because the engine starts lazily,
   * simulations never use the host's AIO capacity.
   */
  private static volatile Optional<AioEngine> processEngine = Optional.empty();

  private final AioRequestTable requestTable;

  /**
   * The batches that are currently being submitted and that would need a helper thread if their
   * submission blocked.
   */
  private final Set<AioBatch> submittingBatches = ConcurrentHashMap.newKeySet();

  /** A callback for the completion of one request. */
  interface Completion {
    /** Called with the number of bytes transferred, or the negated errno. */
    void onCompleted(int result);
  }

  /**
   * The result of {@link #deliverSome}, which indicates whether any completions are still
   * undelivered.
   */
  enum Remaining {
    NONE,
    /** More completions remain for the next call. */
    MORE,
    /** Another thread has taken over and will deliver the remaining completions. */
    HANDED_OFF
  }

  private AioEngine(AioContext sharedContext, Env env) {
    this.sharedContext = sharedContext;
    this.requestTable = new AioRequestTable(sharedContext.maxRequests());
    this.env = env;
  }

  /**
   * Starts an engine with its own completion thread.
   *
   * @throws DeviceException if this host does not allow Linux AIO or a new thread, or other
   *     programs have used up its AIO capacity
   */
  public static AioEngine start(Env env) throws DeviceException {
    var engine = new AioEngine(createLargestContext(), env);
    try {
      env.io().execute(engine::runCompletionLoop);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      engine.close();
      throw new DeviceException(
          IoFailure.OTHER, "no thread is available to receive I/O completions", noThread);
    }
    return engine;
  }

  /** Creates the largest context that the host's remaining AIO capacity allows. */
  private static AioContext createLargestContext() throws DeviceException {
    for (int requests = MAX_REQUESTS; requests > MIN_REQUESTS; requests /= 2) {
      try {
        return new AioContext(requests);
      } catch (DeviceException refused) {
        LOG.log(
            Level.DEBUG,
            "cannot set up Linux AIO for {0} requests: {1}",
            requests,
            refused.getMessage());
      }
    }
    return new AioContext(MIN_REQUESTS);
  }

  /** Returns an empty batch for threads that must not block. */
  public Batch batch() {
    return new AioBatch(this, false);
  }

  /**
   * Returns an empty batch that accepts writes to regular files as well as to block devices. The
   * batch's {@link Batch#submit} method may block for as long as a file system is frozen. Call
   * {@link #assistBlockedThreads} periodically, so that a blocked submission does not delay the
   * requests to other disks.
   */
  public Batch blockingBatch() {
    return new AioBatch(this, true);
  }

  /** Returns the process-wide engine, or empty if this host does not allow Linux AIO. */
  public static Optional<AioEngine> ofProcess() {
    return Shared.ENGINE;
  }

  /**
   * Returns the reason why there is no {@linkplain #ofProcess process-wide engine}, or empty if
   * there is one.
   */
  public static Optional<String> unavailableReason() {
    return Shared.UNAVAILABLE_REASON;
  }

  /**
   * Finds threads that are blocked on a disk, and hands their work to helper threads. A thread
   * counts as blocked if it has been waiting for the same disk since the previous call of this
   * method. A helper thread submits the blocked thread's remaining requests and delivers the
   * completions.
   */
  public void assistBlockedThreads() {
    for (AioBatch batch : submittingBatches) {
      if (batch.isBlocked()) {
        try {
          env.io()
              .execute(() -> {
                batch.deliverAvailable(completionListener);
                var rest = new AioBatch(this, true);
                batch.moveUnsubmittedTo(rest);
                rest.submit();
              });
        } catch (RejectedExecutionException | OutOfMemoryError noThread) {
          LOG.log(
              Level.WARNING, "no thread is available to run the queued disk requests", noThread);
        }
      }
    }
  }

  /**
   * Calls {@link #assistBlockedThreads} on the process-wide engine, if that engine has been
   * started.
   */
  public static void assistBlockedThreadsOfProcess() {
    processEngine.ifPresent(AioEngine::assistBlockedThreads);
  }

  Set<AioBatch> submittingBatches() {
    return submittingBatches;
  }

  /** The holder of the process-wide engine, which lasts as long as the process. */
  private static final class Shared {
    private static final Optional<AioEngine> ENGINE;
    private static final Optional<String> UNAVAILABLE_REASON;

    static {
      Optional<String> refusal = Optional.empty();
      try {
        processEngine = Optional.of(start(Env.system()));
        LOG.log(Level.INFO, "disk I/O uses Linux AIO");
      } catch (DeviceException e) { // Rethrowing would permanently prevent all I/O in this process.
        refusal = Optional.of(e.getMessage());
        LOG.log(
            Level.WARNING,
            "disk I/O uses threads because Linux AIO is unavailable: {0}",
            e.getMessage());
      }
      ENGINE = processEngine;
      UNAVAILABLE_REASON = refusal;
    }

    private static final ThreadLocal<Optional<Batch>> BATCH =
        ThreadLocal.withInitial(() -> ENGINE.map(AioEngine::batch));
    private static final ThreadLocal<Batch> BLOCKING_BATCH =
        ThreadLocal.withInitial(
            () -> ENGINE.map(AioEngine::blockingBatch).orElseGet(Batch::withoutFiles));
  }

  /**
   * Returns the calling thread's own batch. The caller must leave the batch empty after use. A
   * virtual thread is too short-lived to own a batch, so it gets a simpler batch that cannot submit
   * file I/O.
   *
   * @return the batch, or empty if this host does not allow Linux AIO
   */
  public static Optional<Batch> threadBatch() {
    return Thread.currentThread().isVirtual()
        ? Optional.of(Batch.withoutFiles())
        : Shared.BATCH.get();
  }

  /**
   * Returns the I/O batch that belongs to the calling thread. Like a batch from {@link
   * #blockingBatch}, the returned batch can block the calling thread. The caller must leave the
   * batch empty after use. File I/O can be added to the batch only on a platform thread, and only
   * if Linux AIO is available.
   */
  public static Batch blockingThreadBatch() {
    return Thread.currentThread().isVirtual() ? Batch.withoutFiles() : Shared.BLOCKING_BATCH.get();
  }

  /** Returns the shared AIO context, whose completions are delivered by the engine's thread. */
  AioContext sharedContext() {
    return sharedContext;
  }

  /**
   * Returns the pool of AIO contexts for threads that submit a few requests and then wait for all
   * of them.
   */
  ContextPool waitingPool() {
    return waitingPool;
  }

  /**
   * Returns the pool of AIO contexts for threads that keep many requests in flight and poll for
   * their completions.
   */
  ContextPool pollingPool() {
    return pollingPool;
  }

  AioRequestTable requestTable() {
    return requestTable;
  }

  /**
   * Runs the completion callback of a request that has finished or was never started. This method
   * never throws, because the caller has more completions to deliver.
   */
  void complete(int slot, int result) {
    try {
      requestTable.remove(slot).completion().onCompleted(result);
    } catch (RuntimeException | Error e) {
      IoCompletionGroup.logFailure("the completion callback of a request failed", e);
    }
    if (requestTable.free(slot) == 0 && closing) {
      synchronized (requestTable) {
        requestTable.notifyAll();
      }
    }
  }

  private void runCompletionLoop() {
    var coalescer = new CompletionCoalescer();
    int count;
    do {
      int wanted = coalescer.completionsToAwait(sharedContext.inFlight());
      count = sharedContext.deliver(wanted, wanted > 1 ? COALESCE_NANOS : 0, completionListener);
      coalescer.recordResult(wanted, count);
    } while (count >= 0 || Errno.EINTR.is(count));
  }

  /**
   * Delivers the completions from the calling thread's own AIO context. Slow requests are left to
   * another thread, so that a slow disk cannot block the calling thread.
   */
  void deliverOwn(AioContext context, ContextPool pool) {
    if (context.deliverAll(OWN_WAIT_NANOS, completionListener)) {
      pool.release(context);
    } else {
      deliverOnOtherThread(context, pool);
    }
  }

  /**
   * Delivers some I/O completions from an AIO context that belongs to the {@link #pollingPool}
   * pool. The calling thread must be the thread that submitted the requests. If no completion
   * arrives in time, another thread takes over the wait.
   *
   * @param timeoutNanos how long to wait for a completion
   * @return the state of the remaining completions. The caller keeps the context only if the result
   *     is {@code MORE}
   */
  Remaining deliverSome(AioContext context, long timeoutNanos) {
    int inFlight = context.inFlight();
    // Only a thread that has nothing else to do may wait for several completions.
    int wanted = timeoutNanos > COALESCE_NANOS ? CompletionCoalescer.idealCount(inFlight) : 1;
    int delivered = wanted > 1 ? context.deliver(wanted, COALESCE_NANOS, completionListener) : 0;
    if (delivered == 0 && inFlight > 0) {
      delivered = context.deliver(1, timeoutNanos, completionListener);
    }
    if (context.inFlight() == 0) {
      pollingPool.release(context);
      return Remaining.NONE;
    }
    if (delivered != 0) {
      return Remaining.MORE;
    }
    deliverOnOtherThread(context, pollingPool);
    return Remaining.HANDED_OFF;
  }

  /**
   * Hands the AIO context to another thread, which delivers the completions of all its requests in
   * flight.
   */
  void deliverOnOtherThread(AioContext context, ContextPool pool) {
    env.ioWhenPossible(() -> {
      boolean _ = context.deliverAll(0, completionListener);
      pool.release(context);
    });
  }

  /**
   * Waits until no request is in flight. New requests must not be started after this method is
   * called.
   */
  @Override
  public void close() {
    closing = true;
    synchronized (requestTable) {
      boolean interrupted = false;
      while (requestTable.usedCount() > 0) {
        try {
          requestTable.wait();
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
    waitingPool.close();
    pollingPool.close();
    sharedContext.destroy(); // This stops the completion thread.
  }

  /**
   * A policy that decides how many I/O completions to collect in each wait. A mirrored write
   * produces two completions at about the same time. If many requests are in flight, delivering
   * several completions together costs no more than delivering one. Waiting for several completions
   * can take a long time if one of the disks is slow. After a timeout, the policy temporarily
   * delivers completions one by one. Each further timeout extends this period of one-by-one
   * delivery.
   *
   * <p>Threading: confined to one thread.
   */
  static final class CompletionCoalescer {
    /**
     * The maximum backoff after a timeout, as a number of waits in which completions are not
     * coalesced. Each of those waits is for a single completion.
     */
    private static final int MAX_SKIPPED_WAITS = 1023;

    /**
     * The backoff that applies after the next timeout: the number of waits in which completions
     * will not be coalesced.
     */
    private int backoff = 1;

    private int waitsToSkip;

    /**
     * Returns the number of completions to wait for now, given the number of requests in flight.
     */
    int completionsToAwait(int requests) {
      int wanted = idealCount(requests);
      if (wanted > 1 && waitsToSkip > 0) {
        waitsToSkip--;
        return 1;
      }
      return wanted;
    }

    /**
     * Records the outcome of a wait: the number of I/O completions that were awaited, and the
     * number that arrived.
     */
    void recordResult(int wanted, int count) {
      if (wanted <= 1) {
        return;
      }
      if (count >= wanted) {
        backoff = Math.max(1, backoff / 2);
      } else {
        waitsToSkip = backoff;
        backoff = Math.min(MAX_SKIPPED_WAITS, 2 * backoff + 1);
      }
    }

    /**
     * Returns the number of I/O completions to collect in one wait, given the number of requests in
     * flight. The calculation assumes that all requests take about the same time.
     */
    static int idealCount(int requests) {
      return requests == 2 ? 2 : Math.clamp(requests / 4, 1, 8);
    }
  }
}

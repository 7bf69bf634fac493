package io.mirrorctl.cluster;

import com.google.common.collect.Maps;
import io.mirrorctl.cluster.MemberDiskPathProber.Reachability;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;

/**
 * Determines why a client's request on this node has failed on every in-sync member. If this node
 * has lost its paths to the disks, the node abandons (stops using) the array. The node can abandon
 * the array only after all its requests to the members have returned. If requests to the members
 * hang, the node halts after 35 s.
 *
 * <p>Threading: safe to call from any thread.
 */
final class DiskPathFailureDiagnoser {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(DiskPathFailureDiagnoser.class);

  /**
   * How long a diagnosis is cached. Nothing is cached if every disk responded on the first attempt.
   */
  private static final Duration RESULT_TTL = Duration.ofSeconds(2);

  /**
   * How long this node waits for the other nodes to reply. The reply can be slow if a dead node has
   * not been fenced yet.
   */
  private static final Duration TIMEOUT = Duration.ofSeconds(15);

  private static final long RETRY_WINDOW_MILLIS = Duration.ofMinutes(1).toMillis();

  private static final Reachability REACHED_IMMEDIATELY = new Reachability.Reached(true);

  private final BitmapSlotLocks slots;
  private final ArrayTokenLock token;
  private final ArrayMessageHandler messageHandler;
  private final DiskPathFailureCheck pathCheck;
  private final Env env;

  /**
   * The future result of the next probe, if one has been requested but has not started yet. Guarded
   * by this.
   */
  private Optional<CompletableFuture<RetryDiagnosis>> queuedProbe = Optional.empty();

  /** Whether a probe is in progress. Guarded by this. */
  private boolean probing;

  /**
   * The cached result of the last probe, which says whether and where a failed request can be
   * retried. Empty if there is no diagnosis. Guarded by this.
   */
  private Optional<RetryDiagnosis> cachedDiagnosis = Optional.empty();

  /**
   * The time at which this node first asked clients to retry because of a brief disk outage.
   * Guarded by this.
   */
  private long firstRetryMillis;

  /** The last time at which clients were asked to retry. Guarded by this. */
  private long lastRetryMillis;

  DiskPathFailureDiagnoser(
      BitmapSlotLocks slots,
      ArrayTokenLock token,
      ArrayMessageHandler messageHandler,
      DiskPathFailureCheck pathCheck,
      Env env) {
    this.slots = slots;
    this.token = token;
    this.messageHandler = messageHandler;
    this.pathCheck = pathCheck;
    this.env = env;
    this.lastRetryMillis = env.millis() - RETRY_WINDOW_MILLIS;
  }

  /** Returns whether this node is abandoning the array or has abandoned it. */
  boolean isAbandoned() {
    return pathCheck.isAbandoned();
  }

  /**
   * Determines where a failed client request could still succeed: on this node, on another node, or
   * nowhere. The result applies to the requests that failed before this call.
   */
  CompletableFuture<RetryDiagnosis> diagnose() {
    if (!pathCheck.isEnabled() || isAbandoned()) {
      return CompletableFuture.completedFuture(
          isAbandoned() ? RetryDiagnosis.RETRY_ELSEWHERE : RetryDiagnosis.NO_RETRY);
    }
    CompletableFuture<RetryDiagnosis> answer = requestProbe().copy();
    Future<?> timeoutTask =
        env.after(
            TIMEOUT,
            () -> {
              onTimeout();
              answer.complete(RetryDiagnosis.RETRY_NOW);
            });
    return answer.whenComplete((_, _) -> timeoutTask.cancel(false));
  }

  private synchronized CompletableFuture<RetryDiagnosis> requestProbe() {
    if (cachedDiagnosis.isPresent()) {
      return CompletableFuture.completedFuture(cachedDiagnosis.get());
    }
    CompletableFuture<RetryDiagnosis> probe = queuedProbe.orElseGet(CompletableFuture::new);
    queuedProbe = Optional.of(probe);
    if (!probing) {
      startProbe();
    }
    return probe;
  }

  /**
   * Records that the other nodes have not replied to the current probe in time. Until the probe
   * ends, new callers of {@link #diagnose} immediately receive {@link RetryDiagnosis#RETRY_NOW}.
   */
  private synchronized void onTimeout() {
    if (probing) {
      cachedDiagnosis = Optional.of(RetryDiagnosis.RETRY_NOW);
    }
  }

  /** Starts a probe. The caller must hold this object's monitor. */
  private void startProbe() {
    probing = true;
    try {
      env.io().execute(this::run);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      LOG.log(Level.WARNING, "cannot probe the members: {0}", noThread.toString());
      probing = false;
      takeQueuedProbe().complete(RetryDiagnosis.RETRY_NOW);
    }
  }

  private synchronized CompletableFuture<RetryDiagnosis> takeQueuedProbe() {
    CompletableFuture<RetryDiagnosis> probe = queuedProbe.orElseThrow();
    queuedProbe = Optional.empty();
    return probe;
  }

  private void run() {
    CompletableFuture<RetryDiagnosis> probe = takeQueuedProbe();
    Optional<RetryDiagnosis> found = Optional.empty();
    try {
      found = probeMembers();
    } catch (IOException | RuntimeException | OutOfMemoryError e) {
      LOG.log(Level.WARNING, "cannot probe the members: {0}", e.toString());
      found = Optional.of(RetryDiagnosis.RETRY_NOW);
    } finally {
      Optional<RetryDiagnosis> diagnosis =
          isAbandoned() ? Optional.of(RetryDiagnosis.RETRY_ELSEWHERE) : found;
      probe.complete(diagnosis.orElse(RetryDiagnosis.NO_RETRY));
      finishProbe(diagnosis).ifPresent(later -> later.complete(diagnosis.orElseThrow()));
    }
  }

  /**
   * Records the end of a probe. If another probe is queued and can reuse the result, this method
   * returns the queued probe's future. The caller must complete that future.
   */
  private synchronized Optional<CompletableFuture<RetryDiagnosis>> finishProbe(
      Optional<RetryDiagnosis> diagnosis) {
    probing = false;
    cachedDiagnosis = diagnosis;
    if (diagnosis.isPresent()) {
      Future<?> _ = env.after(RESULT_TTL, this::clearCache);
      return queuedProbe.map(_ -> takeQueuedProbe());
    }
    if (queuedProbe.isPresent()) {
      startProbe();
    }
    return Optional.empty();
  }

  private synchronized void clearCache() {
    cachedDiagnosis = Optional.empty();
  }

  /** Probes the members. Returns an empty result if every member responds to the first attempt. */
  private Optional<RetryDiagnosis> probeMembers() throws IOException {
    Optional<ArrayControl> array = messageHandler.control();
    Map<Integer, Reachability> found =
        array.isEmpty() ? Map.of() : pathCheck.probeMembers(array.get());
    Set<Integer> affected =
        Maps.filterValues(found, reach -> !reach.equals(REACHED_IMMEDIATELY)).keySet();
    if (affected.isEmpty()) {
      return Optional.empty();
    }
    Set<Integer> unreached = DiskPathFailureCheck.unreachableMembers(found);
    Set<Integer> unreachableFromAll =
        unreached.isEmpty() || slots.peerSlots().isEmpty()
            ? unreached
            : findUnreachableFromAll(unreached);
    if (!array.get().canDoWithout(unreachableFromAll)) {
      return Optional.of(RetryDiagnosis.RETRY_LATER);
    }
    boolean isAnyBack = !unreachableFromAll.containsAll(affected);
    return Optional.of(
        isAnyBack && mayRetry() ? RetryDiagnosis.RETRY_NOW : RetryDiagnosis.NO_RETRY);
  }

  /**
   * Returns whether clients should retry requests that failed during a brief disk outage. Retries
   * are allowed for only one minute after the first retry. Without a time limit, a request that
   * triggers a disk outage on every attempt would be retried forever. After a minute without
   * retries, a new failure is assumed to have a different cause.
   */
  private synchronized boolean mayRetry() {
    long now = env.millis();
    if (now - lastRetryMillis >= RETRY_WINDOW_MILLIS) {
      firstRetryMillis = now;
    }
    boolean allowed = now - firstRetryMillis < RETRY_WINDOW_MILLIS;
    if (allowed) {
      lastRetryMillis = now;
    }
    return allowed;
  }

  /**
   * Queries the other nodes, and returns the members that no node can reach.
   *
   * @param unreached the members that this node cannot reach. If there are no other nodes, this set
   *     is returned unchanged
   */
  private Set<Integer> findUnreachableFromAll(Set<Integer> unreached) throws IOException {
    try (ArrayTokenLock.Handle held = token.acquireForMemberChange()) {
      return held.peerSlots().isEmpty()
          ? unreached
          : pathCheck.check(held, messageHandler.control(), Set.of());
    }
  }

  /**
   * A diagnosis of whether a request that failed on this node is worth retrying. Each constant
   * states which nodes might still be able to execute the request.
   */
  enum RetryDiagnosis {
    /** No node can execute the request, because the disks have responded and rejected it. */
    NO_RETRY,
    /**
     * No disk that has all the data is currently reachable. Any node can execute the request once
     * the disks are reachable again.
     */
    RETRY_LATER,
    /**
     * A retry of the request might succeed, either on this node or on another node. Either the
     * paths to the disks were lost only briefly, or the cause of the failure is unknown.
     */
    RETRY_NOW,
    /**
     * Another node can execute the request. This node stops using the array, but the other node
     * keeps using it.
     */
    RETRY_ELSEWHERE
  }
}

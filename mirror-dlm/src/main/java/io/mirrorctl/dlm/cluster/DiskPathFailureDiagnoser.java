package io.mirrorctl.dlm.cluster;

import com.google.common.collect.Maps;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.MemberDiskPathProber.Reachability;
import io.mirrorctl.dlm.log.DlmLogger;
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
 * Determines why no in-sync member could execute a client's request on this node. If this node has
 * lost its paths to the disks, the node abandons the array. The node can abandon the array only
 * after all its requests to the members have returned. If requests to the members hang, the node
 * halts after 35 s.
 *
 * <p>Threading: safe to call from any thread.
 */
final class DiskPathFailureDiagnoser {
  private static final System.Logger LOG = DlmLogger.of(DiskPathFailureDiagnoser.class);

  /** How long a probe result is cached if the probe did not reach every member. */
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
  private final ArrayMessageHandler inbox;
  private final DiskPathFailureCheck paths;
  private final Env env;

  /** The probe that has not started yet. Guarded by this. */
  private Optional<CompletableFuture<Outlook>> next = Optional.empty();

  /** Whether a probe is in progress. Guarded by this. */
  private boolean busy;

  /**
   * The cached result of the last probe, which says whether and where a failed request can be retried. Empty if there is no diagnosis. Guarded by this.
   */
  private Optional<Outlook> known = Optional.empty();

  /**
   * The time at which this node began asking clients to retry the requests that failed during a
   * brief disk outage. Guarded by this.
   */
  private long repeatedSince;

  /** The last time at which clients were asked to retry. Guarded by this. */
  private long repeatedLast;

  DiskPathFailureDiagnoser(
      BitmapSlotLocks slots,
      ArrayTokenLock token,
      ArrayMessageHandler inbox,
      DiskPathFailureCheck paths,
      Env env) {
    this.slots = slots;
    this.token = token;
    this.inbox = inbox;
    this.paths = paths;
    this.env = env;
    this.repeatedLast = env.millis() - RETRY_WINDOW_MILLIS;
  }

  /** Returns whether this node is abandoning the array or has abandoned it. */
  boolean isLost() {
    return paths.isLost();
  }

  /**
   * Determines where the failed requests could still succeed: on this node, on another node, or
   * nowhere. The result applies to the requests that failed before this call.
   */
  CompletableFuture<Outlook> diagnose() {
    if (!paths.areChecked() || isLost()) {
      return CompletableFuture.completedFuture(isLost() ? Outlook.ELSEWHERE : Outlook.NOBODY);
    }
    CompletableFuture<Outlook> answer = begun().copy();
    Future<?> limit =
        env.after(
            TIMEOUT,
            () -> {
              overdue();
              answer.complete(Outlook.AGAIN);
            });
    return answer.whenComplete((_, _) -> limit.cancel(false));
  }

  private synchronized CompletableFuture<Outlook> begun() {
    if (known.isPresent()) {
      return CompletableFuture.completedFuture(known.get());
    }
    CompletableFuture<Outlook> look = next.orElseGet(CompletableFuture::new);
    next = Optional.of(look);
    if (!busy) {
      begin();
    }
    return look;
  }

  /**
   * Records that the other nodes have not replied to the current probe in time. Until the probe
   * ends, new callers do not wait for it and immediately receive {@link Outlook#AGAIN}.
   */
  private synchronized void overdue() {
    if (busy) {
      known = Optional.of(Outlook.AGAIN);
    }
  }

  /** Starts a probe. The caller must hold the lock. */
  private void begin() {
    busy = true;
    try {
      env.io().execute(this::run);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      LOG.log(Level.WARNING, "cannot probe the members: {0}", noThread.toString());
      busy = false;
      take().complete(Outlook.AGAIN);
    }
  }

  private synchronized CompletableFuture<Outlook> take() {
    CompletableFuture<Outlook> look = next.orElseThrow();
    next = Optional.empty();
    return look;
  }

  private void run() {
    CompletableFuture<Outlook> look = take();
    Optional<Outlook> found = Optional.empty();
    try {
      found = probeMembers();
    } catch (IOException | RuntimeException | OutOfMemoryError e) {
      LOG.log(Level.WARNING, "cannot probe the members: {0}", e.toString());
      found = Optional.of(Outlook.AGAIN);
    } finally {
      Optional<Outlook> told = isLost() ? Optional.of(Outlook.ELSEWHERE) : found;
      look.complete(told.orElse(Outlook.NOBODY));
      ended(told).ifPresent(later -> later.complete(told.orElseThrow()));
    }
  }

  /**
   * Records the end of a probe. Returns the future of the next queued probe if the result of the
   * finished probe can also complete it.
   */
  private synchronized Optional<CompletableFuture<Outlook>> ended(Optional<Outlook> told) {
    busy = false;
    known = told;
    if (told.isPresent()) {
      Future<?> _ = env.after(RESULT_TTL, this::forget);
      return next.map(_ -> take());
    }
    if (next.isPresent()) {
      begin();
    }
    return Optional.empty();
  }

  private synchronized void forget() {
    known = Optional.empty();
  }

  /**
   * Probes the members. Returns an empty result if every member is reached on the first attempt.
   */
  private Optional<Outlook> probeMembers() throws IOException {
    Optional<ArrayControl> array = inbox.control();
    Map<Integer, Reachability> found = array.isEmpty() ? Map.of() : paths.reach(array.get());
    Set<Integer> away =
        Maps.filterValues(found, reach -> !reach.equals(REACHED_IMMEDIATELY)).keySet();
    if (away.isEmpty()) {
      return Optional.empty();
    }
    Set<Integer> unreached = DiskPathFailureCheck.unreached(found);
    Set<Integer> gone =
        unreached.isEmpty() || slots.members().isEmpty() ? unreached : reachedByNobody(unreached);
    if (!array.get().canDoWithout(gone)) {
      return Optional.of(Outlook.LATER);
    }
    boolean isAnyBack = !gone.containsAll(away);
    return Optional.of(isAnyBack && mayRetry() ? Outlook.AGAIN : Outlook.NOBODY);
  }

  /**
   * Returns whether clients should retry requests that failed during a brief disk outage. Retries
   * are allowed for only a minute. Without a time limit, a request that itself causes the outage
   * would be retried forever. After a minute without retries, a new failure is assumed to have a
   * different cause.
   */
  private synchronized boolean mayRetry() {
    long now = env.millis();
    if (now - repeatedLast >= RETRY_WINDOW_MILLIS) {
      repeatedSince = now;
    }
    boolean may = now - repeatedSince < RETRY_WINDOW_MILLIS;
    if (may) {
      repeatedLast = now;
    }
    return may;
  }

  /**
   * Queries the other nodes, and returns the members that no node can reach.
   *
   * @param unreached the members that this node cannot reach. The method returns this set if there
   *     are no other nodes
   */
  private Set<Integer> reachedByNobody(Set<Integer> unreached) throws IOException {
    try (ArrayTokenLock.Held held = token.takeAlone()) {
      return held.others().isEmpty() ? unreached : paths.check(held, inbox.control(), Set.of());
    }
  }

  /**
   * Whether a request that failed on this node can still succeed. Each constant states which nodes
   * may still be able to execute the request.
   */
  enum Outlook {
    /** No node can execute the request, because the disks have responded and rejected it. */
    NOBODY,
    /**
     * Any node can execute the request once the disks are back. No disk with all the data is
     * currently reachable.
     */
    LATER,
    /**
     * A retry of the request may succeed, on this node or on another node. Either the paths to the
     * disks were lost only briefly, or the cause of the failure is unknown.
     */
    AGAIN,
    /**
     * Another node can execute the request. This node stops using the array, but the other node
     * continues.
     */
    ELSEWHERE
  }
}

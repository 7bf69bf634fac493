package io.mirrorctl.dlm;

import static com.google.common.base.Preconditions.checkState;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.store.Bytes;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * The queue for one lock name within a process. It tracks the lock's local holders and its waiting
 * requests.
 *
 * <p>Two invariants provide mutual exclusion. First, the modes of the local holders are compatible
 * with each other. Second, the process holds the {@link PerProcessClusterLock} in a mode at least
 * as strong as that of every local holder. After every event, {@link #advance} downgrades the
 * {@link PerProcessClusterLock} to the mode that the local holders still need. The next request is
 * submitted only after that downgrade. If the cluster grants a request that has already been
 * withdrawn, the next downgrade undoes that grant.
 *
 * <p>A new request queues behind other processes even if this process already holds the lock in a
 * sufficient mode. Queuing every new request keeps local threads from starving other processes.
 *
 * <p>Callers and the lock manager's event loop both synchronize on this object. No method blocks or
 * runs application code.
 */
final class LocalLockQueue {
  private static final Duration DEADLOCK_RETRY_DELAY = Duration.ofMillis(100);

  private final String name;
  private final PerProcessClusterLock clusterLock;
  private final Loop loop;
  private final Env env;
  private final Set<LockHandle> holders = new HashSet<>();

  /**
   * The requests that are served first: mode conversions, value updates and null (NL) mode
   * requests.
   */
  private final Deque<LocalLockRequest> priority = new ArrayDeque<>();

  private final Deque<LocalLockRequest> waiting = new ArrayDeque<>();
  private final ReadLockCache readCache = new ReadLockCache();
  private CompletableFuture<Void> settled = CompletableFuture.completedFuture(null);
  private LockMode nodeMode = LockMode.NL;
  private @Nullable CompletableFuture<LockOutcome> operation;

  /**
   * The lock request that the current operation submitted. The field is null if the current
   * operation is a release or has been cancelled.
   */
  private @Nullable LockRequest submitted;

  /**
   * A request that this node will retry later, because waiting for it now would deadlock. The
   * request would wait for another process, which is itself waiting for this node to downgrade the
   * lock.
   */
  private @Nullable LockRequest deferred;

  private long acquisitions;
  private long acquisitionsAtLastEviction;
  private boolean advancing;
  private boolean ended;

  LocalLockQueue(String name, PerProcessClusterLock clusterLock, Loop loop, Env env) {
    this.name = name;
    this.clusterLock = clusterLock;
    this.loop = loop;
    this.env = env;
  }

  /** Queues a request to acquire the lock. Returns false if this queue is no longer in use. */
  synchronized boolean offer(LocalLockRequest request) {
    if (ended) {
      return false;
    }
    acquisitions++;
    readCache.onRequest(request.mode, env.millis());
    (request.mode == LockMode.NL ? priority : waiting).add(request);
    advance();
    return true;
  }

  /** Queues a lock holder's request to convert the lock or to update its value. */
  synchronized void change(LocalLockRequest request) throws LockLostException {
    LockHandle handle = request.handle;
    handle.checkHeld();
    checkState(
        requests().stream().noneMatch(other -> other.handle == handle),
        "another call on this handle of lock %s is in progress",
        name);
    readCache.drop();
    if (request.value == null && handle.mode().includes(request.mode)) {
      handle.onDowngraded(request.mode);
      request.granted.complete(true);
    } else if (priority.stream()
        .anyMatch(other -> blocks(handle, other) && blocks(other.handle, request))) {
      fail(request, new ConversionDeadlockException(name, request.mode));
    } else if (request.value != null) {
      priority.addFirst(request);
    } else {
      (handle.mode() == LockMode.NL ? waiting : priority).add(request);
    }
    advance();
  }

  synchronized CompletableFuture<Void> release(LockHandle handle) {
    holders.remove(handle);
    for (LocalLockRequest request : requests()) {
      if (request.handle == handle) {
        fail(request, new IllegalStateException("the handle of lock %s is closed".formatted(name)));
      }
    }
    advance();
    return settled;
  }

  /** Removes a request. Returns false if the request already has an outcome. */
  synchronized boolean withdraw(LocalLockRequest request) {
    boolean withdrawn = finish(request, false);
    advance();
    return withdrawn;
  }

  /**
   * Records that a request's timeout has passed. An expired request is still granted if the lock is
   * free. If the request would have to wait, it is withdrawn.
   */
  synchronized void expire(LocalLockRequest request) {
    request.expired = true;
    advance();
  }

  /**
   * Returns a future that completes once other processes can see all lock releases and request
   * cancellations made so far.
   */
  synchronized CompletableFuture<Void> settled() {
    return settled;
  }

  synchronized boolean conflictsLocally(LocalLockRequest request) {
    return holders.stream().anyMatch(holder -> blocks(holder, request));
  }

  /**
   * Notifies the holders that the lock has been lost. Within this process, the holders continue to
   * block other threads until they close their handles.
   */
  synchronized void notifyHoldersLost(String reason) {
    holders.forEach(holder -> holder.markLost(reason));
    for (LocalLockRequest request : requests()) {
      if (holders.contains(request.handle)) {
        fail(request, new LockLostException(name, reason));
      }
    }
    advance();
  }

  synchronized void end(String reason) {
    ended = true;
    holders.forEach(holder -> holder.markLost(reason));
    requests().forEach(request -> fail(request, new LockLostException(name, reason)));
    settled.complete(null);
  }

  /**
   * Releases the cluster-wide lock if it has not been used on this node since the last call.
   * Returns whether the queue can be discarded.
   */
  synchronized boolean retireIfIdle() {
    if (!ended && isUnused() && operation == null && acquisitions == acquisitionsAtLastEviction) {
      if (clusterLock.isOpen()) {
        readCache.drop();
        start(clusterLock.unlock(), null);
      } else {
        ended = true;
      }
    }
    acquisitionsAtLastEviction = acquisitions;
    return ended;
  }

  private boolean isUnused() {
    return holders.isEmpty() && priority.isEmpty() && waiting.isEmpty();
  }

  private void advance() {
    if (advancing) {
      // This call is reentrant because an operation completed immediately. The outer call continues
      // the loop below.
      return;
    }
    advancing = true;
    try {
      boolean progress = true;
      while (progress && !ended) {
        progress = step();
      }
    } finally {
      advancing = false;
    }
    if (!ended && operation != null && submitted == null && settled.isDone()) {
      settled = new CompletableFuture<>();
    }
  }

  /**
   * Performs one state transition of the queue, and returns whether another transition may be
   * possible.
   */
  private boolean step() {
    withdrawExpired();
    LockMode needed = neededMode();
    LocalLockRequest next = next();
    LockRequest wanted = next == null ? null : toClusterRequest(next);
    if (operation != null) {
      if (submitted != null && (needed != nodeMode || !submitted.equals(wanted))) {
        submitted = null;
        clusterLock.cancel(operation);
      }
      return false;
    }
    if (acquisitions == 1 && isUnused() && clusterLock.isOpen()) {
      // Unlocking without first converting to NL saves a commit for a name that is used only once.
      start(clusterLock.unlock(), null);
      return true;
    }
    if (needed != nodeMode) {
      start(clusterLock.convert(LockRequest.to(needed)), null);
      return true;
    }
    settled.complete(null);
    if (next == null || wanted.equals(deferred)) {
      return false;
    }
    Grant retained = readCache.grant();
    if (retained != null && next.mode == LockMode.PR) {
      admit(next, retained);
    } else if (retained != null) {
      readCache.drop();
    } else {
      start(clusterLock.convert(wanted), wanted);
    }
    return true;
  }

  /** Withdraws each expired request that is blocked by a local holder or by an earlier request. */
  private void withdrawExpired() {
    boolean behindWaiter = false;
    for (LocalLockRequest request : requests()) {
      if (request.expired && (behindWaiter || conflictsLocally(request))) {
        finish(request, false);
      }
      behindWaiter |= !request.expired;
    }
  }

  private LockMode neededMode() {
    LockMode needed = readCache.grant() == null ? LockMode.NL : LockMode.PR;
    for (LockHandle holder : holders) {
      needed = coveringMode(needed, holder.mode());
    }
    return needed;
  }

  /**
   * Returns the request to serve next. Returns null if no request is queued, or if the next request
   * must wait for a lock holder on this node.
   */
  private @Nullable LocalLockRequest next() {
    for (LocalLockRequest request : priority) {
      if (!conflictsLocally(request)) {
        return request;
      }
    }
    LocalLockRequest first = waiting.peek();
    return first != null && priority.isEmpty() && !conflictsLocally(first) ? first : null;
  }

  /**
   * Translates a local request into a request for the cluster-wide lock. The requested mode is
   * always at least as strong as the mode that this node already holds. If the grant arrives after
   * the caller has withdrawn its request, a downgrade is therefore enough to undo it.
   */
  private LockRequest toClusterRequest(LocalLockRequest request) {
    return new LockRequest(
        coveringMode(nodeMode, request.mode),
        Optional.ofNullable(request.value),
        Bytes.EMPTY,
        request.expired,
        !priority.contains(request));
  }

  private void start(CompletableFuture<LockOutcome> started, @Nullable LockRequest request) {
    operation = started;
    submitted = request;
    BackgroundTasks.onCompletion(
        started,
        (outcome, failure) ->
            onOperationComplete(
                request, failure == null ? outcome : new LockOutcome.Halted(failure.toString())));
  }

  private synchronized void onOperationComplete(
      @Nullable LockRequest request, LockOutcome outcome) {
    operation = null;
    submitted = null;
    readCache.onReply(env.millis());
    LocalLockRequest next = next();
    boolean answersNext =
        next != null && request != null && toClusterRequest(next).orBusy().equals(request.orBusy());
    switch (outcome) {
      case LockOutcome.Granted(Grant grant) -> {
        nodeMode = grant.mode();
        deferred = null;
        if (answersNext) {
          admitBatch(next, grant);
        }
      }
      case LockOutcome.Released _ -> nodeMode = LockMode.NL;
      case LockOutcome.Busy _ -> {
        if (answersNext && next.expired) {
          finish(next, false);
        }
      }
      case LockOutcome.Deadlock _ -> {
        if (answersNext && next.handle.mode() == nodeMode) {
          fail(next, new ConversionDeadlockException(name, next.mode));
        } else {
          defer(request);
        }
      }
      case LockOutcome.Cancelled _ -> {}
      case LockOutcome.Left _ -> end("the Locks instance was closed");
      case LockOutcome.Halted(String reason) -> end(reason);
    }
    advance();
  }

  /**
   * Postpones a request that would deadlock with another process. That process might withdraw its
   * conflicting request, so the postponed request is retried after a delay even if nothing changes
   * in this process.
   */
  private void defer(LockRequest request) {
    deferred = request;
    schedule(DEADLOCK_RETRY_DELAY, () -> deferred = null);
  }

  /**
   * Grants a request. Any new requests that directly follow it in the queue are also granted if
   * their modes are compatible.
   */
  private void admitBatch(LocalLockRequest first, Grant grant) {
    boolean waitedItsTurn = !priority.contains(first);
    admit(first, grant);
    if (waitedItsTurn) {
      for (LocalLockRequest next = next();
          next != null && nodeMode.includes(next.mode);
          next = next()) {
        admit(next, grant);
      }
      if (readCache.retain(grant)) {
        schedule(ReadLockCache.DURATION, readCache::drop);
      }
    }
  }

  private void admit(LocalLockRequest request, Grant grant) {
    LockHandle handle = request.handle;
    handle.onGranted(
        request.mode,
        request.value == null ? grant.version() : handle.fencingToken(),
        grant.value());
    holders.add(handle);
    finish(request, true);
  }

  private void schedule(Duration delay, Runnable change) {
    loop.after(
        delay,
        () -> {
          synchronized (this) {
            change.run();
            advance();
          }
        });
  }

  private boolean finish(LocalLockRequest request, boolean granted) {
    remove(request);
    return request.granted.complete(granted);
  }

  private void fail(LocalLockRequest request, Exception failure) {
    remove(request);
    request.granted.completeExceptionally(failure);
  }

  private void remove(LocalLockRequest request) {
    priority.remove(request);
    waiting.remove(request);
  }

  private List<LocalLockRequest> requests() {
    List<LocalLockRequest> all = new ArrayList<>(priority);
    all.addAll(waiting);
    return all;
  }

  private static boolean blocks(LockHandle holder, LocalLockRequest request) {
    return holder != request.handle && !holder.mode().isCompatibleWith(request.mode);
  }

  /**
   * Returns the weakest mode that includes both given modes. CW and PR are the only pair in which
   * neither mode includes the other.
   */
  private static LockMode coveringMode(LockMode first, LockMode second) {
    if (first.includes(second)) {
      return first;
    }
    return second.includes(first) ? second : LockMode.PW;
  }
}

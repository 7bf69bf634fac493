package io.mirrorctl.attach.worker;

import static java.util.Objects.requireNonNull;

import com.google.common.collect.Comparators;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * Flushes the array on request, and also in the background when the request log is half full or
 * should shrink.
 *
 * <p>A node that might have lost writes fails only one flush; the next flush succeeds. If two
 * flushes ran concurrently, one could succeed even though writes were lost. This class therefore
 * keeps at most one flush in flight. After every failed flush, the connection is replaced and the
 * unflushed writes are replayed.
 *
 * <p>A node reports a transient fault by ending the connection, and the flush then waits for the
 * next one. An error reply means that the disks have rejected the flush, or that the node runs an
 * earlier release, which reports lost writes in this way. The flush fails once the error replies
 * since the last outage outnumber the nodes. A lack of space does not count as such a reply.
 */
final class FlushCoordinator {
  /** Receives the result of a flush. */
  interface Waiter {
    void onFlushed(boolean success);
  }

  private final UnflushedWriteQueue changes;
  private final RequestLogResizer resizer;
  private final SyncedWritePredictor predictor;
  private final int nodeCount;
  private final Env env;

  /**
   * The flush requests that arrived after the current flush started. These requests must wait for
   * the next flush.
   */
  private final List<Waiter> nextWaiters = new ArrayList<>();

  private final List<Waiter> currentWaiters = new ArrayList<>();
  private boolean inFlight;
  private int failures;
  private boolean backgroundRequested;
  private boolean backgroundSuspended;
  private boolean outOfSpace;
  private @Nullable DeviceException replayReason;
  private Duration timeout = Timeouts.NODE_REQUEST;

  FlushCoordinator(
      UnflushedWriteQueue changes,
      RequestLogResizer resizer,
      SyncedWritePredictor predictor,
      int nodeCount,
      Env env) {
    this.resizer = resizer;
    this.predictor = predictor;
    this.changes = changes;
    this.nodeCount = nodeCount;
    this.env = env;
  }

  void request(Waiter waiter) {
    nextWaiters.add(waiter);
  }

  /** Requests a flush for which nothing waits, unless a flush is already in flight. */
  void requestInBackground() {
    backgroundRequested |= !inFlight;
  }

  /**
   * Sends a flush if one is due.
   *
   * @throws DeviceException if the last flush failed, in which case the connection must be replaced
   */
  void dispatch(@Nullable NodeConnection node) throws DeviceException {
    if (replayReason != null) {
      throw replayReason;
    }
    while (!inFlight && (isRequested() || changes.hasWriteThrough() || isBackgroundFlushDue())) {
      if (currentWaiters.isEmpty() && !nextWaiters.isEmpty()) {
        currentWaiters.addAll(nextWaiters);
        nextWaiters.clear();
        changes.retryRefused();
      }
      if (changes.isReplaying()) {
        return;
      }
      backgroundRequested = false;
      List<KernelRequest> covered = changes.flushable();
      if (covered.isEmpty()) { // Without a connection, there is never anything to flush.
        finish(!changes.hasRefused());
      } else {
        send(requireNonNull(node), covered);
      }
    }
  }

  private boolean isBackgroundFlushDue() {
    return !backgroundSuspended
        && (backgroundRequested || changes.appliedPages() >= resizer.targetCapacity() / 2);
  }

  private void send(NodeConnection node, List<KernelRequest> covered) {
    boolean coversAll = !changes.hasRefused();
    long start = env.millis();
    inFlight = true;
    node.flush(error -> {
      inFlight = false;
      outOfSpace = error != null && error.failure() == IoFailure.NO_SPACE;
      if (error == null) {
        timeout = doubledTimeout(Duration.ofMillis(env.millis() - start));
        predictor.onSynced(env.millis() - start);
        backgroundSuspended = false;
        changes.retire(covered);
        finish(coversAll);
      } else {
        onFlushFailed(error);
      }
    });
  }

  private void onFlushFailed(DeviceException error) {
    replayReason = error;
    if (!outOfSpace && ++failures > nodeCount) {
      backgroundSuspended = true;
      changes.failWriteThrough();
      finish(false);
    }
  }

  private void finish(boolean success) {
    failures = 0;
    currentWaiters.forEach(waiter -> waiter.onFlushed(success));
    currentWaiters.clear();
  }

  void failAll() {
    currentWaiters.addAll(nextWaiters);
    nextWaiters.clear();
    finish(false);
  }

  void onDisconnected(boolean timedOut) {
    if (inFlight && timedOut) {
      timeout = doubledTimeout(timeout);
    }
    if (replayReason == null && !timedOut) {
      failures = 0; // The outage may have caused the earlier failures.
    }
    inFlight = false;
    replayReason = null;
  }

  /** Returns the request timeout. The timeout increases when the disks are slow to flush. */
  Duration timeout() {
    return timeout;
  }

  private static Duration doubledTimeout(Duration time) {
    return Comparators.min(
        StallPolicy.MAX_TIMEOUT, Comparators.max(Timeouts.NODE_REQUEST, time.multipliedBy(2)));
  }

  boolean isRequested() {
    return !currentWaiters.isEmpty() || !nextWaiters.isEmpty();
  }

  boolean isIdle() {
    return !inFlight && !isRequested() && replayReason == null;
  }

  boolean isOutOfSpace() {
    return outOfSpace;
  }
}

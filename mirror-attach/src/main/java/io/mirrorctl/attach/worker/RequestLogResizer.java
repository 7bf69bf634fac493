package io.mirrorctl.attach.worker;

import com.google.common.math.IntMath;
import io.mirrorctl.core.env.Env;

/**
 * Adapts the capacity of a {@link RequestLog} to the traffic of its device.
 *
 * <p>Writers wait if a background flush lasts longer than they need to fill the other half of the
 * log, so a busy log doubles as long as the {@link RequestLogBudget} allows. A periodic review
 * shrinks a log that is much larger than its recent traffic, which also keeps replays short.
 *
 * <p>Memory is populated and freed on another thread, while requests continue to use the current
 * capacity. The stored capacity increases only after the memory has been populated, and decreases
 * before it is freed. A worker can therefore be killed at any point of a resize.
 *
 * <p>Threading: the I/O thread. No method blocks.
 */
final class RequestLogResizer {
  private static final long REVIEW_INTERVAL_MILLIS = 5_000;

  private final RequestLog log;
  private final RequestLogLayout layout;
  private final RequestLogMemory memory;
  private final Env env;
  private volatile Runnable wakeUp = () -> {};

  /** The capacity to which the log is growing or waiting to shrink, or else its capacity. */
  private int target;

  /** Whether a task has been started whose result {@link #finishResize} has not yet collected. */
  private boolean resizing;

  private volatile boolean taskFinished;
  private long reviewAtMillis;

  /** The number of data pages that have been received since the last review. */
  private long traffic;

  private long previousTraffic;

  RequestLogResizer(RequestLog log, Env env) {
    this.log = log;
    this.layout = log.layout();
    this.memory = log.mapping();
    this.env = env;
    this.target = log.capacity();
    this.reviewAtMillis = env.millis() + REVIEW_INTERVAL_MILLIS;
  }

  void setWakeUp(Runnable wakeUp) {
    this.wakeUp = wakeUp;
  }

  /** Returns the capacity within which background flushes should keep the log's content. */
  int targetCapacity() {
    return target;
  }

  void onReceived(KernelRequest request) {
    traffic += request.pages();
    int capacity = log.capacity();
    if (log.isInReserve(request)
        || (request.page + request.pages() >= capacity / 2
            && Math.max(traffic, previousTraffic) >= capacity / 2)) {
      grow();
    }
  }

  void onNoRoom() {
    if (!resizing && log.lastRequestedPages() > log.capacity()) {
      // No flush can make room for this request, so the budget does not apply.
      startResize(
          Math.min(layout.maxCapacity, IntMath.ceilingPowerOfTwo(log.lastRequestedPages())));
    } else {
      grow();
    }
  }

  private void grow() {
    int doubled = 2 * log.capacity();
    if (!resizing && doubled <= layout.maxCapacity && memory.tryReserve(doubled)) {
      startResize(doubled);
    }
  }

  private int capacityFor(long pages) {
    return IntMath.ceilingPowerOfTwo(Math.clamp(2 * pages, layout.minCapacity, layout.maxCapacity));
  }

  /** Reviews the capacity if that is due. Returns whether the log should be flushed to shrink. */
  boolean review() {
    if (resizing || env.millis() < reviewAtMillis) {
      return false;
    }
    reviewAtMillis = env.millis() + REVIEW_INTERVAL_MILLIS;
    int capacity = log.capacity();
    int needed = capacityFor(traffic);
    previousTraffic = traffic;
    traffic = 0;
    if (needed == layout.minCapacity || needed < capacity / 2) {
      target = needed;
    } else {
      target = memory.isOverBudget() ? Math.max(layout.minCapacity, capacity / 2) : capacity;
    }
    return isWaitingToShrink();
  }

  boolean isWaitingToShrink() {
    return target < log.capacity();
  }

  /** Shrinks the log if its requests fit. No request may be partly received. */
  void tryShrink() {
    if (log.fitsInto(target)) {
      log.setCapacity(target);
      startResize(target);
    }
  }

  private void startResize(int capacity) {
    target = capacity;
    resizing = true;
    env.ioWhenPossible(() ->
        memory.resize(
            capacity,
            () -> {
              taskFinished = true;
              wakeUp.run();
            }));
  }

  /** Makes newly populated memory available to requests. */
  void finishResize() {
    if (taskFinished) {
      taskFinished = false;
      resizing = false;
      log.setCapacity(target);
    }
  }
}

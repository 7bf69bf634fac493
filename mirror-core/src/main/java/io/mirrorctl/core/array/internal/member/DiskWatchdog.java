package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * A watchdog that monitors an array's disks whenever they have requests in flight. The watchdog
 * reports each disk that does not respond in time, so that the array can fail that disk.
 *
 * <p>The watchdog measures time by counting timer ticks. Even a very late tick adds at most two
 * tick intervals to the measured time. A disk therefore does not time out merely because the
 * process was stopped or the machine was suspended.
 *
 * <p>Threading: any thread.
 */
public final class DiskWatchdog {
  private static final long TICK_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

  /**
   * The disk timeout that applies between a call to {@code shortenTimeout} and the matching call to
   * {@code restoreTimeout}. The value is the time that a sleeping disk needs to wake up.
   */
  public static final long SHORT_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(10);

  /** Decides how to handle a disk that does not respond. */
  @FunctionalInterface
  public interface TimeoutHandler {
    /**
     * Handles an unresponsive disk. The handler decides whether and when to {@linkplain
     * AbandonableDevice#abandon abandon} the disk.
     */
    void onTimeout(AbandonableDevice device, String cause);
  }

  private final Env env;
  private final ReadLatencyEstimator readLatency = new ReadLatencyEstimator();
  private final AtomicInteger busyThreads = new AtomicInteger();
  private final long timeoutNanos;
  private final CopyOnWriteArrayList<AbandonableDevice> busyDevices = new CopyOnWriteArrayList<>();
  private final AtomicBoolean timerRunning = new AtomicBoolean();
  // This default applies until an array that depends on the disk sets a handler.
  private volatile TimeoutHandler timeoutHandler = AbandonableDevice::abandon;
  private volatile Consumer<AbandonableDevice> unreachableListener = _ -> {};
  private volatile Function<AbandonableDevice, Vote> shutdownVoter = _ -> Vote.IN_USE;
  private volatile boolean closing;

  /** The number of callers that currently need the disk timeout to be shortened. */
  private final AtomicInteger urgentWaiters = new AtomicInteger();

  /** The ticker time of the previous timer tick. Ticks never run concurrently. */
  private volatile long lastTickNanos;

  /**
   * Creates a watchdog.
   *
   * @param timeout the maximum time that a disk is allowed to remain unresponsive, or zero for no
   *     limit
   * @param shared whether other nodes may be blocked while this node waits for a disk
   */
  public DiskWatchdog(Duration timeout, boolean shared, Env env) {
    long wanted = timeout.isZero() ? Long.MAX_VALUE : timeout.toNanos();
    this.timeoutNanos = shared ? Math.min(wanted, Timeouts.SLOW_DISK.toNanos()) : wanted;
    this.env = env;
  }

  /** Returns a watchdog without a timeout, for disks that are only inspected. */
  public static DiskWatchdog withoutTimeout() {
    return new DiskWatchdog(Duration.ZERO, false, Env.system());
  }

  /** Wraps a disk for use by an array, so that this watchdog monitors it. */
  public AbandonableDevice wrap(BlockDevice disk) {
    return disk instanceof AbandonableDevice guarded
        ? guarded
        : new AbandonableDevice(disk, this, env);
  }

  /**
   * Returns the counter that tracks how many asynchronous requests currently occupy a thread. A
   * request needs a thread if its disk cannot start the request without blocking.
   */
  public AtomicInteger busyThreads() {
    return busyThreads;
  }

  /** Returns the read latency statistics of the array's members. */
  ReadLatencyEstimator readLatency() {
    return readLatency;
  }

  /** Returns the normal disk timeout, which applies unless a caller has shortened it. */
  public long timeoutNanos() {
    return timeoutNanos;
  }

  public void setTimeoutHandler(TimeoutHandler next) {
    timeoutHandler = next;
  }

  /**
   * Sets the listener for unreachable disk servers. After requests have waited several seconds for
   * a disconnected server, the watchdog calls the listener on every timer tick. The listener must
   * not block.
   */
  public void setUnreachableListener(Consumer<AbandonableDevice> listener) {
    unreachableListener = listener;
  }

  /**
   * Sets the function that responds to a disk server's shutdown announcement. The function must not
   * block.
   */
  public void setShutdownVoter(Function<AbandonableDevice, Vote> voter) {
    shutdownVoter = voter;
  }

  /**
   * Returns whether the array still needs a disk whose server has announced a shutdown. While the
   * array is closing, the result is always {@code IN_USE}, because the array's final writes must
   * still reach the disk.
   */
  Vote onShutdownAnnounced(AbandonableDevice device) {
    return closing ? Vote.IN_USE : shutdownVoter.apply(device);
  }

  /**
   * Records that the array is being closed, and that the closing thread is waiting for the disks.
   */
  public void markClosing() {
    closing = true;
  }

  public boolean isClosing() {
    return closing;
  }

  /**
   * Shortens the disk timeout until {@link #restoreTimeout} is called. The shortened timeout is at
   * most {@link #SHORT_TIMEOUT_NANOS}, the time that a sleeping disk needs to wake up.
   */
  public void shortenTimeout() {
    urgentWaiters.incrementAndGet();
  }

  public void restoreTimeout() {
    urgentWaiters.decrementAndGet();
  }

  private long effectiveTimeoutNanos() {
    return closing || urgentWaiters.get() > 0
        ? Math.min(timeoutNanos, SHORT_TIMEOUT_NANOS)
        : timeoutNanos;
  }

  /** Returns whether callers are waiting for disks, none of which has been silent for too long. */
  public boolean isWaitingForWorkingDisks() {
    List<AbandonableDevice> awaited =
        busyDevices.stream().filter(AbandonableDevice::isBusy).toList();
    return !awaited.isEmpty() && awaited.stream().noneMatch(disk -> disk.isSilentFor(timeoutNanos));
  }

  /** Starts to monitor a device that has a request in flight. */
  void monitor(AbandonableDevice device) {
    if (!busyDevices.contains(device)) {
      boolean _ = busyDevices.addIfAbsent(device);
    }
    startTimer();
  }

  private void startTimer() {
    if (!timerRunning.get() && timerRunning.compareAndSet(false, true)) {
      lastTickNanos = env.ticker().read();
      scheduleTick();
    }
  }

  private void scheduleTick() {
    Future<?> _ = env.timer().schedule(this::tick, TICK_NANOS, TimeUnit.NANOSECONDS);
  }

  private void tick() {
    long now = env.ticker().read();
    long elapsed = Math.min(now - lastTickNanos, 2 * TICK_NANOS);
    lastTickNanos = now;
    AioEngine.assistBlockedThreadsOfProcess();
    for (AbandonableDevice device : busyDevices) {
      device.advanceTime(elapsed);
      if (!closing && device.isUnreachableFor(Timeouts.RECONNECT.toNanos())) {
        unreachableListener.accept(device);
      }
      Optional<String> cause = device.timeoutReason(effectiveTimeoutNanos());
      if (cause.isPresent()) {
        // Restart the timeout, so that the handler is not called again immediately.
        device.restartTimeout();
        env.ioOrHere()
            .execute(() -> {
              // Stop waiting for this disk's requests to drain, even if the disk has to stay in
              // use.
              device.excludeFromDrain();
              timeoutHandler.onTimeout(device, cause.get());
            });
      } else if (!device.isBusy()) {
        busyDevices.remove(device);
        if (device.isBusy()) {
          boolean _ = busyDevices.addIfAbsent(device);
        }
      }
    }
    if (busyDevices.isEmpty()) {
      timerRunning.set(false);
      if (!busyDevices.isEmpty()) {
        startTimer();
      }
    } else {
      scheduleTick();
    }
  }

  /**
   * An estimate of the usual read latency of an array's members. A read is late when it takes
   * several times as long as the 99th percentile of read latency.
   *
   * <p>Threading: any thread. Concurrent updates may overwrite each other, which is harmless.
   */
  static final class ReadLatencyEstimator {
    private static final int LATENCY_FACTOR = 8;

    /**
     * The minimum time that a read must take before it counts as late. A brief latency spike is not
     * a reason to repeat the read on another member.
     */
    private static final long FLOOR_NANOS = TimeUnit.MILLISECONDS.toNanos(200);

    private static final long CEILING_NANOS = TimeUnit.SECONDS.toNanos(2);

    /**
     * The additional time allowed per byte. The value assumes that a usable disk reads at least 4
     * MB per second.
     */
    private static final long NANOS_PER_BYTE = 250;

    /**
     * The estimated 99th percentile of the read latency. A read that is slower than the estimate
     * raises it, and a faster read lowers it. The increase for one slow read equals the total
     * decrease for 99 fast reads.
     */
    private volatile long p99Nanos = FLOOR_NANOS / LATENCY_FACTOR;

    void addSample(long nanos) {
      long before = p99Nanos;
      long next = nanos > before ? before + before * 99 / 1000 : before - before / 1000;
      p99Nanos = Math.clamp(next, FLOOR_NANOS / LATENCY_FACTOR, CEILING_NANOS / LATENCY_FACTOR);
    }

    /** Returns the time in nanoseconds after which a read of the given size is late. */
    long lateThresholdNanos(int bytes) {
      return LATENCY_FACTOR * p99Nanos + bytes * NANOS_PER_BYTE;
    }
  }
}

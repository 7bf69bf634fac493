package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * A watchdog that monitors an array's disks whenever they have requests in flight. It reports each disk that does not respond in time, so that the array can fail it.
 *
 * <p>The watchdog measures time by counting timer ticks. However late a tick arrives, it adds at
 * most two tick intervals to the measured time. A disk therefore does not time out merely because
 * the process was stopped or the machine was suspended.
 *
 * <p>Threading: any thread.
 */
public final class DiskWatchdog {
  private static final long STEP_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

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
     * MemberDevice#abandon abandon} the disk.
     */
    void silent(MemberDevice device, String cause);
  }

  private final Env env;
  private final ReadTimes reads = new ReadTimes();
  private final AtomicInteger threads = new AtomicInteger();
  private final long limitNanos;
  private final CopyOnWriteArrayList<MemberDevice> busy = new CopyOnWriteArrayList<>();
  private final AtomicBoolean stepping = new AtomicBoolean();
  // This default applies until an array that depends on the disk sets a handler.
  private volatile TimeoutHandler judge = MemberDevice::abandon;
  private volatile Consumer<MemberDevice> whenUnreachable = _ -> {};
  private volatile Function<MemberDevice, Vote> whenStopping = _ -> Vote.IN_USE;
  private volatile boolean closing;

  /**
   * The number of callers that currently require the shortened disk timeout because they are
   * waiting for the array.
   */
  private final AtomicInteger urgentWaiters = new AtomicInteger();

  /** The ticker time of the previous timer tick. Ticks never run concurrently. */
  private volatile long lastStep;

  /**
   * Creates a watchdog.
   *
   * @param limit how long a disk may remain unresponsive, or zero for no limit
   * @param shared whether other nodes may be blocked while this node waits for a disk
   */
  public DiskWatchdog(Duration limit, boolean shared, Env env) {
    long wanted = limit.isZero() ? Long.MAX_VALUE : limit.toNanos();
    this.limitNanos = shared ? Math.min(wanted, Timeouts.SLOW_DISK.toNanos()) : wanted;
    this.env = env;
  }

  /** Returns a watchdog without a timeout, for disks that are only inspected. */
  public static DiskWatchdog withoutLimit() {
    return new DiskWatchdog(Duration.ZERO, false, Env.system());
  }

  /** Wraps a disk for use by an array, so that this watchdog monitors it. */
  public MemberDevice guard(BlockDevice disk) {
    return disk instanceof MemberDevice guarded ? guarded : new MemberDevice(disk, this, env);
  }

  /**
   * Returns a counter of the asynchronous requests that occupy a thread. A request needs a thread
   * if its disk cannot start the request without blocking.
   */
  public AtomicInteger threads() {
    return threads;
  }

  /** Returns the read latency statistics of the array's members. */
  ReadTimes reads() {
    return reads;
  }

  /** Returns the normal disk timeout, which applies unless a caller has shortened it. */
  public long limitNanos() {
    return limitNanos;
  }

  public void setTimeoutHandler(TimeoutHandler next) {
    judge = next;
  }

  /**
   * Sets the listener for unreachable disk servers. Once requests have waited several seconds for a
   * disconnected server, the watchdog calls the listener on every timer tick. The listener must not
   * block.
   */
  public void whenUnreachable(Consumer<MemberDevice> listener) {
    whenUnreachable = listener;
  }

  /**
   * Sets the function that responds to a disk server's shutdown announcement. The function must not
   * block.
   */
  public void whenStopping(Function<MemberDevice, Vote> voter) {
    whenStopping = voter;
  }

  /**
   * Returns whether the array still needs a disk whose server has announced a shutdown. While the
   * array is closing, the answer is "in use", because its final writes must still reach the disk.
   */
  Vote shutdownAnnounced(MemberDevice device) {
    return closing ? Vote.IN_USE : whenStopping.apply(device);
  }

  /**
   * Records that the array is being closed, and that the closing thread is waiting for the disks.
   */
  public void closing() {
    closing = true;
  }

  public boolean isClosing() {
    return closing;
  }

  /**
   * Shortens the disk timeout until {@link #restoreTimeout} is called. The timeout is capped at the
   * time that a sleeping disk needs to wake up.
   */
  public void shortenTimeout() {
    urgentWaiters.incrementAndGet();
  }

  public void restoreTimeout() {
    urgentWaiters.decrementAndGet();
  }

  private long limit() {
    return closing || urgentWaiters.get() > 0
        ? Math.min(limitNanos, SHORT_TIMEOUT_NANOS)
        : limitNanos;
  }

  /** Starts to monitor a device that has a request in flight. */
  void monitor(MemberDevice device) {
    if (!busy.contains(device)) {
      boolean _ = busy.addIfAbsent(device);
    }
    begin();
  }

  private void begin() {
    if (!stepping.get() && stepping.compareAndSet(false, true)) {
      lastStep = env.ticker().read();
      scheduleStep();
    }
  }

  private void scheduleStep() {
    Future<?> _ = env.timer().schedule(this::step, STEP_NANOS, TimeUnit.NANOSECONDS);
  }

  private void step() {
    long now = env.ticker().read();
    long passed = Math.min(now - lastStep, 2 * STEP_NANOS);
    lastStep = now;
    AioEngine.assistBlockedThreadsOfProcess();
    for (MemberDevice device : busy) {
      device.advanceTime(passed);
      if (!closing && device.isUnreachableFor(Timeouts.RECONNECT.toNanos())) {
        whenUnreachable.accept(device);
      }
      Optional<String> cause = device.overdue(limit());
      if (cause.isPresent()) {
        // Restart the timeout, so that the handler is not called again immediately.
        device.restartTimeout();
        env.ioOrHere()
            .execute(() -> {
              // Stop waiting for this disk's requests to drain, even if the disk has to stay in
              // use.
              device.leaveBehind();
              judge.silent(device, cause.get());
            });
      } else if (!device.isBusy()) {
        busy.remove(device);
        if (device.isBusy()) {
          boolean _ = busy.addIfAbsent(device);
        }
      }
    }
    if (busy.isEmpty()) {
      stepping.set(false);
      if (!busy.isEmpty()) {
        begin();
      }
    } else {
      scheduleStep();
    }
  }

  /**
   * An estimate of the usual read latency of an array's members. A read is late when it takes
   * several times as long as the 99th percentile.
   *
   * <p>Threading: any thread. Concurrent updates may overwrite each other, which is harmless.
   */
  static final class ReadTimes {
    private static final int LATENCY_FACTOR = 8;

    /**
     * The minimum time that a read must take before it counts as late. A brief latency spike is not
     * a reason to repeat the read on another member.
     */
    private static final long FLOOR_NANOS = TimeUnit.MILLISECONDS.toNanos(200);

    private static final long CEILING_NANOS = TimeUnit.SECONDS.toNanos(2);

    /**
     * The additional time allowed per byte, which assumes that a usable disk reads at least 4 MB
     * per second.
     */
    private static final long NANOS_PER_BYTE = 250;

    /**
     * The estimated 99th percentile of the read latency. A read that is slower than the estimate
     * raises it, and a faster read lowers it. One slow read raises the estimate as much as 99 fast
     * reads lower it.
     */
    private volatile long high = FLOOR_NANOS / LATENCY_FACTOR;

    void took(long nanos) {
      long before = high;
      long next = nanos > before ? before + before * 99 / 1000 : before - before / 1000;
      high = Math.clamp(next, FLOOR_NANOS / LATENCY_FACTOR, CEILING_NANOS / LATENCY_FACTOR);
    }

    /** Returns the time in nanoseconds after which a read of the given size is late. */
    long lateThresholdNanos(int bytes) {
      return LATENCY_FACTOR * high + bytes * NANOS_PER_BYTE;
    }
  }
}

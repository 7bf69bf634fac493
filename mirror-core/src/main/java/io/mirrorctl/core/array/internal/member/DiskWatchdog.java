package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ShutdownListener.Vote;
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
 * A watchdog that monitors the disks of an array while they have requests in flight, and reports
 * disks that do not respond in time so that they can be failed.
 *
 * <p>Time advances in timer steps, and a delayed step counts as at most two steps. If the process
 * is stopped or the machine is suspended, the pause therefore does not count against the disks.
 *
 * <p>Threading: any thread.
 */
public final class DiskWatchdog {
  private static final long STEP_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

  /**
   * The disk timeout that applies while an urgent caller is waiting. The value is the time that a
   * sleeping disk needs to wake up.
   */
  public static final long SHORT_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(10);

  /** Decides how to handle a disk that does not respond. */
  @FunctionalInterface
  public interface TimeoutHandler {
    /**
     * Handles an unresponsive disk, and {@linkplain MemberDevice#abandon abandons} it if and when
     * that is appropriate.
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
   * The number of urgent callers, which have shortened the timeout and are still waiting for the
   * array.
   */
  private final AtomicInteger urgentWaiters = new AtomicInteger();

  /** The ticker time of the previous timer step. Timer steps never run concurrently. */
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
   * Returns the counter of asynchronous requests that occupy a thread because their disk could not
   * start them without blocking.
   */
  public AtomicInteger threads() {
    return threads;
  }

  /** Returns the read latency statistics of the array's members. */
  ReadTimes reads() {
    return reads;
  }

  /** Returns how long a disk may remain unresponsive while no caller has shortened the timeout. */
  public long limitNanos() {
    return limitNanos;
  }

  public void setTimeoutHandler(TimeoutHandler next) {
    judge = next;
  }

  /**
   * Sets the listener for unreachable disk servers. The listener is called at each timer step once
   * requests have waited several seconds for a disconnected server, and must not block.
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
   * Returns the array's response to a disk server's shutdown announcement. An array that is being
   * closed reports the disk as in use, because it needs the disk for its last writes.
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
   * Limits the timeout to the time that a sleeping disk needs to wake up, until {@link
   * #restoreTimeout} is called.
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
     * The shortest time after which a read counts as late. Brief latency spikes do not justify a
     * second read.
     */
    private static final long FLOOR_NANOS = TimeUnit.MILLISECONDS.toNanos(200);

    private static final long CEILING_NANOS = TimeUnit.SECONDS.toNanos(2);

    /**
     * The additional time allowed per byte, which assumes that a usable disk reads at least 4 MB
     * per second.
     */
    private static final long NANOS_PER_BYTE = 250;

    /**
     * The estimated 99th percentile of the read latency. One slower read raises the estimate as
     * much as 99 faster reads lower it.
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

package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ShutdownListener.Vote;
import io.mirrorctl.core.block.Submissions;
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
 * Looks after the disks of an array while something is out at them, and has those failed that do
 * not answer in time.
 *
 * <p>Time goes by steps, of which one that comes late counts as two at most. So a process that was
 * stopped, or a machine that slept, finds its disks with as much time as it left them.
 *
 * <p>Threading: any thread.
 */
public final class DiskWatch {
  private static final long STEP_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

  /** The limit when a waiter must not wait long: the time a sleeping disk needs to wake up. */
  public static final long HURRIED_NANOS = TimeUnit.SECONDS.toNanos(10);

  /** Decides about a disk that does not answer. */
  @FunctionalInterface
  public interface Judge {
    /** To {@linkplain MemberDevice#giveUp give it up} as soon as that is right, if it ever is. */
    void silent(MemberDevice device, String cause);
  }

  private final Env env;
  private final ReadTimes reads = new ReadTimes();
  private final AtomicInteger threads = new AtomicInteger();
  private final long limitNanos;
  private final CopyOnWriteArrayList<MemberDevice> busy = new CopyOnWriteArrayList<>();
  private final AtomicBoolean stepping = new AtomicBoolean();
  private volatile Judge judge = MemberDevice::giveUp; // until there is an array that needs it
  private volatile Consumer<MemberDevice> whenUnreachable = _ -> {};
  private volatile Function<MemberDevice, Vote> whenStopping = _ -> Vote.IN_USE;
  private volatile boolean closing;

  /** How many wait for the array that must not wait for long. */
  private final AtomicInteger hurries = new AtomicInteger();

  /** Used by one step after the other. */
  private volatile long lastStep;

  /**
   * @param limit how long a disk may answer nothing; zero: for ever
   * @param shared whether other nodes may wait for what this one waits for
   */
  public DiskWatch(Duration limit, boolean shared, Env env) {
    long wanted = limit.isZero() ? Long.MAX_VALUE : limit.toNanos();
    this.limitNanos = shared ? Math.min(wanted, Timeouts.SLOW_DISK.toNanos()) : wanted;
    this.env = env;
  }

  /** For disks that are only looked at: they may take as long as they like. */
  public static DiskWatch withoutLimit() {
    return new DiskWatch(Duration.ZERO, false, Env.system());
  }

  /** The disk as an array uses it, looked after by this watch. */
  public MemberDevice guard(BlockDevice disk) {
    return disk instanceof MemberDevice guarded ? guarded : new MemberDevice(disk, this, env);
  }

  /** Counts the started requests that have a thread, because their disk could not begin them. */
  public AtomicInteger threads() {
    return threads;
  }

  /** How long reads of the array's members take. */
  ReadTimes reads() {
    return reads;
  }

  /** How long a disk may answer nothing, while nobody is in a hurry. */
  public long limitNanos() {
    return limitNanos;
  }

  public void judgedBy(Judge next) {
    judge = next;
  }

  /**
   * The listener is called at each step while requests have waited for seconds for a disk server
   * without a connection. It must not wait.
   */
  public void whenUnreachable(Consumer<MemberDevice> listener) {
    whenUnreachable = listener;
  }

  /**
   * Sets the function that responds to a disk server's shutdown announcement. It must not block.
   */
  public void whenStopping(Function<MemberDevice, Vote> voter) {
    whenStopping = voter;
  }

  /**
   * Returns the array's vote. An array that is being closed needs its disks for its last writes.
   */
  Vote shutdownAnnounced(MemberDevice device) {
    return closing ? Vote.IN_USE : whenStopping.apply(device);
  }

  /** The array is being closed, and the closing thread waits. */
  public void closing() {
    closing = true;
  }

  public boolean isClosing() {
    return closing;
  }

  /** Until {@link #relax}, no disk may take longer than a sleeping one needs to wake up. */
  public void hurry() {
    hurries.incrementAndGet();
  }

  public void relax() {
    hurries.decrementAndGet();
  }

  private long limit() {
    return closing || hurries.get() > 0 ? Math.min(limitNanos, HURRIED_NANOS) : limitNanos;
  }

  /** Something is out at this device. */
  void look(MemberDevice device) {
    if (!busy.contains(device)) {
      boolean _ = busy.addIfAbsent(device);
    }
    begin();
  }

  private void begin() {
    if (!stepping.get() && stepping.compareAndSet(false, true)) {
      lastStep = env.ticker().read();
      later();
    }
  }

  private void later() {
    Future<?> _ = env.timer().schedule(this::step, STEP_NANOS, TimeUnit.NANOSECONDS);
  }

  private void step() {
    long now = env.ticker().read();
    long passed = Math.min(now - lastStep, 2 * STEP_NANOS);
    lastStep = now;
    Submissions.helpHeldOfProcess();
    for (MemberDevice device : busy) {
      device.pass(passed);
      if (!closing && device.isUnreachableFor(Timeouts.RECONNECT.toNanos())) {
        whenUnreachable.accept(device);
      }
      Optional<String> cause = device.overdue(limit());
      if (cause.isPresent()) {
        device.forgive(); // so that the judge is not asked again soon
        env.ioOrHere()
            .execute(() -> {
              device.leaveBehind(); // also if it has to stay in use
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
      later();
    }
  }

  /**
   * What is usual for reads of an array's members, and so when one is late: after some times as
   * long as all but one of a hundred take.
   *
   * <p>Threading: any thread. Reads that end together may count as one, which does no harm.
   */
  static final class ReadTimes {
    private static final int TIMES = 8;

    /** Disks have hiccups that are no reason to read twice. */
    private static final long FLOOR_NANOS = TimeUnit.MILLISECONDS.toNanos(200);

    private static final long CEILING_NANOS = TimeUnit.SECONDS.toNanos(2);

    /** For each byte: a disk that is worth waiting for reads 4 MB in a second. */
    private static final long NANOS_A_BYTE = 250;

    /** Rises by as much for each longer read as it falls for 99 shorter ones. */
    private volatile long high = FLOOR_NANOS / TIMES;

    void took(long nanos) {
      long before = high;
      long next = nanos > before ? before + before * 99 / 1000 : before - before / 1000;
      high = Math.clamp(next, FLOOR_NANOS / TIMES, CEILING_NANOS / TIMES);
    }

    /** A read of so many bytes that takes longer is late. */
    long late(int bytes) {
      return TIMES * high + bytes * NANOS_A_BYTE;
    }
  }
}

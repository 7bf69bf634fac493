package io.mirrorctl.core.env;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.google.common.base.Ticker;
import java.lang.System.Logger.Level;
import java.security.SecureRandom;
import java.time.Duration;
import java.time.InstantSource;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.random.RandomGenerator;
import java.util.random.RandomGenerator.SplittableGenerator;

/**
 * Clock, threads and chance for one node.
 *
 * @param ticker monotonic time in nanoseconds, for intervals
 * @param wallClock calendar time, for superblocks
 * @param random for UUIDs and jitter
 * @param io runs blocking device I/O; must never make a task wait for another that blocks
 * @param timer starts things later; its tasks must not block
 * @param loops starts the threads of single owners
 */
public record Env(
    Ticker ticker,
    InstantSource wallClock,
    RandomGenerator random,
    Executor io,
    ScheduledExecutorService timer,
    Loop.Starter loops) {

  private static final System.Logger LOG = System.getLogger(Env.class.getName());

  /** After so long a thread is asked for again. */
  private static final long NO_THREAD_MILLIS = 10;

  private static final Executor IO =
      Executors.newCachedThreadPool(
          Thread.ofPlatform()
              .name("mirror-io-", 0)
              .daemon(true)
              .uncaughtExceptionHandler(Background::report)
              .factory());

  private static final ScheduledExecutorService TIMER =
      new ReportingTimer(
          Thread.ofPlatform()
              .name("mirror-timer")
              .daemon(true)
              .uncaughtExceptionHandler(Background::report)
              .factory());

  /** With loops on threads of their own. */
  public Env(
      Ticker ticker,
      InstantSource wallClock,
      RandomGenerator random,
      Executor io,
      ScheduledExecutorService timer) {
    this(ticker, wallClock, random, io, timer, Loop::start);
  }

  /** The machine's own clock, threads and chance. */
  public static Env system() {
    return new Env(Ticker.systemTicker(), InstantSource.system(), new SecureRandom(), IO, TIMER);
  }

  /** Chance that is the same for the same seed. */
  public static SplittableGenerator seeded(long seed) {
    return new SplittableRandom(seed);
  }

  /** As {@link #io}; runs a task on the calling thread if there is no thread for it. */
  public Executor ioOrHere() {
    return task -> runOrHere(io, task);
  }

  /** Runs a task on the calling thread if the executor has none for it. */
  public static void runOrHere(Executor executor, Runnable task) {
    try {
      executor.execute(task);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      task.run();
    }
  }

  /**
   * Runs a task on {@link #io} as soon as there is a thread for it, for callers that must not be
   * kept.
   */
  public void ioWhenPossible(Runnable task) {
    try {
      io.execute(task);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      Future<?> _ = timer.schedule(() -> ioWhenPossible(task), NO_THREAD_MILLIS, MILLISECONDS);
    }
  }

  /**
   * Runs a task on {@link #io} after each such time, until what is returned is cancelled. A run is
   * left out if there is no thread for it, and begins also if the one before has not ended.
   *
   * @param purpose what the task is to do, for people: "clear bits"
   */
  public ScheduledFuture<?> repeat(String purpose, Duration every, Runnable task) {
    Runnable start =
        () -> {
          try {
            io.execute(task);
          } catch (RejectedExecutionException | OutOfMemoryError noThread) {
            // thrown, it would be the timer's last run
            LOG.log(
                Level.WARNING, "no thread is available to {0}; will retry: {1}", purpose, noThread);
          }
        };
    return timer.scheduleWithFixedDelay(
        start, every.toNanos(), every.toNanos(), TimeUnit.NANOSECONDS);
  }

  /** Runs a task on {@link #timer} after this time, unless what is returned is cancelled. */
  public Future<?> after(Duration delay, Runnable task) {
    return timer.schedule(task, delay.toNanos(), TimeUnit.NANOSECONDS);
  }

  /** A UUID of 128 bits by chance. */
  public UUID randomUuid() {
    return new UUID(random.nextLong(), random.nextLong());
  }

  /** Milliseconds of monotonic time. */
  public long millis() {
    return TimeUnit.NANOSECONDS.toMillis(ticker.read());
  }

  /** Waits, unless interrupted. */
  public void sleep(Duration time) throws InterruptedException {
    var over = new CountDownLatch(1);
    Future<?> end = after(time, over::countDown);
    try {
      over.await();
    } finally {
      end.cancel(false);
    }
  }

  /**
   * Waits until signalled, but no longer than that; also returns for no reason, as conditions do.
   *
   * @param lock that of the condition, held by the caller; by others only for moments
   */
  @SuppressWarnings("WaitNotInLoop") // the caller's
  public void await(ReentrantLock lock, Condition changed, long nanos) throws InterruptedException {
    Future<?> end = timer.schedule(() -> signal(lock, changed), nanos, TimeUnit.NANOSECONDS);
    try {
      changed.await();
    } finally {
      end.cancel(false);
    }
  }

  private static void signal(ReentrantLock lock, Condition changed) {
    lock.lock();
    try {
      changed.signalAll();
    } finally {
      lock.unlock();
    }
  }
}

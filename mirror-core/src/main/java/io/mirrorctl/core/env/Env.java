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
 * The clocks, threads and source of randomness of one node.
 *
 * @param ticker monotonic time in nanoseconds, for intervals
 * @param wallClock calendar time, for superblocks
 * @param random the source of UUIDs and jitter
 * @param io runs blocking device I/O; it must never make a task wait for another task that blocks
 * @param timer runs delayed tasks, which must not block
 * @param loops starts single-threaded event loops
 */
@Api
public record Env(
    @Internal Ticker ticker,
    @Internal InstantSource wallClock,
    @Internal RandomGenerator random,
    @Internal Executor io,
    @Internal ScheduledExecutorService timer,
    @Internal Loop.Starter loops) {

  private static final System.Logger LOG = System.getLogger(Env.class.getName());

  /** The delay before a task is resubmitted when no thread is available to run it. */
  private static final long THREAD_RETRY_MILLIS = 10;

  private static final Executor IO =
      Executors.newCachedThreadPool(
          Thread.ofPlatform()
              .name("mirror-io-", 0)
              .daemon(true)
              .uncaughtExceptionHandler(BackgroundTasks::logFailure)
              .factory());

  private static final ScheduledExecutorService TIMER =
      new FailureReportingTimer(
          Thread.ofPlatform()
              .name("mirror-timer")
              .daemon(true)
              .uncaughtExceptionHandler(BackgroundTasks::logFailure)
              .factory());

  /** Creates an environment in which each loop runs on its own thread. */
  @Internal
  public Env(
      Ticker ticker,
      InstantSource wallClock,
      RandomGenerator random,
      Executor io,
      ScheduledExecutorService timer) {
    this(ticker, wallClock, random, io, timer, Loop::start);
  }

  /** Returns an environment with the system's clocks, threads and randomness. */
  public static Env system() {
    return new Env(Ticker.systemTicker(), InstantSource.system(), new SecureRandom(), IO, TIMER);
  }

  /** Returns a random generator that produces the same sequence for the same seed. */
  @Internal
  public static SplittableGenerator seeded(long seed) {
    return new SplittableRandom(seed);
  }

  /**
   * Returns an executor that behaves like {@link #io}, except that it runs a task on the calling
   * thread if no other thread is available.
   */
  @Internal
  public Executor ioOrHere() {
    return task -> runOrHere(io, task);
  }

  /**
   * Submits a task to an executor, or runs it on the calling thread if the executor has no thread
   * available.
   */
  @Internal
  public static void runOrHere(Executor executor, Runnable task) {
    try {
      executor.execute(task);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      task.run();
    }
  }

  /** Runs a task on {@link #io} as soon as a thread is available. The caller never blocks. */
  @Internal
  public void ioWhenPossible(Runnable task) {
    try {
      io.execute(task);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      Future<?> _ = timer.schedule(() -> ioWhenPossible(task), THREAD_RETRY_MILLIS, MILLISECONDS);
    }
  }

  /**
   * Runs a task on {@link #io} at the given interval, until the returned future is cancelled. A run
   * is skipped if no thread is available. A run starts even if the previous run has not finished.
   *
   * @param purpose a human-readable description of the task, such as "clear bits"
   */
  @Internal
  public ScheduledFuture<?> repeat(String purpose, Duration interval, Runnable task) {
    Runnable start =
        () -> {
          try {
            io.execute(task);
          } catch (RejectedExecutionException | OutOfMemoryError noThread) {
            // Throwing would cancel all further runs.
            LOG.log(
                Level.WARNING,
                "cannot start a thread for the periodic task \"{0}\"; will retry: {1}",
                purpose,
                noThread);
          }
        };
    return timer.scheduleWithFixedDelay(
        start, interval.toNanos(), interval.toNanos(), TimeUnit.NANOSECONDS);
  }

  /**
   * Runs a task on {@link #timer} after the given delay, unless the returned future is cancelled.
   */
  @Internal
  public Future<?> after(Duration delay, Runnable task) {
    return timer.schedule(task, delay.toNanos(), TimeUnit.NANOSECONDS);
  }

  /** Returns a UUID of 128 random bits. */
  @Internal
  public UUID randomUuid() {
    return new UUID(random.nextLong(), random.nextLong());
  }

  /** Returns the monotonic time in milliseconds. */
  @Internal
  public long millis() {
    return TimeUnit.NANOSECONDS.toMillis(ticker.read());
  }

  /** Sleeps for the given time, unless the thread is interrupted. */
  @Internal
  public void sleep(Duration time) throws InterruptedException {
    var elapsed = new CountDownLatch(1);
    Future<?> wakeUp = after(time, elapsed::countDown);
    try {
      elapsed.await();
    } finally {
      wakeUp.cancel(false);
    }
  }

  /**
   * Waits until the condition is signalled or the timeout expires. As with any wait on a condition,
   * spurious wakeups are possible.
   *
   * @param lock the condition's lock, which the caller must hold and which other threads may hold
   *     only briefly
   */
  @SuppressWarnings("WaitNotInLoop") // The caller provides the loop.
  @Internal
  public void await(ReentrantLock lock, Condition changed, long nanos) throws InterruptedException {
    Future<?> wakeUp = timer.schedule(() -> signal(lock, changed), nanos, TimeUnit.NANOSECONDS);
    try {
      changed.await();
    } finally {
      wakeUp.cancel(false);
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

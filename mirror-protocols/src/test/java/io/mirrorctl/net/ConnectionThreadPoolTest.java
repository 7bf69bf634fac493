package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(TestTimeout.SECONDS)
class ConnectionThreadPoolTest {
  private final ExecutorService threads = Executors.newCachedThreadPool();

  @AfterEach
  void stop() {
    threads.shutdownNow();
  }

  /** A worker that takes its tasks from a queue and runs them. */
  private static class QueueWorker implements ConnectionThreadPool.Worker<Runnable> {
    /** The queued tasks. An empty entry marks the end. */
    final LinkedBlockingQueue<Optional<Runnable>> tasks = new LinkedBlockingQueue<>();

    final AtomicInteger readers = new AtomicInteger();
    final AtomicInteger peakReaders = new AtomicInteger();
    final AtomicInteger terminations = new AtomicInteger();
    volatile boolean expectMore;
    volatile Random random;

    @Override
    public Runnable next() {
      peakReaders.accumulateAndGet(readers.incrementAndGet(), Math::max);
      Optional<Runnable> next = Uninterruptibles.takeUninterruptibly(tasks);
      readers.decrementAndGet();
      return next.orElse(null);
    }

    void add(Runnable piece) {
      tasks.add(Optional.of(piece));
    }

    @Override
    public boolean expectMore(Runnable work) {
      return random == null ? expectMore : random.nextBoolean();
    }

    @Override
    public void execute(Runnable work) {
      work.run();
    }

    @Override
    public void onTerminated() {
      terminations.incrementAndGet();
    }
  }

  private ConnectionThreadPool<Runnable> start(
      QueueWorker work, Executor executor, int limit, ResourceUsageLimiter extras) {
    var pool = new ConnectionThreadPool<>(work, "pool", executor, limit, extras);
    threads.execute(pool::runFirstThread);
    return pool;
  }

  private static void end(ConnectionThreadPool<Runnable> pool, QueueWorker work) {
    pool.shutdown(false);
    work.tasks.add(Optional.empty());
    await().until(() -> work.terminations.get() == 1);
  }

  @Test
  void oneThreadDoesEverythingIfNoMoreWorkIsExpected() {
    var work = new QueueWorker();
    ResourceUsageLimiter extras = new ResourceUsageLimiter(10);
    ConnectionThreadPool<Runnable> pool = start(work, threads, 10, extras);
    Set<Thread> seen = ConcurrentHashMap.newKeySet();
    for (int i = 0; i < 1000; i++) {
      var done = new CountDownLatch(1);
      work.add(() -> {
        seen.add(Thread.currentThread());
        done.countDown();
      });
      Uninterruptibles.awaitUninterruptibly(done);
    }
    assertThat(seen).hasSize(1);
    assertThat(extras.used()).isZero();
    end(pool, work);
  }

  @Test
  void anotherThreadTakesOverFromABlockedOneAtTheNextCheck() {
    var work = new QueueWorker();
    ConnectionThreadPool<Runnable> pool = start(work, threads, 10, new ResourceUsageLimiter(10));
    var gate = new CountDownLatch(1);
    var passed = new CountDownLatch(1);
    work.add(() -> Uninterruptibles.awaitUninterruptibly(gate));
    work.add(passed::countDown);
    await()
        .pollInterval(5, TimeUnit.MILLISECONDS)
        .until(() -> {
          pool.wakeReaderIfStalled();
          return passed.getCount() == 0;
        });
    gate.countDown();
    end(pool, work);
  }

  @Test
  void aThreadIsNotifiedWhenItLosesTheReaderRole() throws Exception {
    Set<Thread> relieved = ConcurrentHashMap.newKeySet();
    var work =
        new QueueWorker() {
          @Override
          public void onIdle() {
            relieved.add(Thread.currentThread());
          }
        };
    work.expectMore = true;
    ConnectionThreadPool<Runnable> pool = start(work, threads, 2, new ResourceUsageLimiter(10));
    var executed = new LinkedBlockingQueue<Thread>();
    work.add(() -> {
      await().until(() -> work.readers.get() == 1);
      executed.add(Thread.currentThread());
    });
    Thread first = executed.take();
    await().until(() -> relieved.contains(first));
    end(pool, work);
  }

  @Test
  void concurrencyReachesButNeverExceedsTheLimit() {
    var work = new QueueWorker();
    work.expectMore = true;
    ResourceUsageLimiter extras = new ResourceUsageLimiter(100);
    ConnectionThreadPool<Runnable> pool = start(work, threads, 5, extras);
    var gate = new CountDownLatch(1);
    var running = new AtomicInteger();
    for (int i = 0; i < 20; i++) {
      work.add(() -> {
        running.incrementAndGet();
        Uninterruptibles.awaitUninterruptibly(gate);
      });
    }
    await().until(() -> running.get() == 5);
    pool.wakeReaderIfStalled();
    pool.wakeReaderIfStalled();
    assertThat(extras.used()).isEqualTo(4);
    assertThat(work.tasks).hasSize(15);
    gate.countDown();
    await().until(work.tasks::isEmpty);
    end(pool, work);
    assertThat(extras.used()).isZero();
  }

  @Test
  void theFirstThreadContinuesAloneIfNoOtherCanStart() {
    var work = new QueueWorker();
    work.expectMore = true;
    ResourceUsageLimiter extras = new ResourceUsageLimiter(100);
    ConnectionThreadPool<Runnable> pool =
        start(
            work,
            _ -> {
              throw new RejectedExecutionException();
            },
            5,
            extras);
    var done = new CountDownLatch(100);
    for (int i = 0; i < 100; i++) {
      work.add(done::countDown);
    }
    Uninterruptibles.awaitUninterruptibly(done);
    assertThat(extras.used()).isZero();
    end(pool, work);
  }

  @Test
  void interruptsReachOnlyRunningTasks() throws Exception {
    var work = new QueueWorker();
    work.expectMore = true;
    var leftInterrupted = new AtomicInteger();
    ConnectionThreadPool<Runnable> pool =
        start(
            work,
            task ->
                threads.execute(() -> {
                  task.run();
                  if (Thread.interrupted()) {
                    leftInterrupted.incrementAndGet();
                  }
                }),
            5,
            new ResourceUsageLimiter(10));
    var interrupted = new AtomicBoolean();
    var started = new CountDownLatch(1);
    work.add(() -> {
      started.countDown();
      try {
        new CountDownLatch(1).await();
      } catch (InterruptedException e) {
        interrupted.set(true);
      }
    });
    started.await();
    await().until(() -> work.readers.get() == 1);
    pool.shutdown(true);
    work.tasks.add(Optional.empty());
    await().until(() -> work.terminations.get() == 1);
    assertThat(interrupted).isTrue();
    assertThat(leftInterrupted).hasValue(0);
  }

  @Test
  void everyTaskRunsOnceWhileThreadsStartAndStop() {
    var work = new QueueWorker();
    work.random = new Random(1);
    ResourceUsageLimiter extras = new ResourceUsageLimiter(6);
    ConnectionThreadPool<Runnable> pool = start(work, threads, 8, extras);
    int pieces = 20_000;
    var done = new AtomicInteger();
    var meeting = new LinkedBlockingQueue<Integer>(2);
    for (int i = 0; i < pieces; i++) {
      int number = i;
      work.add(() -> {
        // Occasionally, a task waits for the task that follows it.
        if (number % 100 == 0) {
          var _ = Uninterruptibles.takeUninterruptibly(meeting);
        } else if (number % 100 == 1) {
          Uninterruptibles.putUninterruptibly(meeting, number);
        }
        done.incrementAndGet();
      });
    }
    await()
        .pollInterval(1, TimeUnit.MILLISECONDS)
        .atMost(TestTimeout.AFTER)
        .until(() -> {
          pool.wakeReaderIfStalled();
          return done.get() == pieces;
        });
    assertThat(work.peakReaders.get()).isEqualTo(1);
    end(pool, work);
    assertThat(done.get()).isEqualTo(pieces);
    assertThat(extras.used()).isZero();
    assertThat(work.terminations.get()).isEqualTo(1);
  }

  @Test
  void aPoolShutDownBeforeItStartsEndsOnceItsFirstThreadRuns() {
    var work = new QueueWorker();
    work.tasks.add(Optional.empty());
    var pool = new ConnectionThreadPool<>(work, "pool", threads, 5, new ResourceUsageLimiter(10));
    pool.shutdown(true);
    assertThat(work.terminations).hasValue(0);
    pool.runFirstThread();
    assertThat(work.terminations).hasValue(1);
  }

  /**
   * A pool that has lent its reader role needs no thread, and does not end until the role is
   * returned.
   */
  @Test
  void aLentRoleKeepsAPoolAliveWithoutThreads() throws InterruptedException {
    var lends = new AtomicBoolean(true);
    var lent = new CountDownLatch(1);
    var work =
        new QueueWorker() {
          @Override
          public boolean shouldHandOffReading() {
            return lends.get();
          }

          @Override
          public void onReadingHandedOff() {
            lent.countDown();
          }
        };
    ResourceUsageLimiter extras = new ResourceUsageLimiter(10);
    ConnectionThreadPool<Runnable> pool = start(work, threads, 10, extras);
    lent.await();
    lends.set(false);
    var done = new CountDownLatch(1);
    work.add(done::countDown);
    pool.wakeReaderIfStalled();
    pool.wakeReaderIfStalled();
    assertThat(work.readers).hasValue(0);
    threads.execute(pool::resumeReading);
    done.await();
    end(pool, work);
    assertThat(extras.used()).isZero();
  }

  @Test
  void aPoolEndsWhenItsLentRoleIsReturned() throws InterruptedException {
    var lent = new CountDownLatch(1);
    var work =
        new QueueWorker() {
          @Override
          public boolean shouldHandOffReading() {
            return true;
          }

          @Override
          public void onReadingHandedOff() {
            lent.countDown();
          }
        };
    ConnectionThreadPool<Runnable> pool = start(work, threads, 10, new ResourceUsageLimiter(10));
    lent.await();
    pool.shutdown(true);
    assertThat(work.terminations).hasValue(0);
    pool.resumeReading();
    assertThat(work.terminations).hasValue(1);
  }
}

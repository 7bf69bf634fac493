package io.mirrorctl.net;

import java.util.ArrayDeque;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * The thread pool of one connection. The pool uses the leader/followers pattern. One thread at a
 * time has the reader role, which is the right to read from the socket. A thread reads a request,
 * gives up the reader role and then executes the request itself. Meanwhile, another thread
 * continues reading. After a thread finishes its request, it takes the reader role back if the role
 * is still free. If a client sends one request at a time, a single thread therefore serves that
 * client without a hand-off.
 *
 * <p>When a thread releases the reader role, the {@link Worker} decides whether to wake another
 * thread. If no thread is woken and the request takes a long time, {@link #wakeReaderIfStalled}
 * wakes a thread later.
 *
 * <p>The pool can also let an external reader take over the socket; see {@linkplain
 * Worker#shouldHandOffReading shouldHandOffReading}. While an external reader reads the socket, no
 * pool thread reads it. During that time, the pool can shrink to zero threads.
 *
 * <p>Threading: thread-safe. The pool terminates when {@link #shutdown} has been called and every
 * thread has exited. The last thread to exit runs {@link Worker#onTerminated}. The pool cannot
 * terminate until {@link #runFirstThread} has been called, so {@code runFirstThread} must be called
 * even after a shutdown.
 *
 * @param <T> the type of a unit of work
 */
public final class ConnectionThreadPool<T> {

  /** The work that the pool's threads perform. These methods must not throw exceptions. */
  public interface Worker<T> {
    /**
     * Waits for the next unit of work. Returns null when no more work will arrive, so that the pool
     * can stop reading from the socket.
     */
    @Nullable T next();

    /** Returns whether more work is likely to arrive while the given work is executed. */
    boolean expectMore(T work);

    void execute(T work);

    /**
     * Returns whether a thread outside the pool should take over reading from the socket. The
     * pool's current reader thread calls this method before each read.
     */
    default boolean shouldHandOffReading() {
      return false;
    }

    /**
     * Called when a thread outside the pool has temporarily taken over reading from the connection.
     * The pool thread that was reading has already left the pool. A call to {@link #resumeReading}
     * must follow.
     */
    default void onReadingHandedOff() {}

    /**
     * Called when the current thread has finished its work and will not read the next request. The
     * thread is about to become idle or exit.
     */
    default void onIdle() {}

    /**
     * Called when the pool's last thread has exited. Tasks that were started with {@link
     * #runDetached} might still be running.
     */
    void onTerminated();
  }

  private static final long IDLE_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(20);

  private final Worker<T> worker;
  private final String name;
  private final Executor threads;
  private final int maxThreads;
  private final ResourceUsageLimiter extraThreadQuota;

  private final AtomicBoolean readerRoleFree = new AtomicBoolean();

  /** A counter that is incremented each time a thread takes over reading from the connection. */
  private final AtomicInteger readerTurns = new AtomicInteger();

  private int turnsLastSeen;

  /**
   * The number of threads that have been woken and have not yet tried to take over reading from the
   * socket.
   */
  private final AtomicInteger pendingWakeups = new AtomicInteger();

  /** Guards the set of threads that belong to the pool. Held only briefly. */
  private final ReentrantLock lock = new ReentrantLock();

  private final ArrayDeque<PoolThread> idle = new ArrayDeque<>();
  private final Set<Thread> members = new LinkedHashSet<>();
  private int size;

  /**
   * The number of threads in {@link #runDetached}, whose tasks may block forever. The pool can
   * terminate without waiting for these threads.
   */
  private int detachedThreads;

  /**
   * Whether the first thread has started. The pool cannot terminate before its first thread starts.
   */
  private boolean started;

  private boolean terminated;
  private volatile boolean shutdownRequested;

  /**
   * Creates a pool.
   *
   * @param name the name that threads have while they work in this pool
   * @param threads an executor that starts a thread immediately for each task
   * @param maxThreads the maximum number of threads
   * @param extraThreadQuota the thread quota that all pools share; the first thread of each pool
   *     does not count against it
   */
  public ConnectionThreadPool(
      Worker<T> worker,
      String name,
      Executor threads,
      int maxThreads,
      ResourceUsageLimiter extraThreadQuota) {
    this.worker = worker;
    this.name = name;
    this.threads = threads;
    this.maxThreads = maxThreads;
    this.extraThreadQuota = extraThreadQuota;
  }

  /**
   * Makes the calling thread the pool's first thread and its first reader. Returns when the pool no
   * longer needs the calling thread.
   */
  public void runFirstThread() {
    lock.lock();
    try {
      size++;
      started = true;
    } finally {
      lock.unlock();
    }
    runWorkerLoop(true);
  }

  /**
   * Hands the socket back to the pool after an outside thread has been reading from it. The calling
   * thread starts reading requests, unless the pool has been shut down.
   */
  public void resumeReading() {
    runWorkerLoop(!shutdownRequested);
  }

  /**
   * Wakes a thread to read requests if no thread has held the reader role since the previous call
   * to this method. Reading stalls when all threads are busy executing their requests. A single
   * thread calls this method periodically.
   */
  public void wakeReaderIfStalled() {
    int now = readerTurns.get();
    if (readerRoleFree.get() && now == turnsLastSeen) {
      wakeOrStartThread();
    }
    turnsLastSeen = now;
  }

  /**
   * Shuts the pool down, so that no thread starts new work. If {@code interrupt} is set, the
   * working threads are interrupted, so that they abandon requests that have not started to
   * execute. If {@code interrupt} is not set, the threads finish their requests.
   */
  public void shutdown(boolean interrupt) {
    boolean justTerminated;
    lock.lock();
    try {
      shutdownRequested = true;
      idle.forEach(member -> member.wakeUp.signal());
      if (interrupt) {
        members.stream().filter(t -> !t.equals(Thread.currentThread())).forEach(Thread::interrupt);
      }
      justTerminated = tryTerminate();
    } finally {
      lock.unlock();
    }
    if (justTerminated) {
      worker.onTerminated();
    }
  }

  /**
   * Runs a task on the calling thread, but lets the pool terminate without waiting for it. Use this
   * method for a task that may block forever.
   */
  public void runDetached(Runnable task) {
    adjustDetachedCount(1);
    try {
      task.run();
    } finally {
      adjustDetachedCount(-1);
    }
  }

  private void adjustDetachedCount(int delta) {
    boolean justTerminated;
    lock.lock();
    try {
      detachedThreads += delta;
      justTerminated = tryTerminate();
    } finally {
      lock.unlock();
    }
    if (justTerminated) {
      worker.onTerminated();
    }
  }

  /**
   * Returns true on the first call after the pool has terminated, and false on all other calls. The
   * caller must hold the lock.
   */
  private boolean tryTerminate() {
    boolean justTerminated = shutdownRequested && started && !terminated && size == detachedThreads;
    terminated |= justTerminated;
    return justTerminated;
  }

  private void runWorkerLoop(boolean asReader) {
    PoolThread self = join();
    boolean handsOff = false;
    try {
      boolean reader = asReader;
      while (reader || acquireReaderRole(self)) {
        reader = false;
        handsOff = worker.shouldHandOffReading();
        if (handsOff) {
          return;
        }
        T work = worker.next();
        if (work == null) {
          return;
        }
        boolean more = worker.expectMore(work);
        // Do not free the reader role after a shutdown, because a thread that has not yet seen the
        // shutdown could take it.
        readerRoleFree.set(!shutdownRequested);
        if (more) {
          wakeOrStartThread();
        }
        worker.execute(work);
      }
    } finally {
      leave(self, handsOff);
    }
  }

  /**
   * Waits until it is this thread's turn to read from the socket. Returns false if this thread is
   * no longer needed.
   */
  private boolean acquireReaderRole(PoolThread self) {
    while (!shutdownRequested) {
      if (readerRoleFree.get() && readerRoleFree.compareAndSet(true, false)) {
        readerTurns.lazySet(readerTurns.getPlain() + 1);
        return true;
      }
      worker.onIdle();
      if (!awaitWakeup(self)) {
        return false;
      }
    }
    worker.onIdle();
    return false;
  }

  /** Waits to be woken. Returns false if the idle timeout expired, so that the thread may exit. */
  private boolean awaitWakeup(PoolThread self) {
    lock.lock();
    try {
      self.woken = false;
      idle.addLast(self);
      long left = IDLE_TIMEOUT_NANOS;
      while (!self.woken && !readerRoleFree.get() && !shutdownRequested && left > 0) {
        left = self.wakeUp.awaitNanos(left);
      }
      if (self.woken) {
        pendingWakeups.decrementAndGet();
        return true;
      }
      idle.remove(self);
      return left > 0;
    } catch (InterruptedException e) {
      // The pool was shut down, or the device left the interrupt flag set. The caller handles both
      // cases.
      if (self.woken) {
        pendingWakeups.decrementAndGet();
      }
      idle.remove(self);
      return true;
    } finally {
      lock.unlock();
    }
  }

  /** Wakes or starts one more thread, unless a wakeup is already pending. */
  private void wakeOrStartThread() {
    if (pendingWakeups.get() > 0) {
      return;
    }
    PoolThread next;
    lock.lock();
    try {
      if (shutdownRequested) {
        return;
      }
      next = idle.pollLast();
      if (next != null) {
        next.woken = true;
        next.wakeUp.signal();
      } else if (size < maxThreads && extraThreadQuota.tryAcquire()) {
        size++;
      } else {
        return;
      }
      pendingWakeups.incrementAndGet();
    } finally {
      lock.unlock();
    }
    if (next == null) {
      startThread();
    }
  }

  private void startThread() {
    try {
      threads.execute(() -> {
        pendingWakeups.decrementAndGet();
        runWorkerLoop(false);
      });
    } catch (RejectedExecutionException | OutOfMemoryError e) {
      // No more threads can be started, so the existing threads continue alone.
      pendingWakeups.decrementAndGet();
      releaseThreadSlot();
    }
  }

  private PoolThread join() {
    Thread thread = Thread.currentThread();
    PoolThread self = new PoolThread(thread, thread.getName(), lock.newCondition());
    thread.setName(name);
    lock.lock();
    try {
      members.add(thread);
    } finally {
      lock.unlock();
    }
    return self;
  }

  /**
   * Removes the current thread from the pool.
   *
   * @param handsOff whether the thread lends the reader role to a reader outside the pool; if true,
   *     the pool reserves the thread's slot for that reader
   */
  private void leave(PoolThread self, boolean handsOff) {
    lock.lock();
    try {
      members.remove(self.thread);
    } finally {
      lock.unlock();
    }
    // From here on, this pool no longer interrupts the thread.
    Thread.interrupted();
    self.thread.setName(self.originalName);
    if (handsOff) {
      worker.onReadingHandedOff();
    } else {
      releaseThreadSlot();
    }
  }

  private void releaseThreadSlot() {
    boolean last;
    boolean justTerminated;
    lock.lock();
    try {
      last = --size == 0;
      shutdownRequested |= last;
      justTerminated = tryTerminate();
    } finally {
      lock.unlock();
    }
    if (!last) {
      extraThreadQuota.release();
    }
    if (justTerminated) {
      worker.onTerminated();
    }
  }

  private static final class PoolThread {
    private final Thread thread;
    private final String originalName;
    private final Condition wakeUp;

    /** Whether the pool has woken this idle thread. Guarded by the pool's lock. */
    private boolean woken;

    PoolThread(Thread thread, String originalName, Condition wakeUp) {
      this.thread = thread;
      this.originalName = originalName;
      this.wakeUp = wakeUp;
    }
  }
}

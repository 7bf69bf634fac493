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
 * The thread pool of one connection, which uses the leader/followers pattern. One thread at a time
 * has the reader role, which is the right to read from the socket. A thread reads a request, gives
 * up the reader role and then executes the request itself. Meanwhile, another thread continues
 * reading. After a thread finishes its request, it takes the reader role back if the role is still
 * free. If a client sends one request at a time, a single thread therefore serves that client
 * without a hand-off.
 *
 * <p>When a thread releases the reader role, the {@link Worker} decides whether to wake another
 * thread. If no thread is woken and the request takes a long time, {@link #wakeReaderIfStalled}
 * wakes a thread later.
 *
 * <p>The pool can also let an external reader take over the socket; see {@linkplain
 * Worker#lendsRole lendsRole}. While an external reader reads the socket, no pool thread does, and
 * the pool may have no threads at all.
 *
 * <p>Threading: thread-safe. The pool terminates when {@link #shutdown} has been called and every
 * thread has exited. The last thread to exit runs {@link Worker#over}. The pool cannot terminate
 * until {@link #lead} has been called, so that call is required even after a shutdown.
 *
 * @param <T> the type of a unit of work
 */
public final class ConnectionThreadPool<T> {

  /** The work that the pool's threads perform. None of these methods may throw. */
  public interface Worker<T> {
    /**
     * Waits for the next unit of work. Returns null when the work has ended and the pool can stop
     * reading from the socket.
     */
    @Nullable T next();

    /** Returns whether more work is likely to arrive while the given work is executed. */
    boolean expectMore(T work);

    void execute(T work);

    /**
     * Returns whether a thread outside the pool should take over reading from the socket. The pool thread that holds the reader role calls this method before each read.
     */
    default boolean lendsRole() {
      return false;
    }

    /**
     * Called when a thread outside the pool has temporarily taken over reading from the connection.
     * The pool thread that was reading has already left the pool. A call to {@link #resumeReading}
     * must follow.
     */
    default void lent() {}

    /** Called when the current thread has finished its work and is about to become idle or exit instead of reading the next request. */
    default void relieved() {}

    /**
     * Called when the pool's last thread has exited. This callback does not wait for tasks that
     * were started with {@link #apart}.
     */
    void over();
  }

  private static final long IDLE_NANOS = TimeUnit.SECONDS.toNanos(20);

  private final Worker<T> duty;
  private final String name;
  private final Executor threads;
  private final int limit;
  private final ResourceUsageLimiter extras;

  private final AtomicBoolean roleFree = new AtomicBoolean();

  /** A counter that is incremented each time a thread takes over reading from the connection. */
  private final AtomicInteger turns = new AtomicInteger();

  private int turnsLastSeen;

  /** The number of threads that have been woken and have not yet tried to take the reader role. */
  private final AtomicInteger pendingWakeups = new AtomicInteger();

  /** Guards the pool's membership. Held only briefly. */
  private final ReentrantLock lock = new ReentrantLock();

  private final ArrayDeque<Member> idle = new ArrayDeque<>();
  private final Set<Thread> members = new LinkedHashSet<>();
  private int size;

  /**
   * The number of threads that are running a task that may block forever; see {@link #apart}. The
   * pool can terminate without waiting for these threads.
   */
  private int apart;

  /**
   * Whether the first thread has started. The pool cannot terminate before its first thread starts.
   */
  private boolean begun;

  private boolean over;
  private volatile boolean dismissed;

  /**
   * Creates a pool.
   *
   * @param name the name that threads have while they work in this pool
   * @param threads an executor that starts a thread immediately for each task
   * @param limit the maximum number of threads
   * @param extras the thread quota that all pools share; the first thread of each pool does not
   *     count against it
   */
  public ConnectionThreadPool(
      Worker<T> duty, String name, Executor threads, int limit, ResourceUsageLimiter extras) {
    this.duty = duty;
    this.name = name;
    this.threads = threads;
    this.limit = limit;
    this.extras = extras;
  }

  /**
   * Makes the calling thread the pool's first thread and its first reader. Returns when the pool no
   * longer needs the calling thread.
   */
  public void lead() {
    lock.lock();
    try {
      size++;
      begun = true;
    } finally {
      lock.unlock();
    }
    work(true);
  }

  /**
   * Makes the pool read requests again after an external reader has been reading them. The calling
   * thread starts reading requests, unless the pool has been shut down.
   */
  public void resumeReading() {
    work(!dismissed);
  }

  /**
   * Wakes a thread to read requests if none has read since the previous call to this method.
   * Reading stalls when all threads are busy executing their requests. A single thread calls this
   * method periodically.
   */
  public void wakeReaderIfStalled() {
    int now = turns.get();
    if (roleFree.get() && now == turnsLastSeen) {
      wakeOrStartThread();
    }
    turnsLastSeen = now;
  }

  /**
   * Shuts the pool down, so that no thread starts new work. If {@code interrupt} is set, the
   * working threads are interrupted, so that they abandon requests that have not started to
   * execute. Otherwise, the threads finish their requests.
   */
  public void shutdown(boolean interrupt) {
    boolean ends;
    lock.lock();
    try {
      dismissed = true;
      idle.forEach(member -> member.wakeUp.signal());
      if (interrupt) {
        members.stream().filter(t -> !t.equals(Thread.currentThread())).forEach(Thread::interrupt);
      }
      ends = ends();
    } finally {
      lock.unlock();
    }
    if (ends) {
      duty.over();
    }
  }

  /**
   * Runs a task on the calling thread, but lets the pool terminate without waiting for it. Use this method for a task that may block forever.
   */
  public void apart(Runnable task) {
    stepAside(1);
    try {
      task.run();
    } finally {
      stepAside(-1);
    }
  }

  private void stepAside(int threads) {
    boolean ends;
    lock.lock();
    try {
      apart += threads;
      ends = ends();
    } finally {
      lock.unlock();
    }
    if (ends) {
      duty.over();
    }
  }

  /**
   * Returns true on the first call after the pool has terminated, and false on all other calls. The
   * caller must hold the lock.
   */
  private boolean ends() {
    boolean ends = dismissed && begun && !over && size == apart;
    over |= ends;
    return ends;
  }

  private void work(boolean asReader) {
    Member self = join();
    boolean lends = false;
    try {
      boolean reader = asReader;
      while (reader || takeRole(self)) {
        reader = false;
        lends = duty.lendsRole();
        if (lends) {
          return;
        }
        T work = duty.next();
        if (work == null) {
          return;
        }
        boolean more = duty.expectMore(work);
        // Do not free the reader role after a shutdown, because a thread that has not yet seen the
        // shutdown could take it.
        roleFree.set(!dismissed);
        if (more) {
          wakeOrStartThread();
        }
        duty.execute(work);
      }
    } finally {
      leave(self, lends);
    }
  }

  /** Waits for the reader role. Returns false if this thread is no longer needed. */
  private boolean takeRole(Member self) {
    while (!dismissed) {
      if (roleFree.get() && roleFree.compareAndSet(true, false)) {
        turns.lazySet(turns.getPlain() + 1);
        return true;
      }
      duty.relieved();
      if (!awaitWakeup(self)) {
        return false;
      }
    }
    duty.relieved();
    return false;
  }

  /** Waits to be woken. Returns false if the idle timeout expired, so that the thread may exit. */
  private boolean awaitWakeup(Member self) {
    lock.lock();
    try {
      self.called = false;
      idle.addLast(self);
      long left = IDLE_NANOS;
      while (!self.called && !roleFree.get() && !dismissed && left > 0) {
        left = self.wakeUp.awaitNanos(left);
      }
      if (self.called) {
        pendingWakeups.decrementAndGet();
        return true;
      }
      idle.remove(self);
      return left > 0;
    } catch (InterruptedException e) {
      // The pool was shut down, or the device left the interrupt flag set. The caller handles both
      // cases.
      if (self.called) {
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
    Member next;
    lock.lock();
    try {
      if (dismissed) {
        return;
      }
      next = idle.pollLast();
      if (next != null) {
        next.called = true;
        next.wakeUp.signal();
      } else if (size < limit && extras.tryTake()) {
        size++;
      } else {
        return;
      }
      pendingWakeups.incrementAndGet();
    } finally {
      lock.unlock();
    }
    if (next == null) {
      start();
    }
  }

  private void start() {
    try {
      threads.execute(() -> {
        pendingWakeups.decrementAndGet();
        work(false);
      });
    } catch (RejectedExecutionException | OutOfMemoryError e) {
      // No more threads can be started, so the existing threads continue alone.
      pendingWakeups.decrementAndGet();
      depart();
    }
  }

  private Member join() {
    Thread thread = Thread.currentThread();
    Member self = new Member(thread, thread.getName(), lock.newCondition());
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
   * @param lends whether the thread lends the reader role to a reader outside the pool; if true,
   *     the pool reserves the thread's slot for that reader
   */
  private void leave(Member self, boolean lends) {
    lock.lock();
    try {
      members.remove(self.thread);
    } finally {
      lock.unlock();
    }
    // From here on, this pool no longer interrupts the thread.
    Thread.interrupted();
    self.thread.setName(self.ownName);
    if (lends) {
      duty.lent();
    } else {
      depart();
    }
  }

  private void depart() {
    boolean last;
    boolean ends;
    lock.lock();
    try {
      last = --size == 0;
      dismissed |= last;
      ends = ends();
    } finally {
      lock.unlock();
    }
    if (!last) {
      extras.give();
    }
    if (ends) {
      duty.over();
    }
  }

  private static final class Member {
    private final Thread thread;
    private final String ownName;
    private final Condition wakeUp;

    /** Whether the pool has woken this idle thread. Guarded by the pool's lock. */
    private boolean called;

    Member(Thread thread, String ownName, Condition wakeUp) {
      this.thread = thread;
      this.ownName = ownName;
      this.wakeUp = wakeUp;
    }
  }
}

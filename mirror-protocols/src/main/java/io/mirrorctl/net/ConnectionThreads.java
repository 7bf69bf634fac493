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
 * The threads of one connection. One of them has the reader role: it takes a request from the
 * socket, lays the role down and executes the request itself; meanwhile another reads on. A thread
 * that has finished its request takes the role back if it still lies there, so that a client with
 * one request at a time is served by one thread, without a hand-over.
 *
 * <p>Whether a colleague is called when the role is laid down is the {@link Duty}'s choice. If it
 * declines and the request takes long, {@link #callIfStuck} makes up for it.
 *
 * <p>The role can also be {@linkplain Duty#lendsRole lent}: no thread of the pool reads then, and
 * there need not be any.
 *
 * <p>Threading: safe from any thread. Ends when {@link #dismiss} was called and every thread has
 * left; the last one runs {@link Duty#over}. It does not end before {@link #lead}, which follows
 * also if it was dismissed by then.
 *
 * @param <T> a piece of work
 */
public final class ConnectionThreads<T> {

  /** What the threads do; none of these methods throws. */
  public interface Duty<T> {
    /** Waits for the next piece of work; null if there will be none, and nobody need read on. */
    @Nullable T next();

    /** Whether more work is likely to arrive while the piece just read is executed. */
    boolean expectMore(T work);

    void execute(T work);

    /**
     * Whether a reader outside the pool, not notified yet, is to continue reading; asked of the
     * thread with the reader role.
     */
    default boolean lendsRole() {
      return false;
    }

    /** The role is out until {@link #goOn}, which has to follow; the thread that had it is gone. */
    default void lent() {}

    /** This thread has executed its work and does not read on. */
    default void relieved() {}

    /** The last thread has left, but for those that are {@linkplain #apart apart}. */
    void over();
  }

  private static final long IDLE_NANOS = TimeUnit.SECONDS.toNanos(20);

  private final Duty<T> duty;
  private final String name;
  private final Executor threads;
  private final int limit;
  private final Quota extras;

  private final AtomicBoolean roleFree = new AtomicBoolean();

  /** How often the role was taken; written by the one that takes it. */
  private final AtomicInteger turns = new AtomicInteger();

  private int turnsLastSeen;

  /** Threads that were called and have not looked for the role yet. */
  private final AtomicInteger coming = new AtomicInteger();

  /** Guards the members; held for a few instructions only. */
  private final ReentrantLock lock = new ReentrantLock();

  private final ArrayDeque<Member> idle = new ArrayDeque<>();
  private final Set<Thread> members = new LinkedHashSet<>();
  private int size;

  /** Those of them that nobody waits for: see {@link #apart}. */
  private int apart;

  /** The first thread has come: there is nothing to end before. */
  private boolean begun;

  private boolean over;
  private volatile boolean dismissed;

  /**
   * @param name for the threads while they work here
   * @param threads starts a thread at once for each task
   * @param limit threads at most
   * @param extras how many threads beyond the first one of each, all pools together may have
   */
  public ConnectionThreads(Duty<T> duty, String name, Executor threads, int limit, Quota extras) {
    this.duty = duty;
    this.name = name;
    this.threads = threads;
    this.limit = limit;
    this.extras = extras;
  }

  /** Works as the first thread, with the reader role, until this thread is not needed any more. */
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

  /** The role that was lent is back: works with it, if there is still work. */
  public void goOn() {
    work(!dismissed);
  }

  /**
   * Calls a reader if the role lies free and nobody has taken it since this was last asked: the
   * threads that would take it are busy with their requests. Asked by one thread, at regular times.
   */
  public void callIfStuck() {
    int now = turns.get();
    if (roleFree.get() && now == turnsLastSeen) {
      call();
    }
    turnsLastSeen = now;
  }

  /**
   * Sends everybody home: nobody takes up new work. With {@code interrupt} those at work are asked
   * to give up what has not begun, else they finish it.
   */
  public void dismiss(boolean interrupt) {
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
   * Runs something that may hold the calling thread for ever, and that is nobody's business: the
   * pool may end without this thread.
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

  /** Lock held. Whether no thread works here any more; true once. */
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
        roleFree.set(!dismissed); // a thread about to take it may not have seen that yet
        if (more) {
          call();
        }
        duty.execute(work);
      }
    } finally {
      leave(self, lends);
    }
  }

  /** Waits for the reader role; false if this thread is not needed any more. */
  private boolean takeRole(Member self) {
    while (!dismissed) {
      if (roleFree.get() && roleFree.compareAndSet(true, false)) {
        turns.lazySet(turns.getPlain() + 1);
        return true;
      }
      duty.relieved();
      if (!lieIdle(self)) {
        return false;
      }
    }
    duty.relieved();
    return false;
  }

  /** Waits to be called; false if that did not happen for so long that the thread may leave. */
  private boolean lieIdle(Member self) {
    lock.lock();
    try {
      self.called = false;
      idle.addLast(self);
      long left = IDLE_NANOS;
      while (!self.called && !roleFree.get() && !dismissed && left > 0) {
        left = self.wakeUp.awaitNanos(left);
      }
      if (self.called) {
        coming.decrementAndGet();
        return true;
      }
      idle.remove(self);
      return left > 0;
    } catch (InterruptedException e) {
      // the pool is dismissed, or the device left the interrupt set; the caller sees both
      if (self.called) {
        coming.decrementAndGet();
      }
      idle.remove(self);
      return true;
    } finally {
      lock.unlock();
    }
  }

  /** Brings one more thread, unless one is on its way already. */
  private void call() {
    if (coming.get() > 0) {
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
      coming.incrementAndGet();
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
        coming.decrementAndGet();
        work(false);
      });
    } catch (RejectedExecutionException | OutOfMemoryError e) {
      // no more threads to be had: those there are go on alone
      coming.decrementAndGet();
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
   * @param lends whether the thread's place remains, for the holder of the role
   */
  private void leave(Member self, boolean lends) {
    lock.lock();
    try {
      members.remove(self.thread);
    } finally {
      lock.unlock();
    }
    // from here on nobody interrupts this thread on behalf of this pool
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

    /** Guarded by the pool's lock. */
    private boolean called;

    Member(Thread thread, String ownName, Condition wakeUp) {
      this.thread = thread;
      this.ownName = ownName;
      this.wakeUp = wakeUp;
    }
  }
}

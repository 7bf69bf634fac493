package io.mirrorctl.core.block;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Invariant;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A context of Linux AIO: requests are handed to it, and it reports when they have completed.
 *
 * <p>Threading: any thread.
 */
final class AioContext {
  private static final ValueLayout.OfLong LONG = ValueLayout.JAVA_LONG;

  /** {@code struct io_event} of linux/aio_abi.h: data, obj, res, res2. */
  private static final int EVENT_BYTES = 32;

  private final long id;
  private final int requests;
  private final Syscall kernel = new Syscall();
  private final MemorySegment events;
  private final MemorySegment patience;

  /** Requests that were taken, less those whose completions were delivered. */
  private final AtomicInteger underWay = new AtomicInteger();

  /** Held by the thread that fetches completions, until it has delivered them. */
  private final ReentrantLock hearing = new ReentrantLock();

  /** Made once: fetched completions must be delivered even if there is no memory left. */
  private final Runnable telling = this::tellFetched;

  private int fetched;
  private Listener hears;

  /** Hears of ends. */
  interface Listener {
    /**
     * One request has ended.
     *
     * @param result a number of bytes, or minus the errno
     */
    void ended(int place, int result);
  }

  /**
   * Asks the kernel for one.
   *
   * @param requests how many may be under way
   * @throws DeviceException if this host refuses Linux AIO, or has promised all of it to others
   */
  AioContext(int requests) throws DeviceException {
    Arena arena = Arena.ofAuto();
    this.requests = requests;
    this.events = arena.allocate((long) EVENT_BYTES * requests, 64);
    this.patience = arena.allocate(16, 8);
    MemorySegment place = arena.allocate(8, 8);
    long result = kernel.call(Syscall.IO_SETUP, requests, place.address(), 0);
    checkTaken(result, "io_setup");
    this.id = place.get(LONG, 0);
    try { // a container may allow one call and refuse another
      checkTaken(kernel.call(Syscall.IO_SUBMIT, id, 0, 0), "io_submit");
      checkTaken(kernel.call(Syscall.IO_GETEVENTS, id, 0, 0), "io_getevents");
    } catch (DeviceException e) {
      destroy();
      throw e;
    }
  }

  private static void checkTaken(long result, String call) throws DeviceException {
    if (Errno.EAGAIN.is(result)) {
      throw new DeviceException(
          IoFailure.BUSY,
          call
              + ": other programs have used up the fs.aio-max-nr limit; raise it"
              + " (sysctl fs.aio-max-nr=1048576), then restart mirrorctl");
    }
    if (result < 0 && !Errno.EINTR.is(result)) {
      DeviceException refused = Errno.exception(result, call);
      throw new DeviceException(
          refused.failure(),
          refused.getMessage()
              + "; in a container, let the seccomp profile allow io_setup, io_submit, io_getevents"
              + " and io_destroy, then restart mirrorctl",
          refused);
    }
  }

  /** How many may be under way. */
  int requests() {
    return requests;
  }

  /**
   * Hands over requests.
   *
   * @param with of the calling thread
   * @param pointers the address of those of their control blocks
   * @return how many were taken, or minus the errno, which is that of the first alone
   */
  long submit(Syscall with, int count, long pointers) {
    long taken = with.call(Syscall.IO_SUBMIT, id, count, pointers);
    if (taken > 0) {
      underWay.addAndGet((int) taken);
    }
    return taken;
  }

  /**
   * Waits for completions and delivers them together.
   *
   * @param atLeast how many to wait for
   * @param nanos for how long; 0 is for ever
   * @return how many it has delivered, or minus the errno
   */
  int tell(int atLeast, long nanos, Listener listener) {
    hearing.lock();
    try {
      patience.set(LONG, 8, nanos);
      long limit = nanos > 0 ? patience.address() : 0;
      int count =
          (int)
              kernel.call(Syscall.IO_GETEVENTS, id, atLeast, requests, events.address(), limit, 0);
      if (count > 0) {
        underWay.addAndGet(-count);
        fetched = count;
        hears = listener;
        Burst.of(telling);
      }
      return count;
    } finally {
      hearing.unlock();
    }
  }

  private void tellFetched() {
    for (int i = 0; i < fetched; i++) {
      long at = (long) EVENT_BYTES * i;
      hears.ended((int) events.get(LONG, at), (int) events.get(LONG, at + 16));
    }
  }

  /**
   * Delivers the completions of all requests in flight, while no thread submits more.
   *
   * @param nanos 0 is for ever; each completion is delivered at once then, as the next may never
   *     come
   * @return false if nothing has ended for so long
   */
  boolean tellAll(long nanos, Listener listener) {
    hearing.lock(); // what is under way stays so until it is waited for
    try {
      while (underWay.get() > 0) {
        int told = tell(nanos > 0 ? underWay.get() : 1, nanos, listener);
        Invariant.check(told >= 0 || Errno.EINTR.is(told), "io_getevents: %d", told);
        if (told == 0) {
          return false;
        }
      }
      return true;
    } finally {
      hearing.unlock();
    }
  }

  /** Delivers the completions available now, unless another thread fetches them. */
  void tellEnded(Listener listener) {
    if (hearing.tryLock()) {
      try {
        if (underWay.get() > 0) {
          int _ = tell(0, 0, listener);
        }
      } finally {
        hearing.unlock();
      }
    }
  }

  /** Requests under way, roughly while others hand over or hear of ends. */
  int underWay() {
    return underWay.get();
  }

  /** Destroys the context and ends all waits for completions; nothing may be in flight. */
  void destroy() {
    long _ = new Syscall().call(Syscall.IO_DESTROY, id, 0, 0);
  }

  /**
   * Small contexts of Linux AIO for threads that wait for the ends of their own requests: each has
   * one for itself meanwhile.
   *
   * <p>Threading: any thread.
   */
  static final class OwnContexts {
    private final int requests;
    private final int most;

    @GuardedBy("this")
    private final Deque<AioContext> idle = new ArrayDeque<>();

    @GuardedBy("this")
    private int made;

    @GuardedBy("this")
    private boolean closed;

    /**
     * @param requests how many each context may have under way
     * @param most how many there may be; beyond them threads share that of all
     */
    OwnContexts(int requests, int most) {
      this.requests = requests;
      this.most = most;
    }

    /** How many requests each context may have under way. */
    int requests() {
      return requests;
    }

    /** One with nothing under way; {@link #give} must follow. */
    synchronized Optional<AioContext> take() {
      AioContext used = idle.pollLast();
      if (used != null || made == most || closed) {
        return Optional.ofNullable(used);
      }
      made++;
      try {
        return Optional.of(new AioContext(requests));
      } catch (DeviceException | OutOfMemoryError refused) {
        made = most; // the host has no more, and is not asked each time
        return Optional.empty();
      }
    }

    /** Gives one back with nothing under way. */
    synchronized void give(AioContext context) {
      if (closed) {
        context.destroy();
      } else {
        idle.addLast(context);
      }
    }

    synchronized void close() {
      closed = true;
      idle.forEach(AioContext::destroy);
      idle.clear();
    }
  }
}

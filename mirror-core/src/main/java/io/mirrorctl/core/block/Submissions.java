package io.mirrorctl.core.block;

import io.mirrorctl.core.block.AioContext.OwnContexts;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.RejectedExecutionException;

/**
 * Direct I/O that is handed to the kernel many requests at a time, by Linux AIO. One thread
 * delivers the completions, except those that a thread {@linkplain Batch#submitAndTell waits for}
 * itself.
 *
 * <p>A killed process is gone only when the kernel has ended what it was handed, so locks on files
 * outlast every write.
 *
 * <p>Threading: any thread.
 */
public final class Submissions implements Closeable {
  private static final System.Logger LOG = System.getLogger(Submissions.class.getName());

  /**
   * Requests of this process that may be under way. A host has 65,536 for all by default, and may
   * have fewer left.
   */
  private static final int MOST = 2048;

  private static final int FEWEST = 128;

  /** Longest wait for a second end, in nanoseconds: a mirrored write has two at about one time. */
  private static final long PATIENCE_NANOS = 200_000;

  /** So long a thread waits for what it has begun itself; few requests take longer. */
  private static final long SOON_NANOS = 20_000_000;

  private final AioContext.Listener ends = this::end;
  private final AioContext common;
  private final OwnContexts own = new OwnContexts(16, 64);
  private final OwnContexts busy = new OwnContexts(512, 8);
  private final Env env;
  private volatile boolean closing;

  /** That of the process once it is wanted: simulations never take any of the host's. */
  private static volatile Optional<Submissions> begun = Optional.empty();

  private final Places places;

  /** Batches that are being handed over, to several files that may hold their threads. */
  private final Set<AioBatch> submitting = ConcurrentHashMap.newKeySet();

  /** Hears of the end of one request. */
  interface Ended {
    /** The result is a number of bytes, or minus the errno. */
    void ended(int result);
  }

  /** What {@link #tellSome} has left of the ends. */
  enum Rest {
    NOTHING,
    /** For its next call. */
    MORE,
    /** Another thread waits for them. */
    TOLD_ELSEWHERE
  }

  private Submissions(AioContext common, Env env) {
    this.common = common;
    this.places = new Places(common.requests());
    this.env = env;
  }

  /**
   * Begins, with a thread of its own.
   *
   * @throws DeviceException if this host refuses Linux AIO or a thread, or has promised all of it
   *     to others
   */
  public static Submissions start(Env env) throws DeviceException {
    var submissions = new Submissions(largest(), env);
    try {
      env.io().execute(submissions::tellOfEnds);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      submissions.close();
      throw new DeviceException(
          IoFailure.OTHER, "no thread is available to receive I/O completions", noThread);
    }
    return submissions;
  }

  /** One for as many requests as the host has left. */
  private static AioContext largest() throws DeviceException {
    for (int requests = MOST; requests > FEWEST; requests /= 2) {
      try {
        return new AioContext(requests);
      } catch (DeviceException refused) {
        LOG.log(Level.DEBUG, "Linux AIO for {0} requests: {1}", requests, refused.getMessage());
      }
    }
    return new AioContext(FEWEST);
  }

  /** An empty batch, for threads that must not be held. */
  public Batch batch() {
    return new AioBatch(this, false);
  }

  /**
   * An empty batch that takes writes to files, too: its {@link Batch#submit} may return only when a
   * file system is not frozen any more. All that goes to other disks begins meanwhile, if {@link
   * #helpHeld} is called now and then.
   */
  public Batch batchThatMayWait() {
    return new AioBatch(this, true);
  }

  /** That of the whole process; empty if this host refuses Linux AIO. */
  public static Optional<Submissions> ofProcess() {
    return Shared.ALL;
  }

  /** Why there is none {@linkplain #ofProcess of the process}; empty if there is one. */
  public static Optional<String> refusal() {
    return Shared.REFUSAL;
  }

  /**
   * Helps threads that have been blocked at one disk since the last call: begins what they have yet
   * to submit, and delivers the completions that they would deliver themselves.
   */
  public void helpHeld() {
    for (AioBatch held : submitting) {
      if (held.isHeld()) {
        try {
          env.io()
              .execute(() -> {
                held.tellEnded(ends);
                var rest = new AioBatch(this, true);
                held.moveRest(rest);
                rest.submit();
              });
        } catch (RejectedExecutionException | OutOfMemoryError noThread) {
          LOG.log(
              Level.WARNING,
              "no thread is available for requests that are queued behind a disk",
              noThread);
        }
      }
    }
  }

  /** As {@link #helpHeld} for the process, if it has handed anything to disks together yet. */
  public static void helpHeldOfProcess() {
    begun.ifPresent(Submissions::helpHeld);
  }

  Set<AioBatch> submitting() {
    return submitting;
  }

  /** That of the whole process, which lasts as long. */
  private static final class Shared {
    private static final Optional<Submissions> ALL;
    private static final Optional<String> REFUSAL;

    static {
      Optional<String> refusal = Optional.empty();
      try {
        begun = Optional.of(start(Env.system()));
        LOG.log(Level.INFO, "disk I/O by Linux AIO");
      } catch (DeviceException e) { // thrown on, it would keep the process from all I/O for good
        refusal = Optional.of(e.getMessage());
        LOG.log(Level.WARNING, "disk I/O by threads, as Linux AIO is refused: {0}", e.getMessage());
      }
      ALL = begun;
      REFUSAL = refusal;
    }

    private static final ThreadLocal<Optional<Batch>> BATCH =
        ThreadLocal.withInitial(() -> ALL.map(Submissions::batch));
    private static final ThreadLocal<Batch> PATIENT =
        ThreadLocal.withInitial(
            () -> ALL.map(Submissions::batchThatMayWait).orElseGet(Batch::withoutFiles));
  }

  /**
   * The calling thread's own batch, to be left empty. That of a virtual thread, which lives for one
   * task, is not for files.
   *
   * @return empty if this host refuses Linux AIO
   */
  public static Optional<Batch> ofThread() {
    return Thread.currentThread().isVirtual()
        ? Optional.of(Batch.withoutFiles())
        : Shared.BATCH.get();
  }

  /**
   * Another batch of the calling thread, to be left empty, as of {@link #batchThatMayWait}; where
   * there is none of that kind it is not for files.
   */
  public static Batch ofThreadThatMayWait() {
    return Thread.currentThread().isVirtual() ? Batch.withoutFiles() : Shared.PATIENT.get();
  }

  /** The context for requests whose completions this object's thread delivers. */
  AioContext common() {
    return common;
  }

  /** The contexts for requests whose own thread delivers their completions. */
  OwnContexts own() {
    return own;
  }

  /** The contexts for requests whose own thread delivers completions while it submits more. */
  OwnContexts busy() {
    return busy;
  }

  Places places() {
    return places;
  }

  /** A request has ended, or was never begun. Throws nothing, as others' ends follow. */
  void end(int place, int result) {
    try {
      places.get(place).ended().ended(result);
    } catch (RuntimeException | Error e) {
      Burst.report("the end of a request", e);
    }
    if (places.free(place) == 0 && closing) {
      synchronized (places) {
        places.notifyAll();
      }
    }
  }

  private void tellOfEnds() {
    var together = new EndsTogether();
    int count;
    do {
      int wanted = together.wanted(common.underWay());
      count = common.tell(wanted, wanted > 1 ? PATIENCE_NANOS : 0, ends);
      together.came(wanted, count);
    } while (count >= 0 || Errno.EINTR.is(count));
  }

  /**
   * Delivers the completions of what the calling thread has submitted to a context of its own. If
   * some take long, another thread waits for them, so that no disk holds this one.
   */
  void tellOwn(AioContext context, OwnContexts from) {
    if (context.tellAll(SOON_NANOS, ends)) {
      from.give(context);
    } else {
      tellElsewhere(context, from);
    }
  }

  /**
   * Delivers some completions of what the calling thread has in one of {@link #busy}. If none comes
   * in time, another thread waits for them.
   *
   * @param nanos how long to wait for one
   * @return what is left; unless there is more for the next call, the context is not the caller's
   *     any more
   */
  Rest tellSome(AioContext context, long nanos) {
    int all = context.underWay();
    // only a thread that has nothing else to do may wait for several
    int wanted = nanos > PATIENCE_NANOS ? EndsTogether.of(all) : 1;
    int told = wanted > 1 ? context.tell(wanted, PATIENCE_NANOS, ends) : 0;
    if (told == 0 && all > 0) {
      told = context.tell(1, nanos, ends);
    }
    if (context.underWay() == 0) {
      busy.give(context);
      return Rest.NOTHING;
    }
    if (told != 0) {
      return Rest.MORE;
    }
    tellElsewhere(context, busy);
    return Rest.TOLD_ELSEWHERE;
  }

  /** Has another thread wait for the ends of all that is under way in the context. */
  void tellElsewhere(AioContext context, OwnContexts from) {
    env.ioWhenPossible(() -> {
      boolean _ = context.tellAll(0, ends);
      from.give(context);
    });
  }

  /** Waits until nothing is under way any more. Nobody starts anything from then on. */
  @Override
  public void close() {
    closing = true;
    synchronized (places) {
      boolean interrupted = false;
      while (places.taken() > 0) {
        try {
          places.wait();
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
    own.close();
    busy.close();
    common.destroy(); // ends the thread
  }

  /**
   * How many ends of requests to wait for at a time. A mirrored write has two at about one time,
   * and with many requests, a few ends are delivered at the cost of one. But requests to a slow
   * disk count too, and may have no end for long: after each wait in vain more ends are delivered
   * as they come.
   *
   * <p>Threading: used by one thread.
   */
  static final class EndsTogether {
    /** Of so many waits, one is tried however often they are in vain. */
    private static final int MOST_LEFT_OUT = 1023;

    /** How many waits are left out after the next one in vain. */
    private int caution = 1;

    private int leftOut;

    /** The number to wait for now, of so many requests under way. */
    int wanted(int requests) {
      int wanted = of(requests);
      if (wanted > 1 && leftOut > 0) {
        leftOut--;
        return 1;
      }
      return wanted;
    }

    /** Hears how many came of those that were waited for. */
    void came(int wanted, int count) {
      if (wanted <= 1) {
        return;
      }
      if (count >= wanted) {
        caution = Math.max(1, caution / 2);
      } else {
        leftOut = caution;
        caution = Math.min(MOST_LEFT_OUT, 2 * caution + 1);
      }
    }

    /** The same where none of them can be slower than the others for long. */
    static int of(int requests) {
      return requests == 2 ? 2 : Math.clamp(requests / 4, 1, 8);
    }
  }
}

package io.mirrorctl.core.array.internal.member;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;

/**
 * One request to a disk: {@link #submit} sends it, {@link #carryOut} sends it and waits. It joins a
 * batch if the disk can begin it without waiting, and else runs on a thread of {@link Env#io}.
 *
 * <p>It is over for its caller when the disk has answered, or when it is {@linkplain #leave left}.
 * A request that was left may still use its buffer, so it works on a copy of the caller's. Where
 * there is no memory for a copy, it is <em>bound</em> to its caller, and cannot be left.
 */
public abstract class DiskRequest extends HangDetector.Sent implements Runnable {
  private static final System.Logger LOG = System.getLogger(DiskRequest.class.getName());

  /** After so long a thread is asked for again. */
  private static final long NO_THREAD_NANOS = TimeUnit.MILLISECONDS.toNanos(10);

  /** The time after which a request is late, for a caller that has no other way. */
  static final long NEVER_LATE = Long.MAX_VALUE;

  /** Hears once how a request has ended, on a thread that must not block. */
  public interface End {
    /**
     * The request is over.
     *
     * @param failure null if it was done
     */
    void ended(@Nullable Throwable failure);
  }

  final MemberDevice disk;
  private final boolean isBound;
  private Runnable over = () -> {};
  private @Nullable Throwable failure;

  /** Nobody waited for the answer. */
  private volatile boolean left;

  private DiskRequest(MemberDevice disk, boolean change, long late, boolean isBound) {
    super(change, isBound ? NEVER_LATE : late);
    this.disk = disk;
    this.isBound = isBound;
  }

  /** Does it on the calling thread. */
  abstract void call() throws IOException;

  /** Adds it to the batch, if the disk can begin it without waiting. */
  boolean start(Batch batch) {
    return false;
  }

  /** It was done in time: its caller gets the result. */
  void deliver() {}

  /** The disk does not use the buffer any more. */
  void release() {}

  /**
   * Sends it with the next {@link Batch#submit} at the latest. It never refuses: a disk that was
   * given up ends it with a failure.
   *
   * @param batch null if the caller has none, and waits
   * @param waits whether the caller is going to wait for the end: then it does the request itself
   *     if there is no thread
   */
  public final void submit(@Nullable Batch batch, boolean waits, End end) {
    over = () -> end.ended(finish());
    disk.submit(this, batch, waits);
  }

  /**
   * Sends it, and returns when it is done.
   *
   * @param batch empty, of the calling thread; or null
   */
  final void carryOut(@Nullable Batch batch) throws IOException {
    if (Thread.currentThread().isInterrupted()) {
      release();
      throw new InterruptedIOException("interrupted before a request to " + disk);
    }
    var ended = new CountDownLatch(1);
    over = ended::countDown;
    disk.submit(this, batch, true);
    if (batch != null) {
      batch.submitAndTell();
    }
    Uninterruptibles.awaitUninterruptibly(ended);
    IoTask.rethrow(finish()); // here, as the caller's buffer may be confined to its thread
  }

  private @Nullable Throwable finish() {
    if (failure == null) {
      deliver();
    }
    if (!left) {
      release();
    }
    return failure;
  }

  @Override
  public final void run() {
    run(this::callIfAwaited);
  }

  /** Whatever still has to be sent is not, if nobody waits: it would be late from the start. */
  private void callIfAwaited() throws IOException {
    if (!left) {
      call();
    }
  }

  private void run(IoTask task) {
    Throwable thrown = null;
    try {
      IoTask.uninterruptibly(task);
    } catch (IOException | RuntimeException | Error e) {
      thrown = e;
    }
    ended(disk.answered(this), thrown);
  }

  /** Has a thread do it, as soon as there is one. */
  final void toThread() {
    onThread(this::callIfAwaited);
  }

  private void onThread(IoTask task) {
    Env env = disk.env();
    AtomicInteger threads = disk.threads();
    threads.incrementAndGet();
    try {
      env.io()
          .execute(() -> {
            try {
              run(task);
            } finally {
              threads.decrementAndGet();
            }
          });
    } catch (OutOfMemoryError noThread) { // the disk is well: others' threads will be free soon
      threads.decrementAndGet();
      Future<?> _ =
          env.timer().schedule(() -> onThread(task), NO_THREAD_NANOS, TimeUnit.NANOSECONDS);
    } catch (RejectedExecutionException e) {
      threads.decrementAndGet();
      var stopping = new DeviceException(IoFailure.OTHER, disk + ": the node is stopping", e);
      ended(disk.answered(this), stopping);
    }
  }

  /**
   * The disk has nothing to do with it any more.
   *
   * @param awaited false if it was left before
   */
  final void ended(boolean awaited, @Nullable Throwable thrown) {
    if (awaited) {
      failure = thrown;
      over.run();
    } else {
      release();
      LOG.log(Level.DEBUG, "{0}: an abandoned request has completed", disk);
    }
  }

  /** The caller goes on without an answer, if it still waits. */
  final void leave(IOException why) {
    if (!isBound && disk.left(this)) {
      left = true;
      failure = why;
      over.run();
    }
  }

  /** The request as the disk sees it in a batch: not begun if nobody waits for it any more. */
  private final class Started extends Transfer.Passed {
    private static final Transfer READ = Transfer.read(_ -> {});
    private static final Transfer WRITE = Transfer.write(false, _ -> {});
    private static final Transfer DURABLE_WRITE = Transfer.write(true, _ -> {});
    private static final Transfer FLUSH = Transfer.flush(_ -> {});

    private Started(Transfer kind) {
      super(kind);
    }

    @Override
    public boolean mayBegin() {
      return !left;
    }

    @Override
    public void ended(Outcome outcome) {
      if (outcome.equals(Outcome.DONE)) {
        DiskRequest.this.ended(disk.answered(DiskRequest.this), null);
      } else if (outcome instanceof Failed(DeviceException cause)) {
        DiskRequest.this.ended(disk.answered(DiskRequest.this), cause);
      } else {
        onThread(() -> goOn(outcome instanceof Unsure(Result result) ? result.await() : outcome));
      }
    }

    private void goOn(Outcome outcome) throws IOException {
      if (outcome instanceof Failed(DeviceException cause)) {
        throw cause;
      }
      if (!outcome.equals(Outcome.DONE)) {
        callIfAwaited();
      }
    }
  }

  /** Fills a buffer from its position, which stays, to its limit. */
  static final class Read extends DiskRequest {
    private final long offset;
    private final ByteBuffer into;
    private final @Nullable ByteBuffer copy;
    private final long begun;

    /**
     * @param copy from the shared pool; null if there is no memory
     * @param late after so many nanoseconds it ends with a {@link LateException}
     */
    Read(MemberDevice disk, long offset, ByteBuffer into, @Nullable ByteBuffer copy, long late) {
      super(disk, false, late, copy == null);
      this.offset = offset;
      this.into = into;
      this.copy = copy;
      this.begun = disk.env().ticker().read();
    }

    @Override
    void call() throws IOException {
      disk.unguarded().read(offset, (copy == null ? into : copy).duplicate());
    }

    @Override
    boolean start(Batch batch) {
      return copy != null && disk.unguarded().start(batch, offset, copy, new Started(Started.READ));
    }

    @Override
    void deliver() {
      if (copy != null) {
        disk.readTook(disk.env().ticker().read() - begun);
        into.put(into.position(), copy, 0, into.remaining());
      }
    }

    @Override
    void release() {
      if (copy != null) {
        AlignedBuffers.shared().release(copy);
      }
    }
  }

  /** Writes bytes that requests to other members may read, too. */
  static final class Write extends DiskRequest {
    private final long offset;
    private final SentBytes bytes;
    private final @Nullable ByteBuffer copy;
    private final Set<WriteOption> options;
    private final Runnable done;

    /**
     * @param copy {@linkplain SentBytes#take taken} for it; null if there is no memory
     * @param done called if it was done in time, before its caller hears of that
     */
    Write(
        MemberDevice disk,
        long offset,
        SentBytes bytes,
        @Nullable ByteBuffer copy,
        Set<WriteOption> options,
        Runnable done) {
      super(disk, true, NEVER_LATE, copy == null);
      this.offset = offset;
      this.bytes = bytes;
      this.copy = copy;
      this.options = options;
      this.done = done;
    }

    @Override
    void call() throws IOException {
      disk.unguarded().write(offset, copy == null ? bytes.source() : copy.duplicate(), options);
    }

    @Override
    boolean start(Batch batch) {
      Transfer kind = options.contains(WriteOption.DURABLE) ? Started.DURABLE_WRITE : Started.WRITE;
      return copy != null && disk.unguarded().start(batch, offset, copy, new Started(kind));
    }

    @Override
    void deliver() {
      done.run();
    }

    @Override
    void release() {
      if (copy != null) {
        bytes.giveBack();
      }
    }
  }

  /** Makes durable what the disk has answered. */
  static final class Flush extends DiskRequest {
    Flush(MemberDevice disk) {
      super(disk, true, NEVER_LATE, false);
    }

    @Override
    void call() throws IOException {
      disk.unguarded().flush();
    }

    @Override
    boolean start(Batch batch) {
      return disk.unguarded().startFlush(batch, new Started(Started.FLUSH));
    }
  }

  /** Any other call of the disk: it has no buffer, and needs a thread. */
  static final class Other extends DiskRequest {
    private final IoTask task;

    Other(MemberDevice disk, boolean change, IoTask task) {
      super(disk, change, NEVER_LATE, false);
      this.task = task;
    }

    @Override
    void call() throws IOException {
      task.run();
    }
  }

  /** A read takes longer than usual, and its caller can read another member. */
  public static final class LateException extends IOException {
    private static final long serialVersionUID = 1L;

    LateException(String disk) {
      super(disk + ": a read takes longer than usual");
    }
  }
}

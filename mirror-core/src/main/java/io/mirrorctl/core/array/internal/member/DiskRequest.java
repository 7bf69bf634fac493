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
 * One request to a disk. The {@link #submit} method sends the request without waiting. The {@link
 * #execute} method sends the request and waits for it to end. If the disk can start the request
 * without blocking, the request is added to a batch. A request that cannot be batched runs on a
 * thread of {@link Env#io}.
 *
 * <p>For the caller, a request ends when the disk completes it or when the array {@linkplain
 * #abandon abandons} it. Each request works on a copy of the caller's buffer, because the disk may
 * still access the memory after the request is abandoned. If there is no memory to copy the buffer,
 * the request uses the caller's buffer directly and cannot be abandoned.
 */
public abstract class DiskRequest extends HangDetector.TrackedRequest implements Runnable {
  private static final System.Logger LOG = System.getLogger(DiskRequest.class.getName());

  /** The delay before retrying when no thread could be started. */
  private static final long THREAD_RETRY_NANOS = TimeUnit.MILLISECONDS.toNanos(10);

  /**
   * An infinite latency threshold. It is used when the caller must wait for the request even if the
   * disk is slow.
   */
  static final long NEVER_LATE = Long.MAX_VALUE;

  /**
   * A callback that is invoked once when a request ends. The callback runs on a thread that must
   * not block.
   */
  public interface CompletionListener {
    /**
     * Reports that the request has ended.
     *
     * @param failure the failure, or null if the request succeeded
     */
    void ended(@Nullable Throwable failure);
  }

  final AbandonableDevice disk;
  private final boolean usesCallerBuffer;
  private Runnable onCompletion = () -> {};
  private @Nullable Throwable failure;

  /** Whether the request was abandoned before it completed. */
  private volatile boolean abandoned;

  private DiskRequest(
      AbandonableDevice disk,
      boolean isMutation,
      long lateThresholdNanos,
      boolean usesCallerBuffer) {
    super(isMutation, usesCallerBuffer ? NEVER_LATE : lateThresholdNanos);
    this.disk = disk;
    this.usesCallerBuffer = usesCallerBuffer;
  }

  /** Executes the request on the calling thread. */
  abstract void call() throws IOException;

  /**
   * Adds the request to the batch if the disk can start it without blocking, and returns whether it
   * was added.
   */
  boolean start(Batch batch) {
    return false;
  }

  /**
   * Delivers the result to the caller. Called only if the request succeeded and was not abandoned.
   */
  void deliver() {}

  /** Releases the buffer after the disk has stopped using it. */
  void release() {}

  /**
   * Sends the request, either immediately or with the next {@link Batch#submit}. This method never
   * rejects a request. If the array has abandoned the disk, the request ends with a failure.
   *
   * @param batch the caller's batch, or null if the caller has no batch and waits for the request
   * @param callerWaits whether the caller will wait for completion; a waiting caller executes the
   *     request itself if no thread is available
   */
  public final void submit(
      @Nullable Batch batch, boolean callerWaits, CompletionListener listener) {
    onCompletion = () -> listener.ended(finish());
    disk.submit(this, batch, callerWaits);
  }

  /**
   * Sends the request and waits until it ends.
   *
   * @param batch an empty batch that belongs to the calling thread, or null
   */
  final void execute(@Nullable Batch batch) throws IOException {
    if (Thread.currentThread().isInterrupted()) {
      release();
      throw new InterruptedIOException("interrupted before sending a request to " + disk);
    }
    var ended = new CountDownLatch(1);
    onCompletion = ended::countDown;
    disk.submit(this, batch, true);
    if (batch != null) {
      batch.submitAndDeliver();
    }
    Uninterruptibles.awaitUninterruptibly(ended);
    // The result is delivered on the calling thread, because the caller's buffer may be confined to
    // that thread.
    IoTask.rethrow(finish());
  }

  private @Nullable Throwable finish() {
    if (failure == null) {
      deliver();
    }
    if (!abandoned) {
      release();
    }
    return failure;
  }

  @Override
  public final void run() {
    run(this::callUnlessAbandoned);
  }

  /**
   * Executes the request unless it has been abandoned. An abandoned request is not sent, because it
   * would reach the disk too late.
   */
  private void callUnlessAbandoned() throws IOException {
    if (!abandoned) {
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
    ended(disk.recordCompletion(this), thrown);
  }

  /** Executes the request on an I/O thread as soon as one is available. */
  final void dispatchToThread() {
    runOnIoThread(this::callUnlessAbandoned);
  }

  private void runOnIoThread(IoTask task) {
    Env env = disk.env();
    AtomicInteger threads = disk.busyThreads();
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
    } catch (
        OutOfMemoryError
            // The disk is not at fault, and other requests will free their threads soon.
            noThread) {
      threads.decrementAndGet();
      Future<?> _ =
          env.timer().schedule(() -> runOnIoThread(task), THREAD_RETRY_NANOS, TimeUnit.NANOSECONDS);
    } catch (RejectedExecutionException e) {
      threads.decrementAndGet();
      var stopping = new DeviceException(IoFailure.OTHER, disk + ": the node is stopping", e);
      ended(disk.recordCompletion(this), stopping);
    }
  }

  /**
   * Ends the request after the disk has finished with it.
   *
   * @param awaited false if the request was abandoned earlier
   */
  final void ended(boolean awaited, @Nullable Throwable thrown) {
    if (awaited) {
      failure = thrown;
      onCompletion.run();
    } else {
      release();
      LOG.log(Level.DEBUG, "{0}: an abandoned request has completed", disk);
    }
  }

  /**
   * Abandons the request. A caller that is still waiting receives the given failure and stops
   * waiting.
   */
  final void abandon(IOException cause) {
    if (!usesCallerBuffer && disk.markAbandoned(this)) {
      abandoned = true;
      failure = cause;
      onCompletion.run();
    }
  }

  /**
   * The transfer that represents this request in a batch. The transfer is not started if the
   * request has been abandoned.
   */
  private final class BatchedTransfer extends Transfer.Forwarded {
    private static final Transfer READ = Transfer.read(_ -> {});
    private static final Transfer WRITE = Transfer.write(false, _ -> {});
    private static final Transfer DURABLE_WRITE = Transfer.write(true, _ -> {});
    private static final Transfer FLUSH = Transfer.flush(_ -> {});

    private BatchedTransfer(Transfer kind) {
      super(kind);
    }

    @Override
    public boolean mayBegin() {
      return !abandoned;
    }

    @Override
    public void ended(Outcome outcome) {
      if (outcome.equals(Outcome.DONE)) {
        DiskRequest.this.ended(disk.recordCompletion(DiskRequest.this), null);
      } else if (outcome instanceof Failed(DeviceException cause)) {
        DiskRequest.this.ended(disk.recordCompletion(DiskRequest.this), cause);
      } else {
        runOnIoThread(
            () -> resume(outcome instanceof Deferred(Result result) ? result.await() : outcome));
      }
    }

    private void resume(Outcome outcome) throws IOException {
      if (outcome instanceof Failed(DeviceException cause)) {
        throw cause;
      }
      if (!outcome.equals(Outcome.DONE)) {
        callUnlessAbandoned();
      }
    }
  }

  /** A read that fills a buffer from its position to its limit, without changing the position. */
  static final class Read extends DiskRequest {
    private final long offset;
    private final ByteBuffer into;
    private final @Nullable ByteBuffer copy;
    private final long startNanos;

    /**
     * Creates a read request.
     *
     * @param copy a buffer from the shared pool, or null if there is no memory for one
     * @param lateThresholdNanos the time in nanoseconds after which the read ends with a {@link
     *     SlowReadException}
     */
    Read(
        AbandonableDevice disk,
        long offset,
        ByteBuffer into,
        @Nullable ByteBuffer copy,
        long lateThresholdNanos) {
      super(disk, false, lateThresholdNanos, copy == null);
      this.offset = offset;
      this.into = into;
      this.copy = copy;
      this.startNanos = disk.env().ticker().read();
    }

    @Override
    void call() throws IOException {
      disk.underlying().read(offset, (copy == null ? into : copy).duplicate());
    }

    @Override
    boolean start(Batch batch) {
      return copy != null
          && disk.underlying()
              .start(batch, offset, copy, new BatchedTransfer(BatchedTransfer.READ));
    }

    @Override
    void deliver() {
      if (copy != null) {
        disk.recordReadLatency(disk.env().ticker().read() - startNanos);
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

  /** A write whose buffer may be shared with requests to other members. */
  static final class Write extends DiskRequest {
    private final long offset;
    private final SharedWriteBuffer bytes;
    private final @Nullable ByteBuffer copy;
    private final Set<WriteOption> options;
    private final Runnable onSuccess;

    /**
     * Creates a write request.
     *
     * @param copy the buffer {@linkplain SharedWriteBuffer#acquire acquired} for this request, or
     *     null if there is no memory for one
     * @param onSuccess called before the caller is notified, if the write succeeded and was not
     *     abandoned
     */
    Write(
        AbandonableDevice disk,
        long offset,
        SharedWriteBuffer bytes,
        @Nullable ByteBuffer copy,
        Set<WriteOption> options,
        Runnable onSuccess) {
      super(disk, true, NEVER_LATE, copy == null);
      this.offset = offset;
      this.bytes = bytes;
      this.copy = copy;
      this.options = options;
      this.onSuccess = onSuccess;
    }

    @Override
    void call() throws IOException {
      disk.underlying().write(offset, copy == null ? bytes.source() : copy.duplicate(), options);
    }

    @Override
    boolean start(Batch batch) {
      Transfer kind =
          options.contains(WriteOption.DURABLE)
              ? BatchedTransfer.DURABLE_WRITE
              : BatchedTransfer.WRITE;
      return copy != null
          && disk.underlying().start(batch, offset, copy, new BatchedTransfer(kind));
    }

    @Override
    void deliver() {
      onSuccess.run();
    }

    @Override
    void release() {
      if (copy != null) {
        bytes.release();
      }
    }
  }

  /** A flush, which makes the writes that the disk has completed durable. */
  static final class Flush extends DiskRequest {
    Flush(AbandonableDevice disk) {
      super(disk, true, NEVER_LATE, false);
    }

    @Override
    void call() throws IOException {
      disk.underlying().flush();
    }

    @Override
    boolean start(Batch batch) {
      return disk.underlying().startFlush(batch, new BatchedTransfer(BatchedTransfer.FLUSH));
    }
  }

  /**
   * A disk operation other than a read, write or flush. Such an operation has no buffer and always
   * needs a thread.
   */
  static final class Other extends DiskRequest {
    private final IoTask task;

    Other(AbandonableDevice disk, boolean isMutation, IoTask task) {
      super(disk, isMutation, NEVER_LATE, false);
      this.task = task;
    }

    @Override
    void call() throws IOException {
      task.run();
    }
  }

  /**
   * Signals that a read is taking longer than usual, so that the caller can read from another
   * member.
   */
  public static final class SlowReadException extends IOException {
    private static final long serialVersionUID = 1L;

    SlowReadException(String disk) {
      super(disk + ": a read takes longer than usual");
    }
  }
}

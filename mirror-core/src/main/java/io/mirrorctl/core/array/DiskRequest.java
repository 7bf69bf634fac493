package io.mirrorctl.core.array;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;

/**
 * One request to a disk. It is over for the waiter when the disk has answered, or when it is
 * {@linkplain #leave left}; its buffer is free only when the disk has answered.
 */
class DiskRequest extends HangDetector.Sent implements Runnable {
  private static final System.Logger LOG = System.getLogger(DiskRequest.class.getName());

  /** After so long a thread is asked for again. */
  private static final long NO_THREAD_NANOS = TimeUnit.MILLISECONDS.toNanos(10);

  /** What a request does on the device. */
  interface Call {
    void run() throws IOException;
  }

  private final DiskRequests all;
  private final Call call;
  private final ByteBuffer buffer;
  private final CountDownLatch over = new CountDownLatch(1);
  private Throwable failure;

  /** Nobody waited for the answer. */
  private volatile boolean left;

  /**
   * @param all of this disk
   * @param buffer its own, from the pool; or null
   */
  DiskRequest(DiskRequests all, boolean change, ByteBuffer buffer, Call call) {
    super(change);
    this.all = all;
    this.buffer = buffer;
    this.call = call;
  }

  /**
   * @param late a read for which there is another way after so long
   */
  DiskRequest(DiskRequests all, boolean change, long late, ByteBuffer buffer, Call call) {
    super(change, late);
    this.all = all;
    this.buffer = buffer;
    this.call = call;
  }

  final DiskRequests all() {
    return all;
  }

  final ByteBuffer buffer() {
    return buffer;
  }

  /** Why it is over without success; null if it was done. */
  final Throwable failure() {
    return failure;
  }

  final boolean isLeft() {
    return left;
  }

  @Override
  public void run() {
    run(this::call);
  }

  /** Whatever still has to be sent is not, if nobody waits: it would be late from the start. */
  private void call() throws IOException {
    if (!left) {
      call.run();
    }
  }

  private void run(Call what) {
    Throwable thrown = null;
    try {
      what.run();
    } catch (IOException | RuntimeException | Error e) {
      thrown = e;
    }
    ended(thrown);
  }

  /** Runs on the thread that delivers completions, which must not block. */
  void ended(Transfer.Outcome outcome) {
    switch (outcome) {
      case Transfer.Failed(DeviceException cause) -> ended(cause);
      case Transfer.Unsure(Transfer.Result result) -> onThread(() -> finish(result.await()));
      default -> {
        if (outcome.equals(Transfer.Outcome.DONE)) {
          ended((Throwable) null);
        } else {
          onThread(this::call);
        }
      }
    }
  }

  /** On a thread that may wait. */
  private void finish(Transfer.Outcome outcome) throws IOException {
    if (outcome instanceof Transfer.Failed(DeviceException cause)) {
      throw cause;
    }
    if (!outcome.equals(Transfer.Outcome.DONE)) {
      call();
    }
  }

  private void onThread(Call what) {
    try {
      all.env().io().execute(() -> run(what));
    } catch (OutOfMemoryError noThread) { // the disk is well: others' threads will be free soon
      Future<?> _ =
          all.env().timer().schedule(() -> onThread(what), NO_THREAD_NANOS, TimeUnit.NANOSECONDS);
    } catch (RejectedExecutionException e) {
      ended(new DeviceException(IoFailure.OTHER, all.disk() + ": the node is stopping", e));
    }
  }

  private void ended(Throwable thrown) {
    if (all.answered(this)) {
      failure = thrown;
      tell();
    } else {
      releaseBuffer();
      LOG.log(
          Level.DEBUG, "{0}: a request that nobody waits for any more has returned", all.disk());
    }
  }

  /** The caller goes on without an answer, if it still waits. */
  void leave(IOException why) {
    if (all.left(this)) {
      left = true;
      failure = why;
      tell();
    }
  }

  /** The request is over for the waiter. */
  void tell() {
    over.countDown();
  }

  /** Returns when it is over. Its buffer is released if it failed, in time. */
  void await() throws IOException {
    Uninterruptibles.awaitUninterruptibly(over);
    if (failure != null) {
      if (!left) {
        releaseBuffer();
      }
      switch (failure) {
        case IOException e -> throw e;
        case RuntimeException e -> throw e;
        case Error e -> throw e;
        default -> throw new IllegalStateException(failure);
      }
    }
  }

  void releaseBuffer() {
    if (buffer != null) {
      AlignedBuffers.shared().release(buffer);
    }
  }

  /**
   * Uses its caller's own buffer, as there was no memory for a copy: so the caller waits until it
   * has returned, whatever becomes of the disk.
   */
  static final class Bound extends DiskRequest {
    Bound(DiskRequests all, boolean change, Call call) {
      super(all, change, null, call);
    }

    @Override
    void leave(IOException why) {}
  }
}

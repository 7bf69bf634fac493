package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.env.Env;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * A queue of asynchronous writes that are waiting for their bits to become durable. Writes whose
 * bits become durable together are started together.
 *
 * <p>Threading: the caller must hold the bitmap's lock, except for {@link #startReady} and {@link
 * #startReadyAsync}.
 */
final class BitmapWaitQueue {
  private static final System.Logger LOG = System.getLogger(BitmapWaitQueue.class.getName());

  private record WaitingWrite(BooleanSupplier durable, WriteAwaitingBitmap write) {}

  private final Env env;
  private final List<WaitingWrite> waiting = new ArrayList<>();

  /** The writes that have finished waiting and are ready to be added to a batch. */
  private final Queue<Consumer<Batch>> ready = new ConcurrentLinkedQueue<>();

  BitmapWaitQueue(Env env) {
    this.env = env;
  }

  void add(BooleanSupplier durable, WriteAwaitingBitmap write) {
    waiting.add(new WaitingWrite(durable, write));
  }

  /** Returns the number of writes that are waiting for bitmap pages to become durable. */
  int size() {
    return waiting.size();
  }

  /** Called when pages have become durable. */
  void onPagesWritten() {
    waiting.removeIf(one -> {
      boolean durable = one.durable.getAsBoolean();
      if (durable) {
        ready.add(one.write::onMarked);
      }
      return durable;
    });
  }

  /**
   * Handles a failed write of bitmap pages. All queued data writes fall back to the blocking I/O
   * path, even the writes that do not depend on the failed pages.
   */
  void onPageWriteFailed() {
    waiting.forEach(one -> ready.add(_ -> one.write.onMarkFailed()));
    waiting.clear();
  }

  /**
   * Starts the writes that have finished waiting for the bitmap. If a file system is frozen, this
   * method can block until the file system is thawed.
   */
  void startReady() {
    Consumer<Batch> next = ready.poll();
    if (next == null) {
      return;
    }
    Batch batch = batch();
    while (next != null) {
      try {
        next.accept(batch);
      } catch (RuntimeException | Error e) { // The other writes must still be started.
        LOG.log(
            Level.ERROR, "failed to start a write that was waiting for the write-intent bitmap", e);
      }
      next = batch.hasRoom() ? ready.poll() : null;
    }
    startReadyAsync();
    batch.submitAndDeliver();
  }

  private static Batch batch() {
    try {
      return AioEngine.blockingThreadBatch();
    } catch (OutOfMemoryError e) { // Requests to files are executed on threads in the meantime.
      return Batch.withoutFiles();
    }
  }

  /** Runs {@link #startReady} on another thread, for a caller that must not block. */
  void startReadyAsync() {
    if (!ready.isEmpty()) {
      env.ioWhenPossible(this::startReady);
    }
  }
}

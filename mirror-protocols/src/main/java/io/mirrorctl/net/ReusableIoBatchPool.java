package io.mirrorctl.net;

import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.Batch;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * A cache that holds one empty I/O batch for reuse by any thread. A thread has exclusive use of the
 * batch that it takes, even if it blocks while submitting the batch.
 *
 * <p>Threading: thread-safe.
 */
final class ReusableIoBatchPool {
  private final AtomicReference<@Nullable Batch> spare = new AtomicReference<>();

  Batch acquire() {
    Batch batch = spare.getAndSet(null);
    try {
      return batch != null
          ? batch
          : AioEngine.ofProcess().map(AioEngine::blockingBatch).orElseGet(Batch::withoutFiles);
    } catch (OutOfMemoryError e) { // Requests to files are executed on threads in the meantime.
      return Batch.withoutFiles();
    }
  }

  /** Returns an empty batch to the cache. */
  void release(Batch batch) {
    spare.set(batch);
  }
}

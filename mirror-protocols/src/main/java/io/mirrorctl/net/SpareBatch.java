package io.mirrorctl.net;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.Submissions;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * An empty batch, kept for the next thread that fills one; a thread that is blocked while it
 * submits keeps its own.
 *
 * <p>Threading: any thread.
 */
final class SpareBatch {
  private final AtomicReference<@Nullable Batch> spare = new AtomicReference<>();

  Batch take() {
    Batch batch = spare.getAndSet(null);
    try {
      return batch != null
          ? batch
          : Submissions.ofProcess()
              .map(Submissions::batchThatMayWait)
              .orElseGet(Batch::withoutFiles);
    } catch (OutOfMemoryError e) { // files are served by threads meanwhile
      return Batch.withoutFiles();
    }
  }

  /** Gives one back that is empty. */
  void give(Batch batch) {
    spare.set(batch);
  }
}

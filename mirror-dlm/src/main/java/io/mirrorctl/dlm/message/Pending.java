package io.mirrorctl.dlm.message;

import java.util.concurrent.CompletableFuture;

/** Something that was asked of the channel and may still be taken back. */
public final class Pending<T> {
  private final CompletableFuture<T> outcome;
  private final Runnable cancel;

  Pending(CompletableFuture<T> outcome, Runnable cancel) {
    this.outcome = outcome;
    this.cancel = cancel;
  }

  /**
   * Returns the outcome. On a channel from {@code LockManager}, cancelling this future or timing it
   * out acts like {@link #cancel}, and ends a transaction that has begun in the meantime.
   */
  public CompletableFuture<T> outcome() {
    return outcome;
  }

  /**
   * Takes it back if that is still possible, which the outcome shows: a message that anybody may
   * have seen is completed.
   */
  public void cancel() {
    cancel.run();
  }
}

package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.Api;
import java.util.concurrent.CompletableFuture;

/** A handle through which the caller can await or cancel a request to the broadcast channel. */
@Api
public final class Pending<T> {
  private final CompletableFuture<T> outcome;
  private final Runnable cancel;

  Pending(CompletableFuture<T> outcome, Runnable cancel) {
    this.outcome = outcome;
    this.cancel = cancel;
  }

  /**
   * Returns a future for the outcome of the request. If the channel comes from {@code LockManager},
   * cancelling this future or letting it time out is equivalent to calling {@link #cancel}. If the
   * request has already begun a transaction when the future is cancelled or times out, that
   * transaction is ended too.
   */
  public CompletableFuture<T> outcome() {
    return outcome;
  }

  /**
   * Cancels the request if that is still possible. The outcome shows whether the cancellation
   * succeeded. If any node might already have seen the message, the channel completes the delivery
   * instead.
   */
  public void cancel() {
    cancel.run();
  }
}

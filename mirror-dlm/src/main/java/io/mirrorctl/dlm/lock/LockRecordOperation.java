package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.Bytes;
import java.util.Optional;

/** An operation that an owner applies to a lock record. */
sealed interface LockRecordOperation {
  /** Requests a mode, either as a new request or as a conversion. */
  record Acquire(LockRequest request) implements LockRecordOperation {
    /**
     * Returns a copy of this request that is queued, rather than refused, if it cannot be granted
     * immediately.
     */
    Acquire withQueuing() {
      return new Acquire(
          new LockRequest(
              request.mode(), request.value(), request.note(), false, request.behind()));
    }
  }

  /**
   * Cancels the queued request. Any data that a cancelled conversion attached to the lock stays in
   * the owner's entry.
   */
  record Cancel() implements LockRecordOperation {}

  /**
   * Withdraws a request that was queued only to learn whether the lock is in use.
   *
   * @param note the owner's note from before the request; restored if the request was a conversion
   */
  record Withdraw(Bytes note) implements LockRecordOperation {}

  /** Releases the lock and removes the owner's entry. */
  record Unlock(Optional<Bytes> value) implements LockRecordOperation {}
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.Bytes;
import java.util.Optional;

/** What an owner does to a record. */
sealed interface LockOp {
  /** Asks for a mode, by a new request or a conversion. */
  record Ask(LockRequest request) implements LockOp {
    /** The same, queued if it cannot be granted at once. */
    Ask waiting() {
      return new Ask(
          new LockRequest(
              request.mode(), request.value(), request.note(), false, request.behind()));
    }
  }

  /** Cancels the queued request; a conversion's note stays at the entry. */
  record Cancel() implements LockOp {}

  /**
   * Takes back what queued only to know whether the lock is in use.
   *
   * @param note that a conversion leaves: the one there was before
   */
  record Withdraw(Bytes note) implements LockOp {}

  /** Gives everything up. */
  record Unlock(Optional<Bytes> value) implements LockOp {}
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;

/** The result of a request. Every request has exactly one outcome. */
@Api
public sealed interface LockOutcome {

  /** The mode is held. */
  record Granted(Grant grant) implements LockOutcome {}

  /** {@link Lock#unlock} has released the lock. */
  record Released() implements LockOutcome {}

  /** A {@link LockRequest#orBusy} request could not be granted immediately. Nothing has changed. */
  record Busy() implements LockOutcome {}

  /** {@link Lock#cancel} took effect before the grant. The mode is unchanged. */
  record Cancelled() implements LockOutcome {}

  /**
   * The request was refused because it would deadlock. Another owner's conversion is waiting for
   * this node to release its current mode, and the request would have to wait for that conversion.
   * Nothing has changed.
   */
  record Deadlock() implements LockOutcome {}

  /** This node left the lockspace. */
  record Left() implements LockOutcome {}

  /** This node has halted. The other nodes purge its locks. */
  record Halted(String reason) implements LockOutcome {}
}

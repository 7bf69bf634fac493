package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;

/** The result of {@link Lockspace#leave} or {@link Lockspace#takenOver}. */
@Api
public sealed interface LeaveOutcome {

  /**
   * The operation succeeded: the slot is in the state that the caller requested.
   *
   * @param generation the generation in which this node observed that state
   */
  record Done(long generation) implements LeaveOutcome {}

  /** This node is no longer a member, because it had already left. */
  record Left() implements LeaveOutcome {}

  /** This node has halted and no longer takes part in the lockspace. */
  record Halted(String reason) implements LeaveOutcome {}
}

package io.mirrorctl.core.readd;

import io.mirrorctl.core.readd.ReAddStatus.State;
import java.util.Optional;

/**
 * A faulty or missing member, with the progress of its automatic re-add and its remedy.
 *
 * @param disk the member's path or URL
 * @param explanation a human-readable clause, without advice
 * @param command the shell command that carries out the remedy
 */
public record UnusedDisk(
    String disk,
    DiskFailureCause cause,
    State state,
    String explanation,
    DiskRemedy remedy,
    Optional<String> command) {

  /** Renders the explanation, followed by the remedy if the operator must act. */
  public ReAddStatus toStatus() {
    String reason =
        state != State.MANUAL || remedy == DiskRemedy.NONE
            ? explanation
            : explanation + "; " + remedy.advice() + command.map(": "::concat).orElse("");
    return new ReAddStatus(disk, cause, state, reason);
  }

  /** Returns whether the disk has returned, and is refused only because it needs a full rebuild. */
  public boolean needsFullRebuild() {
    return state == State.MANUAL && explanation.endsWith(DiskFailureHistory.NOT_COVERED_BY_BITMAP);
  }
}

package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;

/**
 * The stages of a regroup. A regroup is the protocol by which the members agree on a membership
 * change. A stage is complete when every participating member of the new view has finished it.
 */
@Api
public enum Stage {
  /**
   * The agreement on a new view (the regroup) is postponed because a member is unreachable. The
   * unreachable member has not paused its I/O, and has not been declared dead yet. Until the member
   * is declared dead, I/O continues under the previous view.
   */
  PUT_OFF,
  /**
   * All I/O is paused. If necessary, the arbiters decide during this stage which nodes keep
   * running.
   */
  HOLD,
  /** Every member adopts the new view. */
  NEW_VIEW,
  /** The members stop accepting messages from the dead nodes. */
  CLEAN_UP_1,
  /** The members end all operations that were waiting for the dead nodes. */
  CLEAN_UP_2,
  /** The surviving nodes resolve the operations that dead nodes left unfinished. */
  SETTLE,
  /** I/O resumes. */
  RESUME,
  /** Each member notifies its listener of the members that joined or went down. */
  TELL,
  /** No regroup is in progress. */
  STABLE;

  Stage next() {
    return switch (this) {
      case PUT_OFF -> HOLD;
      case HOLD -> NEW_VIEW;
      case NEW_VIEW -> CLEAN_UP_1;
      case CLEAN_UP_1 -> CLEAN_UP_2;
      case CLEAN_UP_2 -> SETTLE;
      case SETTLE -> RESUME;
      case RESUME -> TELL;
      case TELL, STABLE -> STABLE;
    };
  }

  /** Returns whether this stage is the same as the other stage or comes after it. */
  boolean isAtLeast(Stage other) {
    return compareTo(other) >= 0;
  }
}

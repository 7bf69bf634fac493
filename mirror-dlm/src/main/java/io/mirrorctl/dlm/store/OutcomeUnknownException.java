package io.mirrorctl.dlm.store;

import com.google.common.base.Throwables;

/**
 * Signals that the connection was lost before the response to a commit arrived. It is unknown
 * whether the commit was applied. A commit that has not been applied yet might still be applied
 * later.
 */
public final class OutcomeUnknownException extends StoreException {
  private static final long serialVersionUID = 1;

  public OutcomeUnknownException(String message, Throwable cause) {
    super(Kind.OUTCOME_UNKNOWN, message, cause);
  }

  /** Returns whether the failure or any of its causes is an exception of this type. */
  public static boolean isCauseOf(Throwable failure) {
    return Throwables.getCausalChain(failure).stream()
        .anyMatch(OutcomeUnknownException.class::isInstance);
  }
}

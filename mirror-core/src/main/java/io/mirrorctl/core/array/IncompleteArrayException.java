package io.mirrorctl.core.array;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;

/**
 * Signals that an array has refused a client because a rollback is running or was interrupted, or
 * because it is demoted. The request has not been executed. Its kind is {@link IoFailure#BUSY}.
 *
 * <p>The array will have other data afterwards, so discard anything that was read from it earlier.
 */
@Api
public final class IncompleteArrayException extends DeviceException {
  private static final long serialVersionUID = 1L;

  IncompleteArrayException(String message) {
    super(IoFailure.BUSY, message);
    selfExplanatory();
  }

  /**
   * Returns the text of a refusal. This method is not part of the API.
   *
   * @param action the words that follow "cannot", such as "be resized"
   */
  @Internal
  public static String describe(String array, String action) {
    return "%s cannot %s, because a rollback has not finished, so its data is incomplete; mirrorctl status shows whether the rollback is running, and how to finish or undo it"
        .formatted(array, action);
  }
}

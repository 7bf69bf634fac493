package io.mirrorctl.node.answer;

import io.mirrorctl.core.env.Api;
import java.io.IOException;

/** Thrown to terminate a command with an exit status and a human-readable message. */
@Api
public final class CommandException extends IOException {
  private static final long serialVersionUID = 1L;

  private final ExitCode code;

  /**
   * Creates an exception.
   *
   * @param message the message, in the form {@code WHAT: WHY; what to do}
   */
  public CommandException(ExitCode code, String message) {
    super(message);
    this.code = code;
  }

  /**
   * Creates an exception with a cause.
   *
   * @param message the message, in the form {@code WHAT: WHY; what to do}
   */
  public CommandException(ExitCode code, String message, Throwable cause) {
    super(message, cause);
    this.code = code;
  }

  public ExitCode code() {
    return code;
  }
}

package io.mirrorctl.volume.state;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.env.Await;
import java.io.IOException;
import java.util.Arrays;
import java.util.Optional;

/**
 * What becomes of a command's work after the command has failed. The step that knows this marks the
 * failure with a suppressed exception, which preserves the failure's type and exit status.
 */
public enum WorkState {
  /** The work has had no lasting effect, and nothing resumes it. */
  ENDED,
  /** The work may have been recorded, but this node cannot find out. */
  UNKNOWN,
  /** The work is recorded, and the nodes finish it without a further command. */
  CONTINUES;

  private static final class Mark extends Exception {
    private static final long serialVersionUID = 1;
    private final WorkState state;

    Mark(WorkState state) {
      super("state of the requested work: " + state, null, false, false);
      this.state = state;
    }
  }

  /** Marks a failure with this state, unless it has one, and returns the failure. */
  public IOException mark(IOException failure) {
    if (of(failure).isEmpty()) {
      failure.addSuppressed(new Mark(this));
    }
    return failure;
  }

  /** Runs a step whose failure leaves the work in this state. */
  @CanIgnoreReturnValue
  public <T> T ifFails(Await.Task<T> step) throws IOException {
    try {
      return step.run();
    } catch (IOException e) {
      throw mark(e);
    }
  }

  /** Returns the state with which a failure is marked. */
  public static Optional<WorkState> of(Throwable failure) {
    return Arrays.stream(failure.getSuppressed())
        .filter(Mark.class::isInstance)
        .map(mark -> ((Mark) mark).state)
        .findFirst();
  }
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;
import java.util.List;

/**
 * The result of several lock requests (steps) that were submitted together.
 *
 * @param grants the grants of the leading steps that succeeded; they remain in effect regardless of
 *     later steps
 * @param last the outcome of the last step that was attempted, which is a grant only if all steps
 *     were granted
 */
@Api
public record RunOutcome(List<Grant> grants, LockOutcome last) {
  public RunOutcome {
    grants = List.copyOf(grants);
  }

  /** Returns whether all steps were granted. */
  public boolean complete() {
    return last instanceof LockOutcome.Granted;
  }
}

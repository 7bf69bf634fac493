package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.internal.member.CandidateDisk;
import java.io.IOException;

/**
 * Additional checks for a re-add that is automatic rather than requested by an operator. A check
 * rejects the re-add by throwing an exception.
 */
public interface ReAddPreconditionCheck {
  ReAddPreconditionCheck NONE = new ReAddPreconditionCheck() {};

  /** Checks the disk before anything is written to it. */
  default void inspect(CandidateDisk disk, boolean coveredByBitmap) throws IOException {}

  /**
   * Checks that the re-add should still proceed. No other node can change the members during this
   * call.
   */
  default void confirm() throws IOException {}
}

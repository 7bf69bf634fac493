package io.mirrorctl.node.daemon.arrays;

import java.util.function.BooleanSupplier;
import java.util.function.LongSupplier;

/**
 * Tells whether a client's failed write might still reach a member. A disconnected member is no
 * reason for doubt unless a request has failed, so it does not delay an orderly handover.
 *
 * <p>Threading: one call at a time.
 */
public final class FailedWriteDoubt implements BooleanSupplier {
  private final LongSupplier failures;
  private final BooleanSupplier disksMayHoldWrites;

  /** The number of failed requests that are known to have ended on all members. */
  private long settled;

  /**
   * Creates the check.
   *
   * @param failures counts the failed requests of the array's clients
   */
  public FailedWriteDoubt(LongSupplier failures, BooleanSupplier disksMayHoldWrites) {
    this.failures = failures;
    this.disksMayHoldWrites = disksMayHoldWrites;
  }

  @Override
  public boolean getAsBoolean() {
    long failed = failures.getAsLong();
    if (failed != settled && disksMayHoldWrites.getAsBoolean()) {
      return true;
    }
    settled = failed;
    return false;
  }
}

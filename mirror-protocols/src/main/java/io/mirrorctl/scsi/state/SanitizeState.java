package io.mirrorctl.scsi.state;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.scsi.protocol.Sense;
import java.math.BigInteger;

/**
 * The state of a SANITIZE that is in progress or has failed. No initiator can read or write until
 * the SANITIZE has succeeded.
 *
 * @param action the service action: 1 overwrite, 2 block erase, 3 cryptographic erase
 * @param unrestrictedExit the AUSE bit: whether the failure mode can be exited without a successful
 *     SANITIZE
 * @param invert whether each pass inverts the pattern of the previous pass
 * @param passes the number of times that the unit is overwritten
 * @param pattern the overwrite pattern in hexadecimal
 * @param blocks the number of blocks in the unit when the operation began
 * @param wipedBlocks the number of blocks durably wiped, summed over all passes
 * @param failed whether the operation has failed
 */
public record SanitizeState(
    int action,
    boolean unrestrictedExit,
    boolean invert,
    int passes,
    String pattern,
    long blocks,
    long wipedBlocks,
    boolean failed) {
  public static final int OVERWRITE = 1;

  private static final int IN_PROGRESS = 0x041b;
  private static final int FAILED = 0x3103;

  public SanitizeState {
    checkArgument(passes > 0 && blocks > 0, "%s passes over %s blocks", passes, blocks);
    checkArgument(
        wipedBlocks >= 0 && wipedBlocks / passes <= blocks, "%s blocks done", wipedBlocks);
  }

  /** Returns the total number of blocks to wipe, summed over all passes. */
  public long totalBlocks() {
    return passes * blocks;
  }

  public SanitizeState withProgress(long durable) {
    return new SanitizeState(
        action, unrestrictedExit, invert, passes, pattern, blocks, durable, failed);
  }

  public SanitizeState asFailed() {
    return new SanitizeState(
        action, unrestrictedExit, invert, passes, pattern, blocks, wipedBlocks, true);
  }

  /** Returns the sense data with which other commands are refused. */
  public Sense sense() {
    if (failed) {
      return new Sense(0x3, FAILED);
    }
    BigInteger fraction =
        BigInteger.valueOf(wipedBlocks).shiftLeft(16).divide(BigInteger.valueOf(totalBlocks()));
    return new Sense(0x2, IN_PROGRESS).withProgress(fraction.intValue());
  }
}

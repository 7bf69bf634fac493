package io.mirrorctl.scsi.state;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.scsi.protocol.Sense;
import java.math.BigInteger;

/**
 * A SANITIZE that runs, or has failed. Until it has succeeded nobody reads or writes.
 *
 * @param action service action: 1 overwrite, 2 block erase, 3 cryptographic erase
 * @param unrestrictedExit AUSE: whether a failed one can be left without another that succeeds
 * @param invert whether each pass inverts the pattern of the one before
 * @param passes how often all is overwritten
 * @param pattern of an overwrite, in hexadecimal
 * @param blocks of the unit when it began
 * @param done blocks of all passes that are durable
 * @param failed whether it has ended without success
 */
public record Sanitizing(
    int action,
    boolean unrestrictedExit,
    boolean invert,
    int passes,
    String pattern,
    long blocks,
    long done,
    boolean failed) {
  public static final int OVERWRITE = 1;

  private static final int IN_PROGRESS = 0x041b;
  private static final int FAILED = 0x3103;

  public Sanitizing {
    checkArgument(passes > 0 && blocks > 0, "%s passes over %s blocks", passes, blocks);
    checkArgument(done >= 0 && done / passes <= blocks, "%s blocks done", done);
  }

  /** Blocks of all passes. */
  public long total() {
    return passes * blocks;
  }

  public Sanitizing at(long durable) {
    return new Sanitizing(
        action, unrestrictedExit, invert, passes, pattern, blocks, durable, failed);
  }

  public Sanitizing asFailed() {
    return new Sanitizing(action, unrestrictedExit, invert, passes, pattern, blocks, done, true);
  }

  /** What an initiator hears that wants something else. */
  public Sense sense() {
    if (failed) {
      return new Sense(0x3, FAILED);
    }
    BigInteger share = BigInteger.valueOf(done).shiftLeft(16).divide(BigInteger.valueOf(total()));
    return new Sense(0x2, IN_PROGRESS).withProgress(share.intValue());
  }
}

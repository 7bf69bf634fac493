package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.LegIo;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * Lets a feature above the mirror observe the data of writes and verify the data of reads. While
 * the feature is off, every read passes.
 *
 * <p>Offsets are bytes of the array. Buffers are used from their position, which does not move.
 *
 * <p>Threading: any thread. Only the methods that throw {@link IOException} block.
 */
public interface DataVerifier {
  /** Announces a write, and returns the action to run after it has succeeded on the members. */
  Runnable writing(LegIo.Write write);

  /** Announces that a range is zeroed, and returns the action to run after that has succeeded. */
  Runnable zeroing(SectorRange range);

  /** Returns the range that a read has to lock so that it can be verified. */
  SectorRange toHold(long offset, int length);

  /** Returns whether verifying such a read needs further I/O. */
  boolean waitsFor(long offset, int length);

  /** Returns whether the data can be accepted without calling {@link #verify}. */
  boolean passes(long offset, ByteBuffer data);

  /** Verifies the data of a read, and replaces the parts that are wrong. */
  void verify(long offset, ByteBuffer data, boolean rangeHeld) throws IOException;

  /**
   * Verifies a read whose repair needs the range to be released temporarily. Returns whether the
   * caller has to repeat the read.
   */
  boolean verifyHeld(RangeLock.Hold hold, long offset, ByteBuffer data) throws IOException;
}

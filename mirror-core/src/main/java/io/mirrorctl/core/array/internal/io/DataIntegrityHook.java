package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * A hook that lets a higher layer, such as checksums, observe written data and verify read data.
 * While the higher layer is disabled, every read passes verification.
 *
 * <p>Offsets are in bytes from the start of the array. The data in a buffer starts at the buffer's
 * position, and the hook leaves the position unchanged.
 *
 * <p>Threading: any thread. A method can block only if it declares {@link IOException}.
 */
public interface DataIntegrityHook {
  /**
   * Announces a write, and returns a callback to run once the write has succeeded on the members.
   */
  Runnable beforeWrite(ParallelMemberIo.Write write);

  /**
   * Announces that a range is about to be zeroed, and returns the action to run after the zeroing
   * has succeeded.
   */
  Runnable beforeZeroing(SectorRange range);

  /** Returns the range that must be locked in order to verify a read. */
  SectorRange rangeToLock(long offset, int length);

  /** Returns whether verifying a read of the given range needs further I/O. */
  boolean needsIoToVerify(long offset, int length);

  /** Returns whether the data can be accepted without calling {@link #verify}. */
  boolean passesQuickCheck(long offset, ByteBuffer data);

  /** Verifies the data of a read, and replaces the parts that are wrong. */
  void verify(long offset, ByteBuffer data, boolean rangeHeld) throws IOException;

  /**
   * Verifies a read for a caller that holds the range lock. This method may release the range lock
   * temporarily in order to repair the data. Returns whether the caller has to repeat the read.
   */
  boolean verifyLocked(RangeLock.Hold hold, long offset, ByteBuffer data) throws IOException;
}

package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;

/**
 * A hook that lets a higher layer, such as checksums, observe written data.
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

  /** Returns whether {@link #afterWrite} has anything to do. */
  boolean needsIoAfterWrite(SectorRange range);

  /**
   * Completes a successful write before the client receives its response. The caller must not hold
   * a range lock.
   */
  void afterWrite(SectorRange range) throws IOException;
}

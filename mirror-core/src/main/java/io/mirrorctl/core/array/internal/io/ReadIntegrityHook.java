package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * A hook that lets a higher layer, such as checksums, verify the data that clients read. While the
 * higher layer is disabled, every read passes verification.
 *
 * <p>Offsets are in bytes from the start of the array. The data in a buffer starts at the buffer's
 * position, and the hook leaves the position unchanged.
 *
 * <p>Threading: any thread. A method can block only if it declares {@link IOException}.
 */
public interface ReadIntegrityHook {
  /** Returns the range that must be locked in order to verify a read. */
  SectorRange rangeToLock(long offset, int length);

  /** Returns whether a request may cover only part of a block that can be verified. */
  boolean mayHavePartialBlocks(long offset, long length);

  /** Returns whether the checksums of the range must first be read from the members. */
  boolean needsIoToVerify(long offset, int length);

  /** Returns the larger range that must be read in order to verify a read, if there is one. */
  Optional<SectorRange> widen(long offset, int length) throws IOException;

  /** Returns whether the data can be accepted without calling {@link #verify}. */
  boolean passesQuickCheck(long offset, ByteBuffer data);

  /**
   * Verifies the whole blocks of a read, and replaces those that are wrong.
   *
   * @param rangeHeld whether the caller has locked the {@linkplain #rangeToLock range}. On a shared
   *     array, only {@link #verifyLocked} verifies such a read
   * @return the damaged sectors, which no client may receive. They can extend beyond the data
   */
  BadBlockLog verify(long offset, ByteBuffer data, boolean rangeHeld) throws IOException;

  /**
   * Completes {@link #verify} for a caller that holds the range lock. On a shared array, this
   * method may release the lock temporarily.
   *
   * @param found the result of {@link #verify}
   * @param reread fills the buffer again after the lock was released
   * @return the damaged sectors
   */
  BadBlockLog verifyLocked(
      RangeLock.Hold hold, long offset, ByteBuffer data, BadBlockLog found, IoTask reread)
      throws IOException;

  /**
   * Verifies and repairs the blocks that a write is about to overwrite in part, which makes them
   * unverifiable. The caller must not hold a range lock.
   */
  void verifyBeforeWrite(long offset, long length) throws IOException;
}

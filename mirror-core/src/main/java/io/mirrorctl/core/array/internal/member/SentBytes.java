package io.mirrorctl.core.array.internal.member;

import static com.google.common.base.Preconditions.checkState;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.AlignedBuffers;
import java.nio.ByteBuffer;

/**
 * What a write sends to members: one copy for all of them, which stays until the last request has
 * ended that may read it, also if nobody waits for that one any more.
 *
 * <p>Threading: any thread.
 */
public final class SentBytes {
  private final ByteBuffer callers;
  private final AlignedBuffers buffers;

  /** Null while there are no requests. */
  @GuardedBy("this")
  private ByteBuffer copy;

  @GuardedBy("this")
  private int requests;

  @GuardedBy("this")
  private boolean pinned;

  /**
   * @param callers from its position to its limit; changes only when nothing more is sent of it
   */
  SentBytes(ByteBuffer callers, AlignedBuffers buffers) {
    this.callers = callers;
    this.buffers = buffers;
  }

  /**
   * Returns the bytes, for uses that end before the write does: the pinned copy, or else the
   * caller's buffer.
   */
  public synchronized ByteBuffer source() {
    return (pinned ? copy : callers).duplicate();
  }

  /**
   * Copies the bytes now, so that a checksum and all members see the same ones until {@link
   * #unpin}.
   */
  public synchronized void pin() {
    var _ = take();
    pinned = true;
  }

  /** Ends a {@link #pin}, if there is one. */
  public synchronized void unpin() {
    if (pinned) {
      pinned = false;
      giveBack();
    }
  }

  public int length() {
    return callers.remaining();
  }

  /**
   * The copy, to be read by one more request, which {@link #giveBack gives it back} once.
   *
   * @throws OutOfMemoryError if there is no memory for it; then there is nothing to give back
   */
  synchronized ByteBuffer take() {
    if (requests == 0) {
      int length = callers.remaining();
      copy = buffers.acquire(length);
      copy.put(0, callers, callers.position(), length);
    }
    requests++;
    return copy.duplicate();
  }

  /** A request has ended for good: the disk does not read the copy for it any more. */
  synchronized void giveBack() {
    checkState(requests > 0, "given back more often than taken");
    requests--;
    if (requests == 0) {
      buffers.release(copy);
      copy = null;
    }
  }
}

package io.mirrorctl.core.array.internal.member;

import static com.google.common.base.Preconditions.checkState;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.AlignedBuffers;
import java.nio.ByteBuffer;

/**
 * A reference-counted copy of a write's data. The requests to all members share this copy. The copy
 * is retained until every request that may read it has completed, including abandoned requests.
 *
 * <p>Threading: any thread.
 */
public final class SharedWriteBuffer {
  private final ByteBuffer callerBuffer;
  private final AlignedBuffers buffers;

  /** The shared copy, or null while no request uses it. */
  @GuardedBy("this")
  private ByteBuffer copy;

  @GuardedBy("this")
  private int refCount;

  @GuardedBy("this")
  private boolean pinned;

  /**
   * Wraps a caller's buffer.
   *
   * @param callerBuffer the data, from its position to its limit; the caller must not modify the
   *     data until the last request for it has been sent
   */
  SharedWriteBuffer(ByteBuffer callerBuffer, AlignedBuffers buffers) {
    this.callerBuffer = callerBuffer;
    this.buffers = buffers;
  }

  /**
   * Returns the data, which is valid only until the write completes. If {@code pin} has copied the
   * data, this method returns the copy; otherwise it returns the caller's buffer.
   */
  public synchronized ByteBuffer source() {
    return (pinned ? copy : callerBuffer).duplicate();
  }

  /**
   * Copies the bytes now, so that the checksum computation and the writes to all members use the
   * same data until {@link #unpin} is called.
   */
  public synchronized void pin() {
    var _ = acquire();
    pinned = true;
  }

  /** Releases the copy made by {@link #pin}, if there is one. */
  public synchronized void unpin() {
    if (pinned) {
      pinned = false;
      release();
    }
  }

  public int length() {
    return callerBuffer.remaining();
  }

  /**
   * Returns the shared copy for one more request, which must {@link #release release} it exactly
   * once.
   *
   * @throws OutOfMemoryError if there is no memory for the copy, in which case there is nothing to
   *     release
   */
  synchronized ByteBuffer acquire() {
    if (refCount == 0) {
      int length = callerBuffer.remaining();
      copy = buffers.acquire(length);
      copy.put(0, callerBuffer, callerBuffer.position(), length);
    }
    refCount++;
    return copy.duplicate();
  }

  /**
   * Releases one request's reference to the shared copy. The disk must have finished using the copy
   * for that request.
   */
  synchronized void release() {
    checkState(refCount > 0, "the write buffer was released more often than it was acquired");
    refCount--;
    if (refCount == 0) {
      buffers.release(copy);
      copy = null;
    }
  }
}

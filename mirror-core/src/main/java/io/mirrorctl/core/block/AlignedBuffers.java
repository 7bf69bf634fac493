package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Invariant;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Direct buffers at addresses that are multiples of 4096, as direct I/O wants them, kept for reuse.
 *
 * <p>Sizes are powers of two from 4 KiB to 32 MiB. Buffers in use are not limited here (their users
 * know what they have in flight); the memory of idle ones is. What is released beyond that goes
 * back to the system at once, and only its addresses are left to the garbage collector: so code
 * that wrongly uses such a buffer still finds zeroes there, and never the data of others.
 *
 * <p>Threading: safe from any thread.
 */
public final class AlignedBuffers {
  /** Every buffer starts at a multiple of it. */
  public static final int ALIGNMENT = 4096;

  /** No buffer is larger. */
  public static final int LARGEST = 32 << 20;

  private static final int SMALLEST_SHIFT = 12;

  /** So many of the buffers released last are looked at for one that is released twice. */
  private static final int COMPARED = 256;

  private static final AlignedBuffers SHARED = new AlignedBuffers(32L << 20);

  private final long mostIdleBytes;
  private final AtomicLong idleBytes = new AtomicLong();
  private final SizeClass[] classes = new SizeClass[14];

  /**
   * @param mostIdleBytes how much memory may wait for reuse
   */
  public AlignedBuffers(long mostIdleBytes) {
    this.mostIdleBytes = mostIdleBytes;
    for (int i = 0; i < classes.length; i++) {
      classes[i] = new SizeClass(1 << (SMALLEST_SHIFT + i));
    }
  }

  /** The pool of this process, which keeps up to 32 MiB. */
  public static AlignedBuffers shared() {
    return SHARED;
  }

  /** The memory that a buffer of so many bytes takes up. */
  public static int sizeFor(int bytes) {
    int blocks = Math.ceilDiv(bytes, ALIGNMENT);
    return ALIGNMENT * Math.max(1, Integer.highestOneBit(2 * blocks - 1));
  }

  /**
   * A buffer with {@code bytes} remaining from position 0, big-endian. Its content is whatever its
   * last user left in it.
   *
   * @param bytes from 1 to {@link #LARGEST}
   */
  public ByteBuffer acquire(int bytes) {
    checkArgument(bytes > 0 && bytes <= LARGEST, "buffer of %s bytes", bytes);
    SizeClass sizeClass = classOf(bytes);
    ByteBuffer buffer = sizeClass.pop();
    if (buffer == null) {
      if (idleBytes.get() > mostIdleBytes / 2) {
        trim(); // another size is wanted than those that are idle
      }
      int size = sizeClass.bytes;
      buffer = ByteBuffer.allocateDirect(size + ALIGNMENT).alignedSlice(ALIGNMENT).slice(0, size);
    } else {
      idleBytes.addAndGet(-sizeClass.bytes);
    }
    return buffer.clear().limit(bytes).order(ByteOrder.BIG_ENDIAN);
  }

  /**
   * Gives back a buffer from {@link #acquire}: that object itself, no slice or duplicate, once, and
   * with no I/O on it any more.
   */
  public void release(ByteBuffer buffer) {
    int bytes = buffer.capacity();
    checkArgument(
        buffer.isDirect()
            && Integer.bitCount(bytes) == 1
            && bytes >= ALIGNMENT
            && bytes <= LARGEST
            && buffer.alignmentOffset(0, ALIGNMENT) == 0,
        "not a buffer of this pool: %s",
        buffer);
    if (idleBytes.addAndGet(bytes) > mostIdleBytes) {
      trim();
    }
    if (idleBytes.get() > mostIdleBytes) {
      idleBytes.addAndGet(-bytes);
      discard(buffer);
    } else {
      classOf(bytes).push(buffer);
    }
  }

  /** Lets go of idle buffers that nobody has needed since the last time. */
  private void trim() {
    for (SizeClass sizeClass : classes) {
      for (int left = sizeClass.spare(); left > 0; left--) {
        ByteBuffer idle = sizeClass.pop();
        if (idle != null) {
          idleBytes.addAndGet(-sizeClass.bytes);
          discard(idle);
        }
      }
    }
  }

  /** Where the system refuses, as for locked memory, it comes back when the buffer is collected. */
  private static void discard(ByteBuffer buffer) {
    int _ = Libc.discardMemory(MemorySegment.ofBuffer(buffer.clear()));
  }

  /** Memory that waits for reuse. */
  public long idleBytes() {
    return idleBytes.get();
  }

  private SizeClass classOf(int bytes) {
    int shift = Integer.SIZE - Integer.numberOfLeadingZeros(bytes - 1);
    return classes[Math.max(0, shift - SMALLEST_SHIFT)];
  }

  /** Idle buffers of one size, the one used last on top, since its memory is warm. */
  private static final class SizeClass {
    private final int bytes;

    @GuardedBy("this")
    private ByteBuffer[] idle = new ByteBuffer[16];

    @GuardedBy("this")
    private int count;

    /** The fewest there were since {@link #spare} was asked. */
    @GuardedBy("this")
    private int fewest;

    private SizeClass(int bytes) {
      this.bytes = bytes;
    }

    /** How many were idle all the time since this was asked before. */
    private synchronized int spare() {
      int spare = fewest;
      fewest = count;
      return spare;
    }

    private synchronized ByteBuffer pop() {
      if (count == 0) {
        return null;
      }
      ByteBuffer top = idle[--count];
      fewest = Math.min(fewest, count);
      idle[count] = null;
      return top;
    }

    @SuppressWarnings("ReferenceEquality") // equal content is no matter here
    private synchronized void push(ByteBuffer buffer) {
      boolean twice = false;
      for (int i = Math.max(0, count - COMPARED); i < count; i++) {
        twice |= idle[i] == buffer;
      }
      Invariant.check(!twice, "a buffer of %d bytes was released twice", bytes);
      if (count == idle.length) {
        idle = Arrays.copyOf(idle, 2 * count);
      }
      idle[count++] = buffer;
    }
  }
}

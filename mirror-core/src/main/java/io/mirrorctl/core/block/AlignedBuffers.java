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
 * A pool of direct buffers that are aligned to 4096 bytes, as direct I/O requires.
 *
 * <p>Buffer sizes are powers of two from 4 KiB to 32 MiB. The pool limits only the memory of idle
 * buffers. Callers bound the number of buffers in use by limiting their requests in flight. If
 * keeping a released buffer would exceed the limit for idle memory, the pool discards the buffer
 * and returns its memory to the system immediately. A discarded buffer keeps its virtual address
 * range until it is garbage collected. Faulty code that still uses a discarded buffer therefore
 * reads zeroes, never another user's data.
 *
 * <p>Threading: thread-safe.
 */
public final class AlignedBuffers {
  /** The alignment of every buffer's start address. */
  public static final int ALIGNMENT = 4096;

  /** The maximum size of a buffer. */
  public static final int MAX_BUFFER_BYTES = 32 << 20;

  private static final int MIN_SIZE_SHIFT = 12;

  /**
   * The system property by which the launcher enables sparse buffers in servers. Loading {@link
   * Libc} for them would delay short commands, and the requests that wait for an attach worker.
   */
  static final String SPARSE_PROPERTY = "mirrorctl.sparse-buffers";

  /** Buffers up to this size are not made sparse. */
  private static final int MAX_DENSE_BYTES = 16 << 10;

  /** The number of recently released buffers that the pool checks to detect a double release. */
  private static final int DOUBLE_RELEASE_CHECK_DEPTH = 256;

  private static final AlignedBuffers SHARED = new AlignedBuffers(32L << 20);

  private final long maxIdleBytes;
  private final AtomicLong idleBytes = new AtomicLong();
  private final SizeClass[] classes = new SizeClass[14];

  /**
   * Creates an empty pool.
   *
   * @param maxIdleBytes the maximum amount of memory kept for reuse
   */
  public AlignedBuffers(long maxIdleBytes) {
    this.maxIdleBytes = maxIdleBytes;
    for (int i = 0; i < classes.length; i++) {
      classes[i] = new SizeClass(1 << (MIN_SIZE_SHIFT + i));
    }
  }

  /** Returns the process-wide pool, which keeps up to 32 MiB of idle buffers. */
  public static AlignedBuffers shared() {
    return SHARED;
  }

  /**
   * Returns a zeroed direct buffer that belongs to no pool. In a server, the pages of a large one
   * occupy memory only after they have been written.
   */
  public static ByteBuffer allocateSparse(int bytes) {
    return makeSparse(ByteBuffer.allocateDirect(bytes));
  }

  private static ByteBuffer makeSparse(ByteBuffer buffer) {
    if (buffer.capacity() > MAX_DENSE_BYTES && Boolean.getBoolean(SPARSE_PROPERTY)) {
      discard(buffer);
    }
    return buffer;
  }

  /** Returns the amount of memory that a buffer of the given length occupies. */
  public static int sizeFor(int bytes) {
    int blocks = Math.ceilDiv(bytes, ALIGNMENT);
    return ALIGNMENT * Math.max(1, Integer.highestOneBit(2 * blocks - 1));
  }

  /**
   * Returns a big-endian buffer with {@code bytes} remaining from position 0. The buffer is not
   * cleared and may contain the data of its previous user.
   *
   * @param bytes from 1 to {@link #MAX_BUFFER_BYTES}
   */
  public ByteBuffer acquire(int bytes) {
    checkArgument(
        bytes > 0 && bytes <= MAX_BUFFER_BYTES, "invalid size for a buffer of %s bytes", bytes);
    SizeClass sizeClass = classOf(bytes);
    ByteBuffer buffer = sizeClass.pop();
    if (buffer == null) {
      if (idleBytes.get() > maxIdleBytes / 2) {
        trim(); // The idle buffers do not have the size that is in demand.
      }
      int size = sizeClass.bytes;
      buffer = ByteBuffer.allocateDirect(size + ALIGNMENT).alignedSlice(ALIGNMENT).slice(0, size);
    } else {
      idleBytes.addAndGet(-sizeClass.bytes);
    }
    return buffer.clear().limit(bytes).order(ByteOrder.BIG_ENDIAN);
  }

  /**
   * Works like {@link #acquire}, for a buffer that is held for a long time and is rarely filled.
   * Its pages occupy memory like those of {@link #allocateSparse}.
   */
  public ByteBuffer acquireSparse(int bytes) {
    return makeSparse(acquire(bytes)).limit(bytes);
  }

  /**
   * Gives a buffer back to the pool. The argument must be the original object from {@link
   * #acquire}, not a slice or duplicate. The buffer must be released only once, and must have no
   * I/O in flight.
   */
  public void release(ByteBuffer buffer) {
    int bytes = buffer.capacity();
    checkArgument(
        buffer.isDirect()
            && Integer.bitCount(bytes) == 1
            && bytes >= ALIGNMENT
            && bytes <= MAX_BUFFER_BYTES
            && buffer.alignmentOffset(0, ALIGNMENT) == 0,
        "not a buffer of this pool: %s",
        buffer);
    if (idleBytes.addAndGet(bytes) > maxIdleBytes) {
      trim();
    }
    if (idleBytes.get() > maxIdleBytes) {
      idleBytes.addAndGet(-bytes);
      discard(buffer);
    } else {
      classOf(bytes).push(buffer);
    }
  }

  /** Frees the idle buffers that have not been needed since the previous call. */
  private void trim() {
    for (SizeClass sizeClass : classes) {
      for (int left = sizeClass.takeUnusedCount(); left > 0; left--) {
        ByteBuffer idle = sizeClass.pop();
        if (idle != null) {
          idleBytes.addAndGet(-sizeClass.bytes);
          discard(idle);
        }
      }
    }
  }

  /**
   * Returns a buffer's memory to the system. The operating system can refuse, for example because
   * the memory is locked. In that case, the memory is freed when the buffer is garbage collected.
   */
  private static void discard(ByteBuffer buffer) {
    int _ = Libc.discardMemory(MemorySegment.ofBuffer(buffer.clear()));
  }

  /** Returns the amount of memory that is kept for reuse. */
  public long idleBytes() {
    return idleBytes.get();
  }

  private SizeClass classOf(int bytes) {
    int shift = Integer.SIZE - Integer.numberOfLeadingZeros(bytes - 1);
    return classes[Math.max(0, shift - MIN_SIZE_SHIFT)];
  }

  /**
   * A stack of idle buffers of one size. The most recently used buffer is on top, because its
   * memory is still in the CPU cache.
   */
  private static final class SizeClass {
    private final int bytes;

    @GuardedBy("this")
    private ByteBuffer[] idle = new ByteBuffer[16];

    @GuardedBy("this")
    private int count;

    /**
     * The lowest value that the idle buffer count has reached since the last call to {@link
     * #takeUnusedCount}.
     */
    @GuardedBy("this")
    private int lowWaterMark;

    private SizeClass(int bytes) {
      this.bytes = bytes;
    }

    /** Returns the number of buffers that have stayed idle since this method was last called. */
    private synchronized int takeUnusedCount() {
      int spare = lowWaterMark;
      lowWaterMark = count;
      return spare;
    }

    private synchronized ByteBuffer pop() {
      if (count == 0) {
        return null;
      }
      ByteBuffer top = idle[--count];
      lowWaterMark = Math.min(lowWaterMark, count);
      idle[count] = null;
      return top;
    }

    @SuppressWarnings("ReferenceEquality") // The check compares identity, not content.
    private synchronized void push(ByteBuffer buffer) {
      boolean releasedTwice = false;
      for (int i = Math.max(0, count - DOUBLE_RELEASE_CHECK_DEPTH); i < count; i++) {
        releasedTwice |= idle[i] == buffer;
      }
      Invariant.check(!releasedTwice, "a buffer of %d bytes was released twice", bytes);
      if (count == idle.length) {
        idle = Arrays.copyOf(idle, 2 * count);
      }
      idle[count++] = buffer;
    }
  }
}

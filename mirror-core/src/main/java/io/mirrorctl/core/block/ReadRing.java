package io.mirrorctl.core.block;

import static java.lang.foreign.ValueLayout.JAVA_BYTE;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;

import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.invoke.VarHandle;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * An io_uring for one read at a time. Unlike with Linux AIO or a blocking call, a read that hangs
 * does not keep the process from exiting. The kernel may fill the ring's buffer at any later time,
 * so a ring is never freed. The offsets are those of linux/io_uring.h.
 *
 * <p>Threading: one thread at a time.
 */
@SuppressWarnings("restricted") // The ring is memory that the kernel has mapped.
final class ReadRing {
  static final int MAX_BYTES = 128 << 10;

  private static final int IO_URING_SETUP = 425;
  private static final int IO_URING_ENTER = 426;
  private static final int PROT_READ_WRITE = 3;
  private static final int MAP_SHARED = 1;
  private static final long OFFSET_OF_ENTRIES = 0x1000_0000;
  private static final int MAPPED_BYTES = 4096;

  /** The features SINGLE_MMAP and EXT_ARG, which Linux has had since 5.11. */
  private static final int REQUIRED_FEATURES = 1 | 1 << 8;

  /** The flags GETEVENTS and EXT_ARG. */
  private static final int WAIT_WITH_TIMEOUT = 1 | 1 << 3;

  private static final byte OP_READ = 22;
  private static final int COMPLETION_BYTES = 16;
  private static final int WAIT_ARGUMENT_BYTES = 24;
  private static final VarHandle COUNTER = JAVA_INT.varHandle();

  private final AioSystemCalls kernel;
  private final int descriptor;
  private final MemorySegment queues;
  private final MemorySegment entry;
  private final long submissionTail;
  private final long completionHead;
  private final long completionTail;
  private final long completions;
  private final int completionMask;
  private final MemorySegment buffer = Arena.global().allocate(MAX_BYTES, AlignedBuffers.ALIGNMENT);
  private final ByteBuffer data = buffer.asByteBuffer();
  private final MemorySegment timeout = Arena.global().allocate(JAVA_LONG, 2);
  private final MemorySegment waitArgument = Arena.global().allocate(WAIT_ARGUMENT_BYTES, 8);

  /** The number of reads that the kernel has accepted, which may overflow like its counters. */
  private int submitted;

  private ReadRing(
      AioSystemCalls kernel, int descriptor, MemorySegment parameters, long queues, long entry) {
    this.kernel = kernel;
    this.descriptor = descriptor;
    this.queues = MemorySegment.ofAddress(queues).reinterpret(MAPPED_BYTES);
    this.entry = MemorySegment.ofAddress(entry).reinterpret(MAPPED_BYTES);
    this.submissionTail = parameters.get(JAVA_INT, 44);
    this.completionHead = parameters.get(JAVA_INT, 80);
    this.completionTail = parameters.get(JAVA_INT, 84);
    this.completions = parameters.get(JAVA_INT, 100);
    this.completionMask = parameters.get(JAVA_INT, 4) - 1;
    waitArgument.set(JAVA_LONG, 16, timeout.address());
  }

  /** Returns a new ring, or empty if the kernel or a container does not allow one. */
  static Optional<ReadRing> create() {
    var kernel = new AioSystemCalls();
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment parameters = arena.allocate(120, 8);
      int ring = (int) kernel.call(IO_URING_SETUP, 1, parameters.address(), 0);
      if (ring < 0) {
        return Optional.empty();
      }
      if ((parameters.get(JAVA_INT, 20) & REQUIRED_FEATURES) == REQUIRED_FEATURES) {
        long queues = map(kernel, ring, 0);
        long entry = map(kernel, ring, OFFSET_OF_ENTRIES);
        if (queues > 0 && entry > 0) {
          return Optional.of(new ReadRing(kernel, ring, parameters, queues, entry));
        }
      }
      Libc.close(ring);
      return Optional.empty();
    }
  }

  private static long map(AioSystemCalls kernel, int ring, long offset) {
    return kernel.call(
        AioSystemCalls.MMAP, 0, MAPPED_BYTES, PROT_READ_WRITE, MAP_SHARED, ring, offset);
  }

  /** Returns whether the last read has completed. */
  boolean isFree() {
    return (int) COUNTER.getAcquire(queues, completionTail) == submitted;
  }

  /**
   * Reads into the remaining bytes of a buffer, without changing its position. The ring must be
   * free, and the buffer must not exceed {@link #MAX_BYTES}.
   *
   * @param timeoutNanos less than a second
   * @return false if the read has failed, was short, or has not completed in time; the buffer is
   *     then unchanged
   */
  boolean read(int file, long offset, ByteBuffer into, long timeoutNanos) {
    int bytes = into.remaining();
    entry.set(JAVA_BYTE, 0, OP_READ);
    entry.set(JAVA_INT, 4, file);
    entry.set(JAVA_LONG, 8, offset);
    entry.set(JAVA_LONG, 16, buffer.address());
    entry.set(JAVA_INT, 24, bytes);
    // Without this flag, the kernel would wait for a lock in a thread of this process.
    entry.set(JAVA_INT, 28, AioBatch.RWF_NOWAIT);
    timeout.setAtIndex(JAVA_LONG, 1, timeoutNanos);
    COUNTER.setRelease(queues, completionHead, submitted);
    COUNTER.setRelease(queues, submissionTail, submitted + 1);
    long accepted =
        kernel.call(
            IO_URING_ENTER,
            descriptor,
            1,
            1,
            WAIT_WITH_TIMEOUT,
            waitArgument.address(),
            WAIT_ARGUMENT_BYTES);
    if (accepted != 1) {
      return false; // The next read replaces the entry.
    }
    long completion = completions + (long) COMPLETION_BYTES * (submitted++ & completionMask);
    if (!isFree() || queues.get(JAVA_INT, completion + 8) != bytes) {
      return false;
    }
    into.put(into.position(), data, 0, bytes);
    return true;
  }
}

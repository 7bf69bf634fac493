package io.mirrorctl.core.block;

import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.util.function.LongSupplier;

/**
 * Synchronous reads, writes and flushes of an open file, using blocking system calls. A short
 * transfer is resumed where it stopped, so a request either completes fully or fails. The buffer's
 * position is not changed.
 *
 * <p>Threading: thread-safe. The caller must have validated the request, and must keep the
 * descriptor open.
 */
final class BlockingFileIo {
  /** The maximum number of bytes per step when copying an unaligned buffer or writing zeroes. */
  private static final int PIECE_BYTES = 1 << 20;

  private static final MemorySegment ZEROES =
      MemorySegment.ofBuffer(new AlignedBuffers(0).acquire(PIECE_BYTES)).asReadOnly();

  private final String name;
  private final DeviceFileHandle file;
  private final LongSupplier sizeBytes;
  private final FlushFailureTracker flushFailures;

  /** Whether this file is currently assumed to support RWF_DSYNC. */
  private volatile boolean supportsDsync;

  private final Object syncLock = new Object();

  /**
   * Creates an instance for an open file.
   *
   * @param sizeBytes supplies the last known size of the device
   */
  BlockingFileIo(
      String name,
      DeviceFileHandle file,
      LongSupplier sizeBytes,
      FlushFailureTracker flushFailures) {
    this.name = name;
    this.file = file;
    this.sizeBytes = sizeBytes;
    this.flushFailures = flushFailures;
    this.supportsDsync = file.durableWrites();
  }

  /** Returns whether a write can be made durable without a separate flush, as far as is known. */
  boolean supportsDsync() {
    return supportsDsync;
  }

  void read(int fd, ByteBuffer into, long offset) throws DeviceException {
    if (file.canUseDirectly(into)) {
      readFully(fd, MemorySegment.ofBuffer(into), offset);
    } else {
      readByCopy(fd, into, offset);
    }
  }

  void write(int fd, ByteBuffer from, long offset, boolean durable) throws DeviceException {
    if (file.canUseDirectly(from)) {
      writeFully(fd, MemorySegment.ofBuffer(from), offset, durable);
    } else {
      writeByCopy(fd, from, offset, durable);
    }
  }

  /** Writes explicit zeroes, for storage that has no other way to zero a range. */
  void writeZeroes(int fd, long offset, long length) throws DeviceException {
    for (long done = 0; done < length; done += PIECE_BYTES) {
      long piece = Math.min(PIECE_BYTES, length - done);
      writeFully(fd, ZEROES.asSlice(0, piece), offset + done, false);
    }
  }

  /**
   * Flushes the file. Without direct I/O, flushes are serialized, because the file may be on a file
   * system that reports a lost write only to a single caller of fdatasync.
   */
  void sync(int fd) throws DeviceException {
    if (file.direct()) {
      checkSync(Libc.fdatasync(fd));
      return;
    }
    synchronized (syncLock) {
      flushFailures.check();
      checkSync(Libc.fdatasync(fd));
    }
  }

  private void readFully(int fd, MemorySegment into, long offset) throws DeviceException {
    long length = into.byteSize();
    long done = 0;
    while (done < length) {
      MemorySegment rest = done == 0 ? into : into.asSlice(done);
      long count = Libc.pread(fd, rest, offset + done);
      checkResult(count, "pread", length - done, offset + done);
      long transferred = alignShortTransfer(count, length - done);
      if (transferred == 0) {
        throw new DeviceException(
                IoFailure.GONE,
                "%s ends at %d but had %d bytes when it was opened; it may have been truncated"
                    .formatted(name, offset + done + count, sizeBytes.getAsLong()))
            .selfExplanatory();
      }
      done += transferred;
    }
  }

  private void readByCopy(int fd, ByteBuffer into, long offset) throws DeviceException {
    int length = into.remaining();
    int start = into.position();
    ByteBuffer copy = AlignedBuffers.shared().acquire(Math.clamp(length, 1, PIECE_BYTES));
    try {
      for (int done = 0; done < length; done += PIECE_BYTES) {
        int piece = Math.min(PIECE_BYTES, length - done);
        copy.limit(piece);
        readFully(fd, MemorySegment.ofBuffer(copy), offset + done);
        into.put(start + done, copy, 0, piece);
      }
    } finally {
      AlignedBuffers.shared().release(copy);
    }
  }

  private void writeFully(int fd, MemorySegment from, long offset, boolean durable)
      throws DeviceException {
    long length = from.byteSize();
    boolean useDsync = durable && supportsDsync;
    long done = 0;
    while (done < length) {
      MemorySegment rest = done == 0 ? from : from.asSlice(done);
      LeaseCheckedWrite.check();
      long count =
          useDsync
              ? Libc.pwriteDurably(fd, rest, offset + done)
              : Libc.pwrite(fd, rest, offset + done);
      if (useDsync && (Errno.EOPNOTSUPP.is(count) || Errno.ENOSYS.is(count))) {
        supportsDsync = false; // The kernel is old, or a sandbox does not support the call.
        useDsync = false;
        continue;
      }
      checkResult(count, "pwrite", length - done, offset + done);
      long transferred = alignShortTransfer(count, length - done);
      if (transferred == 0) {
        throw new DeviceException(
            IoFailure.OTHER,
            "cannot write %d bytes at offset %d of %s: only %d were written"
                .formatted(length - done, offset + done, name, count));
      }
      done += transferred;
    }
    if (useDsync) {
      flushFailures.check();
    } else if (durable) {
      sync(fd);
    }
  }

  private void writeByCopy(int fd, ByteBuffer from, long offset, boolean durable)
      throws DeviceException {
    int length = from.remaining();
    int start = from.position();
    boolean onePiece = length <= PIECE_BYTES;
    ByteBuffer copy = AlignedBuffers.shared().acquire(Math.clamp(length, 1, PIECE_BYTES));
    try {
      for (int done = 0; done < length; done += PIECE_BYTES) {
        int piece = Math.min(PIECE_BYTES, length - done);
        copy.limit(piece).put(0, from, start + done, piece);
        writeFully(fd, MemorySegment.ofBuffer(copy), offset + done, durable && onePiece);
      }
    } finally {
      AlignedBuffers.shared().release(copy);
    }
    if (durable && !onePiece) {
      sync(fd);
    }
  }

  /**
   * Rounds the length of a short transfer down to a multiple of the minimum request size, because
   * direct I/O cannot resume at an unaligned offset.
   */
  private long alignShortTransfer(long count, long wanted) {
    return count == wanted ? count : count - count % file.minBlockBytes();
  }

  private void checkSync(int result) throws DeviceException {
    if (result < 0) {
      DeviceException failure = Errno.exception(result, "fdatasync of " + name);
      flushFailures.onFailure(failure);
      throw failure;
    }
    flushFailures.check();
  }

  void checkResult(long result, String call, long length, long offset) throws DeviceException {
    if (result < 0) {
      throw Errno.exception(result, describe(call, length, offset));
    }
  }

  String describe(String call, long length, long offset) {
    return "%s %d bytes at %d of %s".formatted(call, length, offset, name);
  }
}

package io.mirrorctl.core.block;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.util.function.LongSupplier;

/**
 * Reads, writes and flushes an open file by system calls, and returns when all is done. A transfer
 * that the kernel cuts short goes on from there, so a request is done whole or fails. The buffer's
 * position does not change.
 *
 * <p>Threading: any thread. The caller has checked the request, and keeps the descriptor open.
 */
final class BlockingIo {
  /** Copies for unaligned buffers, and written zeroes, go by pieces of this size. */
  private static final int PIECE = 1 << 20;

  private static final MemorySegment ZEROES =
      MemorySegment.ofBuffer(new AlignedBuffers(0).acquire(PIECE)).asReadOnly();

  private final String name;
  private final OpenFile file;
  private final LongSupplier sizeBytes;

  /** Whether RWF_DSYNC serves here, as far as is known. */
  private volatile boolean durableWrites;

  private final Object syncing = new Object();

  @GuardedBy("syncing")
  private DeviceException failedSync;

  /**
   * @param sizeBytes of the device, as far as is known
   */
  BlockingIo(String name, OpenFile file, LongSupplier sizeBytes) {
    this.name = name;
    this.file = file;
    this.sizeBytes = sizeBytes;
    this.durableWrites = file.durableWrites();
  }

  /** Whether a write can be durable without a flush of its own, as far as is known. */
  boolean hasDurableWrites() {
    return durableWrites;
  }

  void read(int fd, ByteBuffer into, long offset) throws DeviceException {
    if (file.suits(into)) {
      readFully(fd, MemorySegment.ofBuffer(into), offset);
    } else {
      readByCopy(fd, into, offset);
    }
  }

  void write(int fd, ByteBuffer from, long offset, boolean durable) throws DeviceException {
    if (file.suits(from)) {
      writeFully(fd, MemorySegment.ofBuffer(from), offset, durable);
    } else {
      writeByCopy(fd, from, offset, durable);
    }
  }

  /** Sends zeroes, where the storage has no other way to them. */
  void writeZeroes(int fd, long offset, long length) throws DeviceException {
    for (long done = 0; done < length; done += PIECE) {
      long piece = Math.min(PIECE, length - done);
      writeFully(fd, ZEROES.asSlice(0, piece), offset + done, false);
    }
  }

  /**
   * In the page cache, one failed fdatasync is all that is ever said about a lost write, and to one
   * caller only. So it is called by one thread at a time there, and its failure is kept.
   */
  void sync(int fd) throws DeviceException {
    if (file.direct()) {
      checkSync(Libc.fdatasync(fd));
      return;
    }
    synchronized (syncing) {
      if (failedSync != null) {
        throw new DeviceException(
            failedSync.failure(),
            ("an earlier flush of %s failed, and it is not known which writes were lost:"
                    + " reopen the disk")
                .formatted(name),
            failedSync);
      }
      try {
        checkSync(Libc.fdatasync(fd));
      } catch (DeviceException e) {
        failedSync = e;
        throw e;
      }
    }
  }

  private void readFully(int fd, MemorySegment into, long offset) throws DeviceException {
    long length = into.byteSize();
    long done = 0;
    while (done < length) {
      MemorySegment rest = done == 0 ? into : into.asSlice(done);
      long count = Libc.pread(fd, rest, offset + done);
      check(count, "pread", length - done, offset + done);
      long whole = wholeUnits(count, length - done);
      if (whole == 0) {
        throw new DeviceException(
            IoFailure.GONE,
            "%s ends at %d and had %d bytes when it was opened; was it truncated?"
                .formatted(name, offset + done + count, sizeBytes.getAsLong()));
      }
      done += whole;
    }
  }

  private void readByCopy(int fd, ByteBuffer into, long offset) throws DeviceException {
    int length = into.remaining();
    int start = into.position();
    ByteBuffer copy = AlignedBuffers.shared().acquire(Math.clamp(length, 1, PIECE));
    try {
      for (int done = 0; done < length; done += PIECE) {
        int piece = Math.min(PIECE, length - done);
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
    boolean byFlag = durable && durableWrites;
    long done = 0;
    while (done < length) {
      MemorySegment rest = done == 0 ? from : from.asSlice(done);
      LeasedChange.check();
      long count =
          byFlag
              ? Libc.pwriteDurably(fd, rest, offset + done)
              : Libc.pwrite(fd, rest, offset + done);
      if (byFlag && (Errno.EOPNOTSUPP.is(count) || Errno.ENOSYS.is(count))) {
        durableWrites = false; // an old kernel, or a sandbox that does not know the call
        byFlag = false;
        continue;
      }
      check(count, "pwrite", length - done, offset + done);
      long whole = wholeUnits(count, length - done);
      if (whole == 0) {
        throw new DeviceException(
            IoFailure.OTHER,
            "pwrite %d bytes at %d of %s: only %d were written"
                .formatted(length - done, offset + done, name, count));
      }
      done += whole;
    }
    if (durable && !byFlag) {
      sync(fd);
    }
  }

  private void writeByCopy(int fd, ByteBuffer from, long offset, boolean durable)
      throws DeviceException {
    int length = from.remaining();
    int start = from.position();
    boolean onePiece = length <= PIECE;
    ByteBuffer copy = AlignedBuffers.shared().acquire(Math.clamp(length, 1, PIECE));
    try {
      for (int done = 0; done < length; done += PIECE) {
        int piece = Math.min(PIECE, length - done);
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

  /** A short transfer goes on at a whole unit: elsewhere direct I/O would refuse. */
  private long wholeUnits(long count, long wanted) {
    return count == wanted ? count : count - count % file.minimum();
  }

  private void checkSync(int result) throws DeviceException {
    if (result < 0) {
      throw Errno.exception(result, "fdatasync of " + name);
    }
  }

  void check(long result, String call, long length, long offset) throws DeviceException {
    if (result < 0) {
      throw Errno.exception(result, describe(call, length, offset));
    }
  }

  String describe(String call, long length, long offset) {
    return "%s %d bytes at %d of %s".formatted(call, length, offset, name);
  }
}

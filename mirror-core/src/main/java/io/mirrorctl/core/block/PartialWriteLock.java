package io.mirrorctl.core.block;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * A lock that keeps writes of partial file system blocks from running concurrently with nearby
 * asynchronous writes of whole blocks.
 *
 * <p>Once a file has had shared blocks, XFS passes its partial writes through the page cache. If a
 * direct write completes and finds that its page has become dirty, Linux fails the next flush with
 * EIO. The two writes need not overlap, because a page can hold several blocks.
 *
 * <p>Writes of the same kind do not exclude each other. Blocking writes of whole blocks, zeroing
 * and discards need no lock, because XFS orders them itself.
 *
 * <p>Threading: thread-safe. Any thread may release a hold.
 */
final class PartialWriteLock {
  /**
   * The assumed size of a page, which also covers the large folios that a buffered reader causes.
   */
  private static final long PAGE_BYTES = 2 << 20;

  /** The hold of a request that cannot conflict with any other. */
  static final Hold NOT_NEEDED = () -> {};

  private final int blockBytes;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition released = lock.newCondition();

  @GuardedBy("lock")
  private final Set<Write> partialWrites = new HashSet<>();

  @GuardedBy("lock")
  private final Set<Write> wholeWrites = new HashSet<>();

  /** The permission for one write, which must be closed when the write has completed. */
  interface Hold extends AutoCloseable {
    @Override
    void close();
  }

  /**
   * Creates the lock of one file.
   *
   * @param blockBytes the file system's block size, or 0 if the file needs no locking
   */
  PartialWriteLock(int blockBytes) {
    this.blockBytes = blockBytes;
  }

  /** Admits an asynchronous write, or returns null if the write must use a blocking call. */
  @Nullable Hold tryAcquire(long offset, long length) {
    if (blockBytes == 0) {
      return NOT_NEEDED;
    }
    var write = new Write(offset, length);
    lock.lock();
    try {
      if (hasConflict(write)) {
        return null;
      }
      writes(write.partial).add(write);
      return write;
    } finally {
      lock.unlock();
    }
  }

  /** Admits a blocking write, after waiting uninterruptibly for the conflicting writes. */
  Hold acquire(long offset, long length) {
    if (blockBytes == 0 || !isPartial(offset, length)) {
      return NOT_NEEDED;
    }
    var write = new Write(offset, length);
    lock.lock();
    try {
      partialWrites.add(write); // Later writes must not prolong the wait.
      while (hasConflict(write)) {
        released.awaitUninterruptibly();
      }
      return write;
    } finally {
      lock.unlock();
    }
  }

  private void release(Write write) {
    lock.lock();
    try {
      writes(write.partial).remove(write);
      released.signalAll();
    } finally {
      lock.unlock();
    }
  }

  private boolean isPartial(long offset, long length) {
    return ((offset | length) & (blockBytes - 1)) != 0;
  }

  @GuardedBy("lock")
  private Set<Write> writes(boolean partial) {
    return partial ? partialWrites : wholeWrites;
  }

  @GuardedBy("lock")
  private boolean hasConflict(Write write) {
    for (Write other : writes(!write.partial)) {
      if (other.firstPage <= write.lastPage && write.firstPage <= other.lastPage) {
        return true;
      }
    }
    return false;
  }

  private final class Write implements Hold {
    final boolean partial;
    final long firstPage;
    final long lastPage;

    Write(long offset, long length) {
      partial = isPartial(offset, length);
      firstPage = offset / PAGE_BYTES;
      lastPage = (offset + length - 1) / PAGE_BYTES;
    }

    @Override
    public void close() {
      release(this);
    }
  }
}

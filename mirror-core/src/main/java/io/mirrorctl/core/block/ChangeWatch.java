package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkState;

import com.google.common.collect.ImmutableRangeSet;
import com.google.common.collect.Range;
import com.google.common.collect.RangeSet;
import com.google.common.collect.TreeRangeSet;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.NullMarked;
import org.jspecify.annotations.Nullable;

/**
 * Finds the blocks of one range of a file that stay unchanged while a {@link RangeRewrite} copies
 * them. Every change of the file must be announced here. A change waits only while the range is
 * frozen, and only if it overlaps the range.
 *
 * <p>Threading: thread-safe. Any thread may close a change.
 */
@NullMarked
final class ChangeWatch {
  /** The largest block of a file system whose files can be rewritten. */
  static final int BLOCK_BYTES = 4096;

  private final ReentrantLock lock = new ReentrantLock();
  private final Condition thawed = lock.newCondition();

  @GuardedBy("lock")
  private final Set<Change> inFlight = new HashSet<>();

  @GuardedBy("lock")
  private final RangeSet<Long> unchanged = TreeRangeSet.create();

  @GuardedBy("lock")
  private @Nullable Range<Long> watched;

  @GuardedBy("lock")
  private boolean frozen;

  @GuardedBy("lock")
  private long changes;

  /** A write, zeroing or discard, which must be closed when it has completed. */
  final class Change implements AutoCloseable {
    private final long start;
    private final long end;

    private Change(long offset, long length) {
      start = offset - offset % BLOCK_BYTES;
      end = Math.ceilDiv(offset + length, BLOCK_BYTES) * BLOCK_BYTES;
    }

    private boolean overlaps(@Nullable Range<Long> range) {
      return range != null && start < range.upperEndpoint() && range.lowerEndpoint() < end;
    }

    @Override
    public void close() {
      lock.lock();
      try {
        inFlight.remove(this);
      } finally {
        lock.unlock();
      }
    }
  }

  /** Admits a change, or returns null if it would have to wait. */
  @Nullable Change tryBegin(long offset, long length) {
    var change = new Change(offset, length);
    lock.lock();
    try {
      return frozen && change.overlaps(watched) ? null : admit(change);
    } finally {
      lock.unlock();
    }
  }

  /** Admits a change, after waiting uninterruptibly for its range to be thawed. */
  Change begin(long offset, long length) {
    var change = new Change(offset, length);
    lock.lock();
    try {
      while (frozen && change.overlaps(watched)) {
        thawed.awaitUninterruptibly();
      }
      return admit(change);
    } finally {
      lock.unlock();
    }
  }

  @GuardedBy("lock")
  private Change admit(Change change) {
    changes++;
    inFlight.add(change);
    exclude(change);
    return change;
  }

  @GuardedBy("lock")
  private void exclude(Change change) {
    if (change.overlaps(watched)) {
      unchanged.remove(Range.closedOpen(change.start, change.end));
    }
  }

  /** Returns the number of changes that have begun. */
  long changes() {
    lock.lock();
    try {
      return changes;
    } finally {
      lock.unlock();
    }
  }

  /** Starts to watch a range of whole blocks. The changes in flight count as changing it. */
  void watch(Range<Long> range) {
    lock.lock();
    try {
      checkState(watched == null, "another range is being rewritten");
      watched = range;
      unchanged.add(range);
      inFlight.forEach(this::exclude);
    } finally {
      lock.unlock();
    }
  }

  /** Returns the blocks that have not changed, and keeps them so until {@link #stop}. */
  ImmutableRangeSet<Long> freeze() {
    lock.lock();
    try {
      frozen = true;
      return ImmutableRangeSet.copyOf(unchanged);
    } finally {
      lock.unlock();
    }
  }

  /** Stops watching, and lets the waiting changes proceed. */
  void stop() {
    lock.lock();
    try {
      watched = null;
      frozen = false;
      unchanged.clear();
      thawed.signalAll();
    } finally {
      lock.unlock();
    }
  }
}

package io.mirrorctl.scsi;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.env.Env;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * A lock on the block ranges of long writes, which are writes that a unit executes in several
 * pieces. Between the pieces of a long write, this head executes no other write in the same range.
 *
 * <p>This lock does not block EXTENDED COPY, writes through other heads, or writes by NBD clients.
 *
 * <p>A long write can hold its range for some time, because the initiator may still have to send
 * the next piece. A command must therefore not block other commands while it waits for this lock. A
 * waiting command holds neither the {@code LunRecordAccessor} lock nor a range lock of the array.
 *
 * <p>Threading: safe to call from any thread. Testing this lock costs almost nothing while no long
 * write is in progress.
 */
final class SplitWriteRangeLock {
  /** The interval at which a waiting command checks whether it was aborted. */
  private static final long POLL_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(200);

  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition released = lock.newCondition();

  /**
   * The block ranges of the writes that are currently being executed in several pieces (long
   * writes). Modified only while {@code lock} is held.
   */
  private volatile ImmutableList<Range> lockedRanges = ImmutableList.of();

  /**
   * The ordinary (single-piece) writes that this head has forwarded to the unit's master. This head
   * does not know when the master starts these writes.
   */
  private final Set<ScsiTask> forwardedWrites = ConcurrentHashMap.newKeySet();

  /**
   * The ordinary writes that had to wait for a long write. Each write stays in this set until
   * {@link #endTurn} is called.
   */
  private final Set<ScsiTask> queued = ConcurrentHashMap.newKeySet();

  SplitWriteRangeLock(Env env) {
    this.env = env;
  }

  /** The block range of one long write. */
  static final class Range {
    private final long first;
    private final long end;
    private final TaskSet tasks;

    /**
     * Creates a range.
     *
     * @param tasks the write's task set; aborting the set aborts the write
     */
    Range(long first, long blocks, TaskSet tasks) {
      this.first = first;
      this.end = first + blocks;
      this.tasks = tasks;
    }

    private boolean overlaps(ScsiTask task) {
      return !tasks.isAborted() && task.overlaps(first, end);
    }

    private boolean overlaps(Range other) {
      return !tasks.isAborted() && first < other.end && other.first < end;
    }
  }

  /** Returns whether no other write currently blocks the command. */
  boolean isFree(ScsiTask task) {
    for (Range range : lockedRanges) {
      if (range != task.lockRange() && range.overlaps(task)) {
        return false;
      }
    }
    return true;
  }

  /**
   * Registers a write that is about to be forwarded to the master. Any overlapping long write must
   * wait until {@link #endForward} is called.
   *
   * @return false if a long write blocks the write
   */
  boolean tryBeginForward(ScsiTask task) {
    // Register before checking, because a long write also registers first and then checks this set.
    forwardedWrites.add(task);
    return isFree(task);
  }

  /** Records that the master is no longer executing the write. */
  void endForward(ScsiTask task) {
    forwardedWrites.remove(task);
    if (!lockedRanges.isEmpty()) {
      signal();
    }
  }

  /**
   * Waits until no other write blocks the command, or the command is aborted. The caller must call
   * {@link #endTurn} afterwards. Until {@code endTurn} is called, no new long write starts in the
   * command's range.
   *
   * @return false if the command is not allowed to wait any longer
   */
  boolean awaitTurn(ScsiTask task, ScsiCommand.Caller caller) {
    queued.add(task);
    return await(() -> isFree(task) || task.state().isFinished(), caller);
  }

  /** Removes a command from the wait queue, because it has ended or is no longer waiting. */
  void endTurn(ScsiTask task) {
    queued.remove(task);
    signal();
  }

  /**
   * Waits until no other write blocks the range, and then excludes other writes from the range
   * until {@link #release} is called. See {@link #awaitTurn}.
   *
   * @param piece the first piece of the write
   */
  boolean acquire(Range range, ScsiTask piece, ScsiCommand.Caller caller) {
    return await(
        () -> piece.state().isFinished() || (tryClaim(range) && !overlapsForwardedWrite(range)),
        caller);
  }

  /**
   * Adds the range to the locked ranges unless it overlaps another locked range or a queued write.
   * Returns whether the range is now locked. The caller must hold {@code lock}.
   */
  private boolean tryClaim(Range range) {
    if (lockedRanges.contains(range)) {
      return true;
    }
    boolean claimable =
        lockedRanges.stream().noneMatch(one -> one.overlaps(range))
            && queued.stream().noneMatch(range::overlaps);
    if (claimable) {
      lockedRanges = ImmutableList.<Range>builder().addAll(lockedRanges).add(range).build();
    }
    return claimable;
  }

  private boolean overlapsForwardedWrite(Range range) {
    return forwardedWrites.stream().anyMatch(range::overlaps);
  }

  private boolean await(BooleanSupplier condition, ScsiCommand.Caller caller) {
    lock.lock();
    try {
      while (!condition.getAsBoolean()) {
        long left = caller.maxWaitNanos();
        if (left <= 0) {
          return false;
        }
        env.await(lock, released, Math.min(left, POLL_INTERVAL_NANOS));
      }
      return true;
    } catch (InterruptedException e) { // Only the end of a connection interrupts the thread.
      Thread.currentThread().interrupt();
      return false;
    } finally {
      lock.unlock();
    }
  }

  /** Releases the range of a write that has ended or will not continue. */
  void release(Range range) {
    lock.lock();
    try {
      lockedRanges =
          lockedRanges.stream()
              .filter(one -> one != range)
              .collect(ImmutableList.toImmutableList());
    } finally {
      lock.unlock();
    }
    signal();
  }

  private void signal() {
    lock.lock();
    try {
      released.signalAll();
    } finally {
      lock.unlock();
    }
  }
}

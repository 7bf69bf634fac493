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
 * The ranges of a unit in which writes that are executed in pieces are in progress. Between those
 * pieces, no other write that this head executes may run in the same range.
 *
 * <p>This does not cover writes by EXTENDED COPY, writes through other heads, or writes by NBD
 * clients.
 *
 * <p>The initiator may still have to send the next piece. A command that waits for a long write to
 * end therefore holds nothing that other commands wait for: it is outside the {@code LunState} and
 * holds no range of the array.
 *
 * <p>Threading: safe to call from any thread. While there are no long writes, a check costs almost
 * nothing.
 */
final class LongWrites {
  /** The interval at which a waiting command checks whether it was aborted. */
  private static final long POLL_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(200);

  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition ended = lock.newCondition();

  /** The ranges of the long writes in progress. Modified only under the lock. */
  private volatile ImmutableList<Range> places = ImmutableList.of();

  /**
   * Other writes that have been forwarded to the master of the unit. This head does not know when
   * they start.
   */
  private final Set<ScsiTask> atMaster = ConcurrentHashMap.newKeySet();

  /** Other writes that have had to wait. They remain here until they have had their turn. */
  private final Set<ScsiTask> queued = ConcurrentHashMap.newKeySet();

  LongWrites(Env env) {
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
     * @param tasks the task set with which the write is aborted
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
    for (Range place : places) {
      if (place != task.place() && place.overlaps(task)) {
        return false;
      }
    }
    return true;
  }

  /**
   * Registers a write that is about to be forwarded to the master. It holds its turn until {@link
   * #endForward}.
   *
   * @return false if another write blocks it
   */
  boolean tryBeginForward(ScsiTask task) {
    // Register before checking, because a long write also registers first and then checks this set.
    atMaster.add(task);
    return isFree(task);
  }

  /** Records that the master is no longer executing the write. */
  void endForward(ScsiTask task) {
    atMaster.remove(task);
    if (!places.isEmpty()) {
      signal();
    }
  }

  /**
   * Waits until no other write blocks the command, or the command is aborted. No new long write
   * starts in the command's range until {@link #endTurn}, which the caller must call afterwards.
   *
   * @return false if the command may not wait any longer
   */
  boolean awaitTurn(ScsiTask task, ScsiCommand.Caller by) {
    queued.add(task);
    return await(() -> isFree(task) || task.state().isOver(), by);
  }

  /** Records that a command that had to wait has ended or has stopped waiting. */
  void endTurn(ScsiTask task) {
    queued.remove(task);
    signal();
  }

  /**
   * Waits until no other write blocks the range, and then excludes other writes from it until
   * {@link #leave}. See {@link #awaitTurn}.
   *
   * @param piece the first piece of the write
   */
  boolean enter(Range place, ScsiTask piece, ScsiCommand.Caller by) {
    return await(() -> piece.state().isOver() || (isEntered(place) && !isAwaited(place)), by);
  }

  /**
   * Claims the range if possible, and returns whether it is claimed. The caller must hold the lock.
   */
  private boolean isEntered(Range place) {
    if (places.contains(place)) {
      return true;
    }
    boolean enters =
        places.stream().noneMatch(one -> one.overlaps(place))
            && queued.stream().noneMatch(place::overlaps);
    if (enters) {
      places = ImmutableList.<Range>builder().addAll(places).add(place).build();
    }
    return enters;
  }

  private boolean isAwaited(Range place) {
    return atMaster.stream().anyMatch(place::overlaps);
  }

  private boolean await(BooleanSupplier reached, ScsiCommand.Caller by) {
    lock.lock();
    try {
      while (!reached.getAsBoolean()) {
        long left = by.mayWaitFor();
        if (left <= 0) {
          return false;
        }
        env.await(lock, ended, Math.min(left, POLL_INTERVAL_NANOS));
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
  void leave(Range place) {
    lock.lock();
    try {
      places = places.stream().filter(one -> one != place).collect(ImmutableList.toImmutableList());
    } finally {
      lock.unlock();
    }
    signal();
  }

  private void signal() {
    lock.lock();
    try {
      ended.signalAll();
    } finally {
      lock.unlock();
    }
  }
}

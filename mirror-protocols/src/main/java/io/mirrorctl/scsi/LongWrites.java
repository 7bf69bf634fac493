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
 * Where writes to a unit are under way that are carried out in pieces. Between these no other write
 * that this head carries out has its turn in the same place.
 *
 * <p>Not covered: writes of EXTENDED COPY, through other heads, and of NBD clients.
 *
 * <p>The initiator may have to send the next piece yet. So a command that waits for the end holds
 * nothing by then that others wait for: it is outside the {@code LunState}, and has no range of the
 * array.
 *
 * <p>Threading: safe from any thread. While there are none, a look costs next to nothing.
 */
final class LongWrites {
  /** After this long a waiting command checks whether it was aborted. */
  private static final long LOOK = TimeUnit.MILLISECONDS.toNanos(200);

  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition ended = lock.newCondition();

  /** Changed under the lock. */
  private volatile ImmutableList<Place> places = ImmutableList.of();

  /** Other writes that the master of the unit has: this head does not know when they begin. */
  private final Set<ScsiTask> atMaster = ConcurrentHashMap.newKeySet();

  /** Other writes that have had to wait, until they have had their turn. */
  private final Set<ScsiTask> queued = ConcurrentHashMap.newKeySet();

  LongWrites(Env env) {
    this.env = env;
  }

  /** The blocks of one long write. */
  static final class Place {
    private final long first;
    private final long end;
    private final TaskSet tasks;

    /**
     * @param tasks with which the write is aborted
     */
    Place(long first, long blocks, TaskSet tasks) {
      this.first = first;
      this.end = first + blocks;
      this.tasks = tasks;
    }

    private boolean overlaps(ScsiTask task) {
      return !tasks.isAborted() && task.overlaps(first, end);
    }

    private boolean overlaps(Place other) {
      return !tasks.isAborted() && first < other.end && other.first < end;
    }
  }

  /** Whether no other write keeps a command out now. */
  boolean isFree(ScsiTask task) {
    for (Place place : places) {
      if (place != task.place() && place.overlaps(task)) {
        return false;
      }
    }
    return true;
  }

  /**
   * The master is about to get a write, which has its turn until {@link #cameBack}.
   *
   * @return false if another one keeps it out
   */
  boolean mayGo(ScsiTask task) {
    atMaster.add(task); // before the check: a long write begins first, then checks here
    return isFree(task);
  }

  /** The master does not have it any more. */
  void cameBack(ScsiTask task) {
    atMaster.remove(task);
    if (!places.isEmpty()) {
      signal();
    }
  }

  /**
   * Waits until no other write keeps a command out, or it was aborted. No new long write begins in
   * its place until {@link #hadTurn}, which has to follow.
   *
   * @return false if it may not wait for longer
   */
  boolean awaitTurn(ScsiTask task, ScsiCommand.Caller by) {
    queued.add(task);
    return await(() -> isFree(task) || task.state().isOver(), by);
  }

  /** A command that has waited has ended, or given up. */
  void hadTurn(ScsiTask task) {
    queued.remove(task);
    signal();
  }

  /**
   * Keeps others out of a place until {@link #leave}, once nobody else does; see {@link
   * #awaitTurn}.
   *
   * @param piece the first of the write
   */
  boolean enter(Place place, ScsiTask piece, ScsiCommand.Caller by) {
    return await(() -> piece.state().isOver() || (isEntered(place) && !isAwaited(place)), by);
  }

  /** The lock is held. */
  private boolean isEntered(Place place) {
    if (places.contains(place)) {
      return true;
    }
    boolean enters =
        places.stream().noneMatch(one -> one.overlaps(place))
            && queued.stream().noneMatch(place::overlaps);
    if (enters) {
      places = ImmutableList.<Place>builder().addAll(places).add(place).build();
    }
    return enters;
  }

  private boolean isAwaited(Place place) {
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
        env.await(lock, ended, Math.min(left, LOOK));
      }
      return true;
    } catch (InterruptedException e) { // only the end of a connection interrupts
      Thread.currentThread().interrupt();
      return false;
    } finally {
      lock.unlock();
    }
  }

  /** The write has ended, or does not go on. */
  void leave(Place place) {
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

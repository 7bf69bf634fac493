package io.mirrorctl.nbd.server;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NodeIdentity;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Predicate;

/**
 * The order of the operations in a served pool. Those that have a file in common run one after
 * another, in the order of their arrival. All others run concurrently.
 *
 * <p>Threading: thread-safe. A turn may be closed by another thread than the one that took it.
 */
final class PoolTurns {
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition ended = lock.newCondition();
  private final Env env;

  @GuardedBy("lock")
  private final List<Turn> queue = new ArrayList<>();

  PoolTurns(Env env) {
    this.env = env;
  }

  /** The place of one operation in the queue. */
  final class Turn implements AutoCloseable {
    private final Set<String> files;
    private final Optional<NodeIdentity> changer;
    private volatile boolean begun;

    private Turn(Set<String> files, Optional<NodeIdentity> changer) {
      this.files = files;
      this.changer = changer;
    }

    /** Waits for the earlier operations on the files, and returns whether this one has begun. */
    boolean await(Duration timeout) throws InterruptedException {
      begun = awaitQueue(this::isNext, timeout);
      return begun;
    }

    private boolean isNext(List<Turn> turns) {
      return turns.stream()
          .takeWhile(other -> other != this)
          .allMatch(earlier -> Collections.disjoint(earlier.files, files));
    }

    @Override
    public void close() {
      lock.lock();
      try {
        queue.remove(this);
        ended.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  /**
   * Queues an operation.
   *
   * @param changer the node for which the operation changes the pool, if it does
   */
  Turn take(Set<String> files, Optional<NodeIdentity> changer) {
    lock.lock();
    try {
      var turn = new Turn(files, changer);
      queue.add(turn);
      return turn;
    } finally {
      lock.unlock();
    }
  }

  /** Returns whether no queued operation uses a matching file. */
  boolean isUnused(Predicate<String> matches) {
    lock.lock();
    try {
      return queue.stream().flatMap(turn -> turn.files.stream()).noneMatch(matches);
    } finally {
      lock.unlock();
    }
  }

  /** Waits for the changes that the given nodes have begun, and returns whether all have ended. */
  boolean awaitChanges(Predicate<NodeIdentity> nodes, Duration timeout)
      throws InterruptedException {
    return awaitQueue(
        turns ->
            turns.stream().noneMatch(turn -> turn.begun && turn.changer.filter(nodes).isPresent()),
        timeout);
  }

  /** Waits for all operations, and returns whether they have ended. */
  boolean awaitAll(Duration timeout) throws InterruptedException {
    return awaitQueue(List::isEmpty, timeout);
  }

  private boolean awaitQueue(Predicate<List<Turn>> isReady, Duration timeout)
      throws InterruptedException {
    long deadline = env.ticker().read() + timeout.toNanos();
    lock.lock();
    try {
      while (!isReady.test(queue)) {
        long left = deadline - env.ticker().read();
        if (left <= 0) {
          return false;
        }
        env.await(lock, ended, left);
      }
      return true;
    } finally {
      lock.unlock();
    }
  }
}

package io.mirrorctl.node.daemon.nbd;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Background;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.nbd.server.WriterLock;
import io.mirrorctl.node.daemon.ArrayLocks;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.IntFunction;

/**
 * The lock {@code users} of an array's lockspace. A node with NBD clients that may write holds it
 * in CW, one that knows the array to be a LUN in PR, and these exclude each other. CW stays with a
 * node whose clients have gone until another node wants PR, so that they come back without a
 * question.
 *
 * <p>Threading: any thread; only {@link #enter}, {@link #awaitKept} and {@link #release} wait.
 */
final class SharedUsersLock implements WriterLock {
  private static final String RESOURCE = "users";

  /** So long nodes have to give up a CW that their clients do not need. */
  private static final Duration FOR_NODES = Duration.ofSeconds(2);

  /** Time for the cluster to report the lock's holders, such as while it handles a node's death. */
  private static final Duration FOR_CLUSTER = Duration.ofSeconds(60);

  private static final Duration FOR_ANSWERS = Duration.ofSeconds(1);

  private final Lockspace array;
  private final IntFunction<String> names;
  private final Env env;
  private final Lock lock;

  private final ReentrantLock state = new ReentrantLock();
  private final Condition changed = state.newCondition();

  /** Clients that may write, or have asked. */
  @GuardedBy("state")
  private int writers;

  /** Whether this node knows it to be a LUN. */
  @GuardedBy("state")
  private boolean isLun;

  /** Whether another node has wanted it since CW was asked for. */
  @GuardedBy("state")
  private boolean inTheWay;

  @GuardedBy("state")
  private LockMode held = LockMode.NL;

  /** The request under way. */
  @GuardedBy("state")
  private Optional<LockMode> asked = Optional.empty();

  /** Whether the node has left the array. */
  @GuardedBy("state")
  private boolean over;

  /**
   * @param names of nodes, by number; may block
   */
  SharedUsersLock(Lockspace array, IntFunction<String> names, Env env) {
    this.array = array;
    this.names = names;
    this.env = env;
    this.lock = array.lock(RESOURCE, _ -> othersWait());
  }

  // NBD clients

  @Override
  public Answer enter(Duration patience) throws InterruptedException {
    state.lockInterruptibly();
    try {
      if (isLun) {
        return Answer.NO;
      }
      writers++;
      proceed();
    } finally {
      state.unlock();
    }
    Answer answer = Answer.UNKNOWN;
    try {
      answer = answer(patience);
      return answer;
    } finally {
      if (answer != Answer.YES) {
        leave();
      }
    }
  }

  /**
   * A node that holds the lock for initiators may have died, or may not get the LUN in the end. So
   * the answer is no only if this node knows the array to be a LUN.
   */
  private Answer answer(Duration patience) throws InterruptedException {
    long left = patience.toNanos();
    state.lockInterruptibly();
    try {
      while (held != LockMode.CW && !isLun && !over && left > 0) {
        left = changed.awaitNanos(left);
      }
      if (over) {
        return Answer.UNKNOWN;
      }
      return held == LockMode.CW ? Answer.YES : isLun ? Answer.NO : Answer.UNKNOWN;
    } finally {
      state.unlock();
    }
  }

  @Override
  public void leave() {
    state.lock();
    try {
      writers--;
      proceed();
    } finally {
      state.unlock();
    }
  }

  // initiators

  /** Keeps it for initiators from now on; if NBD clients can write, once the last has gone. */
  void keep() {
    state.lock();
    try {
      isLun = true;
      changed.signalAll();
      proceed();
    } finally {
      state.unlock();
    }
  }

  /** Whether no NBD client of any node can write, and none will until {@link #release}. */
  boolean isKept() {
    return lock.granted().equals(Optional.of(LockMode.PR));
  }

  /**
   * Waits a moment until {@link #isKept} is true.
   *
   * @return the nodes whose clients can write; empty if none can
   * @throws IOException if the cluster does not answer
   */
  List<String> awaitKept() throws IOException {
    long began = env.ticker().read();
    List<String> nodes = List.of();
    while (nodes.isEmpty() && !isKeptSoon()) {
      if (array.isOver() || env.ticker().read() - began >= FOR_CLUSTER.toNanos()) {
        throw new IOException(
            "timed out while checking whether NBD clients in the cluster have write"
                + " access; try again");
      }
      nodes = nodesWithWriters(); // none if they have just let go
    }
    return nodes;
  }

  private boolean isKeptSoon() throws IOException {
    long left = FOR_NODES.toNanos();
    state.lock();
    try {
      while (held != LockMode.PR && !over && left > 0) {
        left = changed.awaitNanos(left);
      }
      return held == LockMode.PR && !over;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    } finally {
      state.unlock();
    }
  }

  /** NBD clients can write again, on all nodes when this returns. */
  void release() {
    state.lock();
    try {
      isLun = false;
      proceed();
      long left = FOR_ANSWERS.toNanos();
      while (asked.equals(Optional.of(LockMode.NL)) && left > 0) {
        left = changed.awaitNanos(left);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      state.unlock();
    }
  }

  // the lock

  private List<String> nodesWithWriters() throws IOException {
    return ArrayLocks.of(
            "",
            array.name(),
            Await.answer(array.table(), FOR_CLUSTER, "who uses the array"),
            names,
            env.wallClock().instant())
        .locks()
        .stream()
        .filter(entry ->
            entry.resource().equals(RESOURCE)
                && entry.granted().equals(Optional.of(LockMode.CW.name())))
        .map(entry -> entry.node().orElse("a dead node"))
        .toList();
  }

  private void othersWait() {
    state.lock();
    try {
      inTheWay = true;
      proceed();
    } finally {
      state.unlock();
    }
  }

  @GuardedBy("state")
  private LockMode wanted() {
    if (writers > 0) {
      return LockMode.CW;
    }
    if (isLun) {
      return LockMode.PR;
    }
    return held == LockMode.CW && !inTheWay ? LockMode.CW : LockMode.NL;
  }

  /** Between two modes is always NL: two nodes that convert would wait for each other. */
  @GuardedBy("state")
  private void proceed() {
    LockMode wanted = wanted();
    if (asked.isPresent()) {
      if (asked.get() != wanted && asked.get() != LockMode.NL) {
        lock.cancel();
      }
    } else if (held != wanted && !over) {
      LockMode next = held == LockMode.NL ? wanted : LockMode.NL;
      inTheWay &= next != LockMode.CW;
      held = LockMode.NL; // also while less is asked for
      asked = Optional.of(next);
      Background.onSuccess(lock.convert(next), this::answered);
    }
  }

  private void answered(LockOutcome outcome) {
    state.lock();
    try {
      switch (outcome) {
        case LockOutcome.Granted granted -> held = granted.grant().mode();
        case LockOutcome.Cancelled _, LockOutcome.Busy _, LockOutcome.Deadlock _ -> {}
        case LockOutcome.Released _, LockOutcome.Left _, LockOutcome.Halted _ -> over = true;
      }
      asked = Optional.empty();
      changed.signalAll();
      proceed();
    } finally {
      state.unlock();
    }
  }
}

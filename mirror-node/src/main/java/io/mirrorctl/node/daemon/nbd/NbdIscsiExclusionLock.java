package io.mirrorctl.node.daemon.nbd;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.nbd.server.ExportWriteAccessLock;
import io.mirrorctl.node.daemon.ArrayLockReport;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.IntFunction;

/**
 * The cluster lock that prevents NBD clients and iSCSI initiators from writing to the same array.
 * The lock is named {@code users} in the array's lockspace. A node holds the lock in CW mode if its
 * NBD clients may write. A node holds the lock in PR mode if it knows that the array is a LUN. PR
 * is incompatible with CW. After a node's clients have disconnected, the node keeps CW until
 * another node requests PR, so that the clients can reconnect without a lock request.
 *
 * <p>Threading: safe to call from any thread. Only {@link #enter}, {@link #awaitReserved} and
 * {@link #release} block.
 */
final class NbdIscsiExclusionLock implements ExportWriteAccessLock {
  private static final String RESOURCE = "users";

  /** How long other nodes have to release a CW lock that their clients do not need. */
  private static final Duration RELEASE_TIMEOUT = Duration.ofSeconds(2);

  /**
   * How long the cluster may take to report the lock's holders, for example while it handles a
   * node's death.
   */
  private static final Duration CLUSTER_TIMEOUT = Duration.ofSeconds(60);

  private static final Duration RESPONSE_TIMEOUT = Duration.ofSeconds(1);

  private final Lockspace array;
  private final IntFunction<String> names;
  private final Env env;
  private final Lock lock;

  private final ReentrantLock state = new ReentrantLock();
  private final Condition changed = state.newCondition();

  /** The number of clients that may write or have requested write access. */
  @GuardedBy("state")
  private int writers;

  /** Whether this node knows that the array is exported as a LUN. */
  @GuardedBy("state")
  private boolean isLun;

  /**
   * Whether this node's concurrent write (CW) lock has blocked a request from another node.
   */
  @GuardedBy("state")
  private boolean blocksOthers;

  @GuardedBy("state")
  private LockMode held = LockMode.NL;

  /** The mode of the request in flight. */
  @GuardedBy("state")
  private Optional<LockMode> asked = Optional.empty();

  /** Whether this node has stopped using the array. */
  @GuardedBy("state")
  private boolean over;

  /**
   * Creates the lock.
   *
   * @param names maps node numbers to names; may block
   */
  NbdIscsiExclusionLock(Lockspace array, IntFunction<String> names, Env env) {
    this.array = array;
    this.names = names;
    this.env = env;
    this.lock = array.lock(RESOURCE, _ -> onBlockingRequest());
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
   * Waits until it is known whether an NBD client may write to the array. The answer is NO only if
   * this node knows that the array is a LUN. A protected read (PR) lock on another node does not
   * prove that the array is a LUN. The node that holds that lock may have died, or its attempt to
   * create the LUN may still fail.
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

  // Initiators

  /**
   * Reserves the array for iSCSI initiators. If NBD clients have write access, the reservation
   * takes effect when the last of those clients has disconnected.
   */
  void reserveForLun() {
    state.lock();
    try {
      isLun = true;
      changed.signalAll();
      proceed();
    } finally {
      state.unlock();
    }
  }

  /**
   * Returns whether the array is write-protected against the NBD clients of all nodes. The
   * protection lasts until {@link #release} is called.
   */
  boolean isReserved() {
    return lock.granted().equals(Optional.of(LockMode.PR));
  }

  /**
   * Waits briefly until {@link #isReserved} is true.
   *
   * @return the nodes whose clients can write; empty if none can
   * @throws IOException if the cluster does not respond
   */
  List<String> awaitReserved() throws IOException {
    long began = env.ticker().read();
    List<String> nodes = List.of();
    while (nodes.isEmpty() && !isReservedSoon()) {
      if (array.isOver() || env.ticker().read() - began >= CLUSTER_TIMEOUT.toNanos()) {
        throw new IOException(
            "timed out while checking whether NBD clients in the cluster have write"
                + " access; try again");
      }
      nodes = nodesWithWriters(); // The list is empty if those nodes have just released the lock.
    }
    return nodes;
  }

  private boolean isReservedSoon() throws IOException {
    long left = RELEASE_TIMEOUT.toNanos();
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

  /**
   * Allows NBD clients to write again. The change is in effect on all nodes when the method
   * returns.
   */
  void release() {
    state.lock();
    try {
      isLun = false;
      proceed();
      long left = RESPONSE_TIMEOUT.toNanos();
      while (asked.equals(Optional.of(LockMode.NL)) && left > 0) {
        left = changed.awaitNanos(left);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      state.unlock();
    }
  }

  // The lock

  private List<String> nodesWithWriters() throws IOException {
    return ArrayLockReport.of(
            "",
            array.name(),
            Await.answer(array.table(), CLUSTER_TIMEOUT, "determining which nodes use the array"),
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

  private void onBlockingRequest() {
    state.lock();
    try {
      blocksOthers = true;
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
    return held == LockMode.CW && !blocksOthers ? LockMode.CW : LockMode.NL;
  }

  /**
   * Requests the next lock conversion. The lock is always converted to the null mode (NL) first,
   * and only then to the new mode. If two nodes converted directly to the new mode, they could
   * deadlock.
   */
  @GuardedBy("state")
  private void proceed() {
    LockMode wanted = wanted();
    if (asked.isPresent()) {
      if (asked.get() != wanted && asked.get() != LockMode.NL) {
        lock.cancel();
      }
    } else if (held != wanted && !over) {
      LockMode next = held == LockMode.NL ? wanted : LockMode.NL;
      blocksOthers &= next != LockMode.CW;
      held = LockMode.NL; // The lock also counts as NL while a weaker mode is being requested.
      asked = Optional.of(next);
      BackgroundTasks.onSuccess(lock.convert(next), this::answered);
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

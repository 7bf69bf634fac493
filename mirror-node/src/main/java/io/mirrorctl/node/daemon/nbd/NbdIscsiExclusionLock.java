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
 * The cluster lock that prevents NBD clients and iSCSI initiators from both writing to the same
 * array. The lock is named {@code users} in the array's lockspace. A node holds the lock in
 * concurrent write (CW) mode while its NBD clients are allowed to write. A node that knows that the
 * array is a LUN holds the lock in protected read (PR) mode. The two modes are incompatible. A node
 * whose NBD clients have disconnected keeps the lock in CW mode until another node requests PR
 * mode. Its clients can therefore reconnect without a new lock request.
 *
 * <p>Threading: safe to call from any thread. Only {@link #acquire}, {@link #awaitReserved} and
 * {@link #release} block.
 */
final class NbdIscsiExclusionLock implements ExportWriteAccessLock {
  private static final String RESOURCE = "users";

  /**
   * The maximum time to wait for other nodes to release their unused concurrent write (CW) locks.
   */
  private static final Duration RELEASE_TIMEOUT = Duration.ofSeconds(2);

  /**
   * The timeout for querying the lock's holders, and for repeating that query in {@link
   * #awaitReserved}. The query can be slow, for example while the cluster handles a node's death.
   */
  private static final Duration CLUSTER_TIMEOUT = Duration.ofSeconds(60);

  private static final Duration RESPONSE_TIMEOUT = Duration.ofSeconds(1);

  private final Lockspace lockspace;
  private final IntFunction<String> nodeNames;
  private final Env env;
  private final Lock lock;

  private final ReentrantLock state = new ReentrantLock();
  private final Condition changed = state.newCondition();

  /** The number of NBD clients that have write access or have requested it. */
  @GuardedBy("state")
  private int writers;

  /** Whether this node knows that the array is exported as a LUN. */
  @GuardedBy("state")
  private boolean isLun;

  /** Whether this node's concurrent write (CW) lock has blocked a request from another node. */
  @GuardedBy("state")
  private boolean blocksOthers;

  @GuardedBy("state")
  private LockMode heldMode = LockMode.NL;

  /** The mode of the pending lock request, if there is one. */
  @GuardedBy("state")
  private Optional<LockMode> requestedMode = Optional.empty();

  /** Whether this node has stopped using the array. */
  @GuardedBy("state")
  private boolean closed;

  /**
   * Creates the lock.
   *
   * @param nodeNames maps node numbers to names; may block
   */
  NbdIscsiExclusionLock(Lockspace lockspace, IntFunction<String> nodeNames, Env env) {
    this.lockspace = lockspace;
    this.nodeNames = nodeNames;
    this.env = env;
    this.lock = lockspace.lock(RESOURCE, _ -> onBlockingRequest());
  }

  // NBD clients

  @Override
  public Decision acquire(Duration timeout) throws InterruptedException {
    state.lockInterruptibly();
    try {
      if (isLun) {
        return Decision.DENIED;
      }
      writers++;
      convertIfNeeded();
    } finally {
      state.unlock();
    }
    Decision answer = Decision.UNKNOWN;
    try {
      answer = awaitWriteAccess(timeout);
      return answer;
    } finally {
      if (answer != Decision.GRANTED) {
        leave();
      }
    }
  }

  /**
   * Waits for the decision on whether an NBD client is allowed to write to the array. Write access
   * is denied only if this node knows that the array is a LUN. A protected read (PR) lock on
   * another node does not prove that the array is a LUN. The other node might have died, or its
   * attempt to create the LUN might still fail.
   */
  private Decision awaitWriteAccess(Duration timeout) throws InterruptedException {
    long remainingNanos = timeout.toNanos();
    state.lockInterruptibly();
    try {
      while (heldMode != LockMode.CW && !isLun && !closed && remainingNanos > 0) {
        remainingNanos = awaitChange(remainingNanos);
      }
      if (closed) {
        return Decision.UNKNOWN;
      }
      return heldMode == LockMode.CW
          ? Decision.GRANTED
          : isLun ? Decision.DENIED : Decision.UNKNOWN;
    } finally {
      state.unlock();
    }
  }

  @Override
  public void leave() {
    state.lock();
    try {
      writers--;
      convertIfNeeded();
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
      convertIfNeeded();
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
   * @return the nodes whose NBD clients can still write; empty if there are no such nodes
   * @throws IOException if the cluster does not respond
   */
  List<String> awaitReserved() throws IOException {
    long startNanos = env.ticker().read();
    List<String> nodes = List.of();
    while (nodes.isEmpty() && !awaitReservedBriefly()) {
      if (lockspace.isOver() || env.ticker().read() - startNanos >= CLUSTER_TIMEOUT.toNanos()) {
        throw new IOException(
            "timed out while checking whether NBD clients in the cluster have write"
                + " access; try again");
      }
      nodes = nodesWithWriters(); // The list is empty if those nodes have just released the lock.
    }
    return nodes;
  }

  private boolean awaitReservedBriefly() throws IOException {
    long remainingNanos = RELEASE_TIMEOUT.toNanos();
    state.lock();
    try {
      while (heldMode != LockMode.PR && !closed && remainingNanos > 0) {
        remainingNanos = awaitChange(remainingNanos);
      }
      return heldMode == LockMode.PR && !closed;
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
      convertIfNeeded();
      long remainingNanos = RESPONSE_TIMEOUT.toNanos();
      while (requestedMode.equals(Optional.of(LockMode.NL)) && remainingNanos > 0) {
        remainingNanos = awaitChange(remainingNanos);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      state.unlock();
    }
  }

  // The lock

  /** Waits for a change of the state, and returns how much of the time remains. */
  @GuardedBy("state")
  private long awaitChange(long nanos) throws InterruptedException {
    long deadline = env.ticker().read() + nanos;
    env.await(state, changed, nanos);
    return deadline - env.ticker().read();
  }

  private List<String> nodesWithWriters() throws IOException {
    return ArrayLockReport.of(
            "",
            lockspace.name(),
            Await.response(
                lockspace.table(), CLUSTER_TIMEOUT, "determining which nodes use the array"),
            nodeNames,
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
      convertIfNeeded();
    } finally {
      state.unlock();
    }
  }

  @GuardedBy("state")
  private LockMode desiredMode() {
    if (writers > 0) {
      return LockMode.CW;
    }
    if (isLun) {
      return LockMode.PR;
    }
    return heldMode == LockMode.CW && !blocksOthers ? LockMode.CW : LockMode.NL;
  }

  /**
   * Requests the next lock conversion. The lock is always converted to the null mode (NL) first,
   * and only then to the new mode. If two nodes converted directly to the new mode, they could
   * deadlock.
   */
  @GuardedBy("state")
  private void convertIfNeeded() {
    LockMode desired = desiredMode();
    if (requestedMode.isPresent()) {
      if (requestedMode.get() != desired && requestedMode.get() != LockMode.NL) {
        lock.cancel();
      }
    } else if (heldMode != desired && !closed) {
      LockMode next = heldMode == LockMode.NL ? desired : LockMode.NL;
      blocksOthers &= next != LockMode.CW;
      heldMode = LockMode.NL; // The lock also counts as NL while a weaker mode is being requested.
      requestedMode = Optional.of(next);
      BackgroundTasks.onSuccess(lock.convert(next), this::onLockOutcome);
    }
  }

  private void onLockOutcome(LockOutcome outcome) {
    state.lock();
    try {
      switch (outcome) {
        case LockOutcome.Granted granted -> heldMode = granted.grant().mode();
        case LockOutcome.Cancelled _, LockOutcome.Busy _, LockOutcome.Deadlock _ -> {}
        case LockOutcome.Released _, LockOutcome.Left _, LockOutcome.Halted _ -> closed = true;
      }
      requestedMode = Optional.empty();
      changed.signalAll();
      convertIfNeeded();
    } finally {
      state.unlock();
    }
  }
}

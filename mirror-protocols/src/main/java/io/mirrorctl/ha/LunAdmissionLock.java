package io.mirrorctl.ha;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.LockTable;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.lock.Step;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.Bytes;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;

/**
 * The gate of one LUN: a cluster lock that controls when heads may admit commands. A head holds
 * this lock in shared (PR) mode to admit commands, and in exclusive (EX) mode to change the LUN
 * record. The lock's value block holds the version of the LUN record.
 *
 * <p>Before a head requests the gate in EX mode, it acquires a second lock, called the turn lock.
 * The turn lock ensures that the heads request EX mode one at a time, in order of arrival. To let
 * another head change the record, a head converts its lock to null (NL) mode and requests PR again
 * in the same ZooKeeper commit. The PR request is granted before any head can make a further
 * change, so the head sees every version of the LUN record. With two heads, changing the LUN record
 * takes five ZooKeeper commits: four by the head that changes it and one by the other head.
 *
 * <p>Threading: may be used by one thread at a time. An {@link IOException} means that this head no
 * longer participates in the lockspace.
 */
final class LunAdmissionLock {
  private static final long POLL_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1);

  private final Lockspace lockspace;
  private final Lock gate;
  private final Lock turn;
  private final Env env;
  private final LunAdmissionWatchdog watchdog;
  private boolean closed;

  /**
   * Creates the admission lock for an array.
   *
   * @param wanted runs on the event loop when another head is waiting for EX. The callback runs
   *     again whenever this head is granted PR and the other head is still waiting
   */
  LunAdmissionLock(IscsiHeadGroupMembership headGroup, UUID array, Runnable wanted) {
    this.lockspace = headGroup.lockspace();
    this.env = headGroup.env();
    this.watchdog = new LunAdmissionWatchdog(headGroup);
    this.turn = lockspace.lock("turn-" + array);
    this.gate =
        lockspace.lock(
            "lun-" + array,
            mode -> {
              if (mode == LockMode.EX) {
                wanted.run();
              }
            });
  }

  /**
   * Converts both of the LUN's cluster locks to null (NL) mode, so that this head blocks no other
   * head. Call this method before any other, so that every later request converts a lock that this
   * head already holds. The lock manager serves conversions before new requests.
   */
  void downgradeAll() throws IOException {
    var _ = runSteps(List.of(Step.to(turn, LockMode.NL), Step.to(gate, LockMode.NL)));
  }

  /**
   * Converts the admission lock to null (NL) mode, which stops this head from admitting commands.
   * From then on, the other heads do not expect this head to have a current copy of the LUN record.
   */
  void downgradeGate() throws IOException {
    var _ = runSteps(List.of(Step.to(gate, LockMode.NL)));
  }

  /** Returns whether other heads are admitting commands or are waiting to do so. */
  boolean isShared() throws IOException {
    LockTable table =
        Await.uninterruptibly(lockspace.table(), "reading the holders of " + gate.resource());
    return table.resources().stream()
        .filter(one -> one.name().equals(gate.resource()))
        .flatMap(one ->
            Stream.concat(
                one.held().stream()
                    .filter(held -> held.mode() != LockMode.NL)
                    .map(LockTable.Held::owner),
                one.waiting().stream().map(LockTable.Waiting::owner)))
        .anyMatch(owner -> owner.slot() != lockspace.slot());
  }

  /**
   * Acquires the lock in shared (PR) mode for the first time, waiting if necessary.
   *
   * @return false if the lock was not granted by the deadline
   */
  boolean acquireShared(long deadline) throws IOException {
    CompletableFuture<LockOutcome> request = gate.convert(LockMode.PR);
    return grantedOrCancel(gate, request, awaitUntil(request, deadline));
  }

  /**
   * Releases the lock so that another head can acquire it in EX mode, and then waits to regain it
   * in PR mode.
   *
   * @param isStopped returns whether this head no longer needs the lock. The wait can be long,
   *     because a dead head may hold EX until its death is confirmed
   */
  ValueBlock yieldToExclusive(BooleanSupplier isStopped) throws IOException {
    // Queue behind the EX request. Otherwise, one of several heads could always regain PR before
    // the last head releases it.
    LockRequest reacquire = LockRequest.to(LockMode.PR).behindOthers();
    // Use one commit. Otherwise two changes could happen in between, and this head would miss one
    // of them.
    CompletableFuture<RunOutcome> request =
        lockspace.run(List.of(Step.to(gate, LockMode.NL), new Step(gate, reacquire)));
    while (!awaitOrEject(request, LockMode.PR, env.ticker().read() + POLL_INTERVAL_NANOS)) {
      if (isStopped.getAsBoolean()) {
        gate.cancel();
        break;
      }
    }
    return requireGrant(
            Await.uninterruptibly(request, "yielding the lock " + gate.resource()).last())
        .value();
  }

  /**
   * Waits for this head's turn to request exclusive (EX) mode. The heads take turns by acquiring a
   * second cluster lock, {@code turn}.
   *
   * @return false if the turn lock was not granted by the deadline or the thread was interrupted
   */
  boolean acquireTurn(long deadline) throws IOException {
    CompletableFuture<LockOutcome> request = turn.convert(LockMode.EX);
    return grantedOrCancel(turn, request, awaitUntil(request, deadline));
  }

  /**
   * Acquires the lock in exclusive (EX) mode. This method waits until no other head has a command
   * in progress. The caller must first call {@link #acquireTurn}, so that only one head at a time
   * requests this mode.
   *
   * @return false if the gate was not granted by the deadline or the thread was interrupted
   */
  boolean acquireExclusive(long deadline) throws IOException {
    CompletableFuture<LockOutcome> request = gate.convert(LockMode.EX);
    return grantedOrCancel(gate, request, awaitOrEject(request, LockMode.EX, deadline));
  }

  private boolean grantedOrCancel(Lock lock, CompletableFuture<LockOutcome> request, boolean done)
      throws IOException {
    if (!done) {
      lock.cancel();
    }
    LockOutcome outcome = Await.uninterruptibly(request, "waiting for " + lock.resource());
    if (outcome instanceof LockOutcome.Cancelled) {
      return false;
    }
    var _ = requireGrant(outcome);
    return true;
  }

  /** Waits for the lock to be granted, and ejects any head that blocks the request for too long. */
  private boolean awaitOrEject(CompletableFuture<?> request, LockMode wanted, long deadline)
      throws IOException {
    boolean done = false;
    try {
      long limit = watchdog.beginWait();
      if (limit - deadline < 0 && !awaitUntil(request, limit)) {
        watchdog.eject(gate.resource(), wanted);
      }
      done = awaitUntil(request, deadline);
      return done;
    } finally {
      watchdog.endWait(done);
    }
  }

  /** Records that the cluster's view has changed. */
  void onViewChange() {
    watchdog.onViewChange();
  }

  private boolean awaitUntil(CompletableFuture<?> request, long deadline) {
    var wakeup = new CompletableFuture<Void>();
    BackgroundTasks.onCompletion(request, (_, _) -> wakeup.complete(null));
    Future<?> timeout =
        env.timer()
            .schedule(
                () -> wakeup.complete(null), deadline - env.ticker().read(), TimeUnit.NANOSECONDS);
    try {
      var _ = wakeup.get();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } catch (ExecutionException e) {
      throw new AssertionError(e);
    } finally {
      timeout.cancel(false);
    }
    return request.isDone();
  }

  /**
   * Converts the lock from exclusive (EX) to shared (PR) mode, so that all heads can execute
   * commands again. The heads then use the given version of the LUN record. No other head may
   * request EX mode until this head calls {@link #releaseTurn}.
   */
  void downgradeToShared(long version) throws IOException {
    var _ = runSteps(List.of(new Step(gate, versionedRequest(LockMode.PR, version))));
  }

  /**
   * Converts the lock to shared (PR) mode like {@link #downgradeToShared}, and also lets the next
   * head request exclusive (EX) mode.
   */
  void downgradeAndReleaseTurn(long version) throws IOException {
    var _ =
        runSteps(
            List.of(
                new Step(gate, versionedRequest(LockMode.PR, version)),
                Step.to(turn, LockMode.NL)));
  }

  /**
   * Ends this head's turn, so that another head can request the lock in exclusive (EX) mode. This
   * head must not be holding the lock in EX mode.
   */
  void releaseTurn() throws IOException {
    var _ = runSteps(List.of(Step.to(turn, LockMode.NL)));
  }

  private static LockRequest versionedRequest(LockMode mode, long version) {
    return LockRequest.to(mode).writing(encodeVersion(version));
  }

  private static Bytes encodeVersion(long version) {
    return Bytes.of(ByteBuffer.allocate(ValueBlock.BYTES).putLong(version).rewind());
  }

  /**
   * Returns whether the lock's value block is valid and contains the given version of the LUN
   * record.
   */
  static boolean hasVersion(ValueBlock value, long version) {
    return value.valid() && value.content().equals(encodeVersion(version));
  }

  private ValueBlock runSteps(List<Step> steps) throws IOException {
    RunOutcome outcome = Await.uninterruptibly(lockspace.run(steps), "changing " + gate.resource());
    return requireGrant(outcome.last()).value();
  }

  private Grant requireGrant(LockOutcome outcome) throws IOException {
    return switch (outcome) {
      case LockOutcome.Granted(Grant grant) -> grant;
      case LockOutcome.Cancelled _ ->
          throw new IOException("this node has stopped serving the LUN");
      case LockOutcome.Left _ -> throw new IOException("this node no longer serves LUNs");
      case LockOutcome.Halted(String reason) -> throw new IOException(reason);
      default -> {
        Invariant.check(false, "%s: %s", gate.resource(), outcome);
        throw new AssertionError();
      }
    };
  }

  /**
   * Releases the locks permanently. The last head to leave zeroes the value block, so that
   * ZooKeeper keeps no data for the lock.
   */
  void close() throws IOException {
    if (closed) {
      return;
    }
    closed = true;
    LockOutcome last =
        Await.uninterruptibly(
            gate.convert(LockRequest.to(LockMode.EX).orBusy()), "leaving " + gate.resource());
    var _ =
        Await.uninterruptibly(
            last instanceof LockOutcome.Granted
                ? gate.unlock(ValueBlock.ZERO.content())
                : gate.unlock(),
            "leaving " + gate.resource());
    var _ = Await.uninterruptibly(turn.unlock(), "leaving " + turn.resource());
  }
}

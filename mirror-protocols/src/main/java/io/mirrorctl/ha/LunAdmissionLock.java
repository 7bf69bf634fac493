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
 * this lock in PR mode to admit commands, and in EX mode to change the LUN record. The lock's value
 * block holds the version of the LUN record.
 *
 * <p>Before a head requests the gate in EX mode, it acquires a second lock, called the turn lock.
 * The turn lock ensures that only one head at a time requests EX, in order of arrival. A head that
 * yields the gate to another head converts it to NL mode and then waits only for PR. The yielding
 * head therefore sees every version of the LUN record. With two heads, changing the LUN record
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
  private final LunAdmissionWatchdog overdue;
  private boolean closed;

  /**
   * Creates the gate of an array.
   *
   * @param wanted runs on the event loop when another head is waiting for EX. The callback runs
   *     again whenever this head is granted PR and the other head is still waiting
   */
  LunAdmissionLock(IscsiHeadGroupMembership gates, UUID array, Runnable wanted) {
    this.lockspace = gates.lockspace();
    this.env = gates.env();
    this.overdue = new LunAdmissionWatchdog(gates);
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
   * Converts both of the LUN's cluster locks (gate and turn) to null (NL) mode, so that this head
   * blocks no other head. Call this method first, so that every later request converts a lock that
   * this head already holds. The lock manager serves conversions before new requests.
   */
  void downgradeAll() throws IOException {
    var _ = all(List.of(Step.to(turn, LockMode.NL), Step.to(gate, LockMode.NL)));
  }

  /**
   * Converts the gate lock to null (NL) mode, which stops this head from admitting commands. From
   * then on, the other heads do not expect this head to have a current copy of the LUN record.
   */
  void downgradeGate() throws IOException {
    var _ = all(List.of(Step.to(gate, LockMode.NL)));
  }

  /** Returns whether other heads are admitting commands or are waiting to do so. */
  boolean isShared() throws IOException {
    LockTable table = Await.done(lockspace.table(), "reading the holders of " + gate.resource());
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
  boolean enter(long deadline) throws IOException {
    CompletableFuture<LockOutcome> asked = gate.convert(LockMode.PR);
    return isGranted(gate, asked, isDone(asked, deadline));
  }

  /**
   * Releases the lock so that another head can acquire it in EX mode, and then waits to regain it
   * in PR mode.
   *
   * @param left returns whether this head no longer needs the lock. The wait can be long, because a
   *     dead head may hold EX until its death is confirmed
   */
  ValueBlock yieldToExclusive(BooleanSupplier left) throws IOException {
    // Queue behind the EX request. Otherwise, one of several heads could always regain PR before
    // the last head releases it.
    LockRequest again = LockRequest.to(LockMode.PR).behindOthers();
    // Use one commit. Otherwise two changes could happen in between, and this head would miss one
    // of them.
    CompletableFuture<RunOutcome> asked =
        lockspace.run(List.of(Step.to(gate, LockMode.NL), new Step(gate, again)));
    while (!isDoneInTime(asked, LockMode.PR, env.ticker().read() + POLL_INTERVAL_NANOS)) {
      if (left.getAsBoolean()) {
        gate.cancel();
        break;
      }
    }
    return granted(Await.done(asked, "yielding the lock " + gate.resource()).last()).value();
  }

  /**
   * Acquires the {@code turn} lock, which makes this head the only one that may request exclusive
   * access to the LUN's gate lock.
   *
   * @return false if the turn lock was not granted by the deadline or the thread was interrupted
   */
  boolean takeTurn(long deadline) throws IOException {
    CompletableFuture<LockOutcome> asked = turn.convert(LockMode.EX);
    return isGranted(turn, asked, isDone(asked, deadline));
  }

  /**
   * Acquires the gate (the cluster lock that admits commands) in EX mode. This method waits until
   * no other head has a command in progress. The caller must hold the {@code turn} lock, which lets
   * only one head at a time request EX mode.
   *
   * @return false if the gate was not granted by the deadline or the thread was interrupted
   */
  boolean takeExclusive(long deadline) throws IOException {
    CompletableFuture<LockOutcome> asked = gate.convert(LockMode.EX);
    return isGranted(gate, asked, isDoneInTime(asked, LockMode.EX, deadline));
  }

  private boolean isGranted(Lock lock, CompletableFuture<LockOutcome> asked, boolean done)
      throws IOException {
    if (!done) {
      lock.cancel();
    }
    LockOutcome outcome = Await.done(asked, "waiting for " + lock.resource());
    if (outcome instanceof LockOutcome.Cancelled) {
      return false;
    }
    var _ = granted(outcome);
    return true;
  }

  /**
   * Waits for the LUN's gate lock to be granted, and ejects any head that blocks the request for
   * too long.
   */
  private boolean isDoneInTime(CompletableFuture<?> asked, LockMode wanted, long deadline)
      throws IOException {
    boolean done = false;
    try {
      long limit = overdue.begin();
      if (limit - deadline < 0 && !isDone(asked, limit)) {
        overdue.eject(gate.resource(), wanted);
      }
      done = isDone(asked, deadline);
      return done;
    } finally {
      overdue.end(done);
    }
  }

  /** Records that the cluster's view has changed. */
  void viewChanged() {
    overdue.viewChanged();
  }

  private boolean isDone(CompletableFuture<?> asked, long deadline) {
    var over = new CompletableFuture<Void>();
    BackgroundTasks.onCompletion(asked, (_, _) -> over.complete(null));
    Future<?> end =
        env.timer()
            .schedule(
                () -> over.complete(null), deadline - env.ticker().read(), TimeUnit.NANOSECONDS);
    try {
      var _ = over.get();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } catch (ExecutionException e) {
      throw new AssertionError(e);
    } finally {
      end.cancel(false);
    }
    return asked.isDone();
  }

  /**
   * Converts the LUN's gate lock from EX to PR, so that all heads can execute commands again. The
   * heads then use the given version of the LUN record. This head keeps the turn lock, which
   * ensures that only one head at a time requests EX mode.
   */
  void downgradeToShared(long version) throws IOException {
    var _ = all(List.of(new Step(gate, to(LockMode.PR, version))));
  }

  /**
   * Converts the LUN's gate lock from EX to PR like {@link #downgradeToShared}, and also releases
   * the turn lock. The turn lock ensures that only one head at a time requests EX mode.
   */
  void endExclusive(long version) throws IOException {
    var _ = all(List.of(new Step(gate, to(LockMode.PR, version)), Step.to(turn, LockMode.NL)));
  }

  /**
   * Releases the turn lock, which serializes EX requests. This head must not be holding the gate in
   * EX mode.
   */
  void endTurn() throws IOException {
    var _ = all(List.of(Step.to(turn, LockMode.NL)));
  }

  private static LockRequest to(LockMode mode, long version) {
    return LockRequest.to(mode).writing(block(version));
  }

  private static Bytes block(long version) {
    return Bytes.of(ByteBuffer.allocate(ValueBlock.BYTES).putLong(version).rewind());
  }

  /** Returns whether the value block proves that the record has the given version. */
  static boolean hasVersion(ValueBlock value, long version) {
    return value.valid() && value.content().equals(block(version));
  }

  private ValueBlock all(List<Step> steps) throws IOException {
    RunOutcome outcome = Await.done(lockspace.run(steps), "changing " + gate.resource());
    return granted(outcome.last()).value();
  }

  private Grant granted(LockOutcome outcome) throws IOException {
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
   * Releases the locks permanently. The last head to leave zeroes the value block, so that the
   * store keeps no data for the lock.
   */
  void close() throws IOException {
    if (closed) {
      return;
    }
    closed = true;
    LockOutcome last =
        Await.done(
            gate.convert(LockRequest.to(LockMode.EX).orBusy()), "leaving " + gate.resource());
    var _ =
        Await.done(
            last instanceof LockOutcome.Granted
                ? gate.unlock(ValueBlock.ZERO.content())
                : gate.unlock(),
            "leaving " + gate.resource());
    var _ = Await.done(turn.unlock(), "leaving " + turn.resource());
  }
}

package io.mirrorctl.ha;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Background;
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
 * The gate of one LUN: a lock that each head holds in PR while it lets commands in, and in EX while
 * it changes the record. The value block holds the record's version.
 *
 * <p>A head that wants EX first takes the LUN's turn, a separate lock. So one head at a time asks
 * for EX, in order of arrival, and a head in NL waits only for PR: it misses no version of the
 * record. With two heads, a change of the record costs five commits, one of them the other head's.
 *
 * <p>Threading: one thread at a time. An {@link IOException} says that this head's part is over.
 */
final class GateLock {
  private static final long LOOK = TimeUnit.SECONDS.toNanos(1);

  private final Lockspace lockspace;
  private final Lock gate;
  private final Lock turn;
  private final Env env;
  private final Overdue overdue;
  private boolean closed;

  /**
   * @param wanted runs on the loop when another head waits for EX; again, if it still does, when PR
   *     is granted anew
   */
  GateLock(HeadGates gates, UUID array, Runnable wanted) {
    this.lockspace = gates.lockspace();
    this.env = gates.env();
    this.overdue = new Overdue(gates);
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
   * Holds nothing that is in another head's way. Called before anything else: from here on requests
   * are conversions, which pass those that are new.
   */
  void rest() throws IOException {
    var _ = all(List.of(Step.to(turn, LockMode.NL), Step.to(gate, LockMode.NL)));
  }

  /**
   * Lets no commands in any more, so that other heads do not take this one for the record's keeper.
   */
  void letGo() throws IOException {
    var _ = all(List.of(Step.to(gate, LockMode.NL)));
  }

  /** Whether other heads let commands in, or wait for that. */
  boolean isShared() throws IOException {
    LockTable table = Await.done(lockspace.table(), "who serves " + gate.resource());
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
   * Waits for PR, for the first time.
   *
   * @return false if that is not so by the deadline
   */
  boolean enter(long deadline) throws IOException {
    CompletableFuture<LockOutcome> asked = gate.convert(LockMode.PR);
    return isGranted(gate, asked, isDone(asked, deadline));
  }

  /**
   * Lets another head have EX, and waits for PR again.
   *
   * @param left whether nobody wants that any more: a dead head may have EX until its death is sure
   */
  ValueBlock giveWay(BooleanSupplier left) throws IOException {
    // queued after EX: else one of several heads could always regain PR before the last releases it
    LockRequest again = LockRequest.to(LockMode.PR).behindOthers();
    // in one commit: in between two changes could pass, and one would not be seen
    CompletableFuture<RunOutcome> asked =
        lockspace.run(List.of(Step.to(gate, LockMode.NL), new Step(gate, again)));
    while (!isDoneInTime(asked, LockMode.PR, env.ticker().read() + LOOK)) {
      if (left.getAsBoolean()) {
        gate.cancel();
        break;
      }
    }
    return granted(Await.done(asked, "giving way at " + gate.resource()).last()).value();
  }

  /**
   * Waits until no other head can ask for EX.
   *
   * @return false if that is not so by the deadline, or the thread was interrupted
   */
  boolean takeTurn(long deadline) throws IOException {
    CompletableFuture<LockOutcome> asked = turn.convert(LockMode.EX);
    return isGranted(turn, asked, isDone(asked, deadline));
  }

  /** With the turn: waits until no other head has a command inside. The same. */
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

  /** Waits for the gate; ejects heads that block it for too long. */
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

  /** The cluster's view has changed. */
  void viewChanged() {
    overdue.viewChanged();
  }

  private boolean isDone(CompletableFuture<?> asked, long deadline) {
    var over = new CompletableFuture<Void>();
    Background.onCompletion(asked, (_, _) -> over.complete(null));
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

  /** With EX: lets commands in everywhere, by the record of this version; keeps the turn. */
  void giveBack(long version) throws IOException {
    var _ = all(List.of(new Step(gate, to(LockMode.PR, version))));
  }

  /** The same, and lets other heads have their turn. */
  void endExclusive(long version) throws IOException {
    var _ = all(List.of(new Step(gate, to(LockMode.PR, version)), Step.to(turn, LockMode.NL)));
  }

  /** Lets other heads have their turn, with PR or nothing in hand. */
  void endTurn() throws IOException {
    var _ = all(List.of(Step.to(turn, LockMode.NL)));
  }

  private static LockRequest to(LockMode mode, long version) {
    return LockRequest.to(mode).writing(block(version));
  }

  private static Bytes block(long version) {
    return Bytes.of(ByteBuffer.allocate(ValueBlock.BYTES).putLong(version).rewind());
  }

  /** Whether the record certainly has that version. */
  static boolean tells(ValueBlock value, long version) {
    return value.valid() && value.content().equals(block(version));
  }

  private ValueBlock all(List<Step> steps) throws IOException {
    RunOutcome outcome = Await.done(lockspace.run(steps), "changing " + gate.resource());
    return granted(outcome.last()).value();
  }

  private Grant granted(LockOutcome outcome) throws IOException {
    return switch (outcome) {
      case LockOutcome.Granted(Grant grant) -> grant;
      case LockOutcome.Cancelled _ -> throw new IOException("this node has left the LUN");
      case LockOutcome.Left _ -> throw new IOException("this node no longer serves LUNs");
      case LockOutcome.Halted(String reason) -> throw new IOException(reason);
      default -> {
        Invariant.check(false, "%s: %s", gate.resource(), outcome);
        throw new AssertionError();
      }
    };
  }

  /**
   * Gives it up for good. The last head zeroes the value block, so that nothing of it stays in the
   * store.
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

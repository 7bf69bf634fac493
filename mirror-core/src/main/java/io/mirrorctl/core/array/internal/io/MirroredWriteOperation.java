package io.mirrorctl.core.array.internal.io;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.member.BadBlockAwareWrite.BadSectors;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * A write operation that is sent to all writable members. The operation is retried until each of
 * these members has either completed it or failed and been taken out of use (docs/decisions.md, decision 2).
 *
 * <p>Threading: used by one thread at a time.
 */
public final class MirroredWriteOperation {
  /**
   * The array state that a write needs. The context holds the members, the {@code
   * MemberIoQuiesceGate} and the {@code SuspendedWriteRanges}. A write may start only when the gate
   * is open and its range is not suspended.
   */
  public record Context(
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      SuspendedWriteRanges suspended,
      Env env) {}

  /** The durability that an operation guarantees. */
  public enum Durable {
    NOTHING,
    /** Only the operation's own data becomes durable. */
    ITSELF,
    /** All earlier writes become durable. */
    EVERYTHING;

    /** Returns the durability of a write. */
    static Durable of(boolean isDurable) {
      return isDurable ? ITSELF : NOTHING;
    }
  }

  /** The outcome of one attempt. */
  private enum Outcome {
    /** The operation has completed on every member that receives writes. */
    DONE,
    /**
     * The operation has completed on all members except those that are about to be marked faulty.
     * At least one member failure has not been recorded yet.
     */
    UNSETTLED,
    /** The operation failed on a member and may have to be retried. */
    FAILED
  }

  /**
   * A callback that is called exactly once with the result of an operation. The operation has
   * either failed or is ready to be acknowledged.
   */
  interface Acknowledgement {
    void done();

    void failed(IOException cause);
  }

  private final MemberWriteDispatcher writes;
  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final SuspendedWriteRanges suspended;
  private final Env env;
  private final SectorRange range;
  private final Durable durable;
  private final Runnable failed;
  private final ParallelMemberIo.LegOperation operation;

  /** The members that have completed the operation. */
  private final Set<Member> done = new HashSet<>(4);

  /**
   * The sectors that are listed in a bad-block log and that this operation has overwritten with
   * valid data. Only clustered arrays use this field.
   */
  private Map<Member, BadBlockLog> overwritten = Map.of();

  /**
   * Creates an operation without starting it.
   *
   * @param writes the handler for members that fail
   * @param range the range that the operation writes
   * @param failed called if no in-sync member could complete the operation; any member change that
   *     is waiting for the operation runs after this call
   */
  MirroredWriteOperation(
      MemberWriteDispatcher writes,
      Context way,
      SectorRange range,
      Durable durable,
      Runnable failed,
      ParallelMemberIo.LegOperation operation) {
    this.writes = writes;
    this.members = way.members;
    this.gate = way.gate;
    this.suspended = way.suspended;
    this.env = way.env;
    this.range = range;
    this.durable = durable;
    this.failed = failed;
    this.operation = operation;
  }

  /**
   * Runs the operation and blocks until it may be acknowledged. When this method
   * returns, the operation has completed on every member that receives writes, and all member
   * failures have been recorded.
   */
  public void runUntilAcknowledgeable() throws IOException {
    settle(attempt());
  }

  /**
   * Runs the operation like {@link #runUntilAcknowledgeable}. If a member fails, however, this
   * method does not wait for the failure to be recorded in the superblocks.
   */
  void runOnReceivers() throws IOException {
    Outcome outcome = Outcome.FAILED;
    while (outcome == Outcome.FAILED) {
      outcome = attempt();
    }
  }

  private void settle(Outcome first) throws IOException {
    Outcome outcome = first;
    while (outcome != Outcome.DONE) {
      members.awaitSettled();
      if (!range.isEmpty() && (suspended.isShared() || isAnyBad())) {
        // Repeat the write on all members. Another node may have copied old data over the write, or
        // a member that had the only copy of some sectors may have failed.
        done.clear();
        overwritten = Map.of();
      }
      outcome = attempt();
    }
    if (!overwritten.isEmpty()) {
      members.unlog(overwritten);
      if (!members.current().lost(BadBlockLog.of(range), null).isEmpty()) {
        failed.run();
        throw badBlocksError();
      }
    }
  }

  private DeviceException badBlocksError() {
    return new DeviceException(
        IoFailure.MEDIUM,
        "part of the sector range %s is in the bad-block logs of all in-sync members"
            .formatted(range));
  }

  /**
   * Adds the operation to a batch, provided that it can run without waiting. The next
   * call to {@link Batch#submit} starts the operation. Apart from running asynchronously, this
   * method works like {@link #runUntilAcknowledgeable}. The caller must not block before submitting
   * the batch.
   *
   * @param then notified on a thread that must not block
   * @return false if the operation was not started, in which case nothing has happened
   */
  boolean start(Batch batch, Acknowledgement then) {
    if (!gate.tryEnter()) {
      return false;
    }
    if (!suspended.tryEnter(range)) {
      gate.exit();
      return false;
    }
    boolean started = false;
    try {
      if (isPlain()) {
        List<MirrorLeg> targets = members.current().receiving();
        ParallelMemberIo.start(
            targets, operation, batch, env, failures -> ended(targets, failures, then));
        started = true;
      }
    } finally {
      if (!started) {
        exit();
      }
    }
    return started;
  }

  /**
   * Returns whether an operation that has completed on all members can be acknowledged immediately,
   * without a metadata update first.
   */
  private boolean isPlain() {
    return !members.isUnsettled() && !isAnyBad() && !members.current().hasRepairedSectors();
  }

  /**
   * Handles the completion of an asynchronously started operation, which has not yet left the
   * {@link MemberIoQuiesceGate}.
   */
  private void ended(
      List<MirrorLeg> targets, List<ParallelMemberIo.Failure> failures, Acknowledgement then) {
    if (failures.isEmpty() && isPlain()) {
      exit();
      then.done();
    } else {
      env.ioWhenPossible(() -> {
        try {
          settle(evaluateAttempt(targets, failures));
        } catch (IOException e) {
          then.failed(e);
          return;
        } catch (RuntimeException | Error e) {
          then.failed(new DeviceException(IoFailure.OTHER, "internal error: " + e, e));
          throw e;
        }
        then.done();
      });
    }
  }

  /** Sends the operation to the receiving members that have not completed it. */
  private Outcome attempt() throws IOException {
    List<MirrorLeg> targets;
    List<ParallelMemberIo.Failure> failures;
    boolean tried = false;
    enter();
    try {
      targets = targets();
      if (targets.isEmpty()) {
        return withoutFailure();
      }
      failures = ParallelMemberIo.run(targets, operation, env.io());
      tried = true;
    } finally {
      if (!tried) {
        exit();
      }
    }
    return evaluateAttempt(targets, failures);
  }

  /** Evaluates the result of an attempt, and leaves the {@link MemberIoQuiesceGate}. */
  private Outcome evaluateAttempt(List<MirrorLeg> targets, List<ParallelMemberIo.Failure> failures)
      throws IOException {
    boolean nowhere = false;
    Outcome withoutFailure;
    try {
      withoutFailure = withoutFailure();
      for (MirrorLeg leg : targets) {
        done.add(leg.member());
      }
      failures.forEach(failure -> done.remove(failure.leg().member()));
      if (!members.current().isOnAll(done)) {
        members.missed();
      }
      if (!failures.isEmpty() || isAnyBad()) {
        noteOverwritten(targets);
        boolean isLoss =
            !failures.isEmpty()
                && failures.stream().allMatch(ParallelMemberIo.Failure::isCacheLoss);
        nowhere = !isDone(failures) && !isLoss;
        if (nowhere) {
          failed.run();
        }
      }
    } finally {
      exit();
    }
    if (failures.isEmpty() && nowhere) {
      throw badBlocksError();
    }
    if (failures.isEmpty()) {
      return withoutFailure;
    }
    if (nowhere) {
      failures.forEach(failure -> writes.doubt(failure, durable));
      members.allFailed();
      throw failures.getFirst().cause();
    }
    for (ParallelMemberIo.Failure failure : failures) {
      if (!writes.lose(failure) && !failure.isCacheLoss()) {
        writes.doubt(failure, durable);
      }
    }
    return Outcome.FAILED;
  }

  private void noteOverwritten(List<MirrorLeg> targets) {
    overwritten = new LinkedHashMap<>(overwritten);
    for (MirrorLeg leg : targets) {
      Member member = leg.member();
      overwritten.put(
          member,
          done.contains(member)
              ? member.overwrittenAmong(BadBlockLog.of(range))
              : BadBlockLog.EMPTY);
    }
    overwritten.values().removeIf(BadBlockLog::isEmpty);
  }

  /**
   * Returns the outcome of a write attempt in which no member failed. The caller must be inside the
   * {@link MemberIoQuiesceGate}, which keeps a pending change of members from completing. A completed change would hide the fact that the write skipped a failing member.
   */
  private Outcome withoutFailure() {
    return members.isUnsettled() ? Outcome.UNSETTLED : Outcome.DONE;
  }

  private boolean isAnyBad() {
    for (MirrorLeg leg : members.current().receiving()) {
      if (!leg.member().badBlocks().isEmpty()) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns whether an in-sync member has completed the operation. The result is also true if the
   * operation partly failed on several members, but every sector succeeded on at least one.
   *
   * @param failures the failures, which may include members that completed a part
   */
  private boolean isDone(List<ParallelMemberIo.Failure> failures) {
    BadBlockLog missing = BadBlockLog.of(range);
    boolean somewhere = false;
    for (MirrorLeg leg : members.current().inSync()) {
      Member member = leg.member();
      BadBlockLog refused =
          failures.stream()
              .filter(failure -> failure.leg().member() == member)
              .findFirst()
              .map(BadSectors::of)
              .orElse(BadBlockLog.EMPTY);
      if ((done.contains(member) || !refused.isEmpty()) && !members.isCondemned(member)) {
        somewhere = true;
        BadBlockLog logged =
            member.badAmong(missing).without(overwritten.getOrDefault(member, BadBlockLog.EMPTY));
        missing = missing.and(refused.with(logged));
      }
    }
    return failures.isEmpty() ? !somewhere || missing.isEmpty() : somewhere && missing.isEmpty();
  }

  /**
   * Registers the operation with the {@link MemberIoQuiesceGate} and the {@link
   * SuspendedWriteRanges}. The operation stays unregistered while it waits for a member change or a
   * resync window.
   */
  private void enter() throws IOException {
    gate.enter();
    while (!suspended.tryEnter(range)) {
      gate.exit();
      suspended.awaitFree(range);
      gate.enter();
    }
  }

  private void exit() {
    suspended.exit(range);
    gate.exit();
  }

  private ImmutableList<MirrorLeg> targets() {
    ImmutableList<MirrorLeg> receiving = members.current().receiving();
    if (done.isEmpty() && !members.isUnsettled()) {
      return receiving;
    }
    return receiving.stream()
        .filter(leg -> !done.contains(leg.member()) && !members.isCondemned(leg.member()))
        .collect(toImmutableList());
  }
}

package io.mirrorctl.core.array.internal.io;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.member.BadBlockAwareWrite.BadSectorsException;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.ClientLivenessCheck;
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
 * A write operation that is sent to all writable members. The operation is retried until every
 * member that is still in use has completed it (docs/decisions.md, decision 2).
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
  public enum Durability {
    NONE,
    /** Only the operation's own data becomes durable. */
    THIS_WRITE,
    /** All earlier writes become durable. */
    ALL_WRITES;

    /** Returns the durability of a write. */
    static Durability of(boolean isDurable) {
      return isDurable ? THIS_WRITE : NONE;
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
    FAILURE_UNRECORDED,
    /** The operation failed on a member and may have to be retried. */
    FAILED
  }

  /**
   * A callback that is called exactly once with the result of an operation. When the callback runs,
   * the operation either has failed or is ready to be acknowledged.
   */
  interface CompletionCallback {
    void onSuccess();

    void onFailure(IOException cause);
  }

  private final MemberWriteDispatcher writes;
  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final SuspendedWriteRanges suspended;
  private final Env env;
  private final SectorRange range;
  private final Durability durability;
  private final Runnable failureHook;
  private final ParallelMemberIo.LegOperation operation;

  /** The members that have completed the operation. */
  private final Set<Member> completedMembers = new HashSet<>(4);

  /**
   * For each member, the known bad sectors that this operation has overwritten with valid data.
   * Only clustered arrays use this field.
   */
  private Map<Member, BadBlockLog> overwritten = Map.of();

  /** Whether the next attempt is the first one of a client's write. */
  private boolean checksClient;

  /**
   * Creates an operation without starting it.
   *
   * @param writes the handler for members that fail
   * @param range the range that the operation writes
   * @param failureHook called if no in-sync member could complete the operation; any membership
   *     change that is waiting for the operation runs after this call
   */
  MirroredWriteOperation(
      MemberWriteDispatcher writes,
      Context context,
      SectorRange range,
      Durability durability,
      Runnable failureHook,
      ParallelMemberIo.LegOperation operation) {
    this.writes = writes;
    this.members = context.members;
    this.gate = context.gate;
    this.suspended = context.suspended;
    this.env = context.env;
    this.range = range;
    this.durability = durability;
    this.failureHook = failureHook;
    this.operation = operation;
  }

  /**
   * Runs the operation and blocks until it may be acknowledged. When this method returns, the
   * operation has completed on every member that receives writes, and all member failures have been
   * recorded.
   */
  public void runUntilAcknowledgeable() throws IOException {
    retryUntilDone(attempt());
  }

  /**
   * Runs a client's write like {@link #runUntilAcknowledgeable}, provided that it passes the {@link
   * ClientLivenessCheck} after it has waited for membership changes and for other nodes. A write
   * that has begun is always completed, so that the members stay equal.
   */
  void runForClient() throws IOException {
    checksClient = true;
    runUntilAcknowledgeable();
  }

  /**
   * Runs the operation like {@link #runUntilAcknowledgeable}. If a member fails, however, this
   * method does not wait for the failure to be recorded in the superblocks.
   */
  void runOnWritableMembers() throws IOException {
    Outcome outcome = Outcome.FAILED;
    while (outcome == Outcome.FAILED) {
      outcome = attempt();
    }
  }

  private void retryUntilDone(Outcome first) throws IOException {
    Outcome outcome = first;
    while (outcome != Outcome.DONE) {
      members.awaitFailuresRecorded();
      if (!range.isEmpty() && (suspended.isShared() || hasAnyBadBlocks())) {
        // Repeat the write on all members. Another node may have copied old data over the write, or
        // a member that had the only copy of some sectors may have failed.
        completedMembers.clear();
        overwritten = Map.of();
      }
      outcome = attempt();
    }
    if (!overwritten.isEmpty()) {
      members.clearBadBlocks(overwritten);
      if (!members.current().sectorsWithoutValidCopy(BadBlockLog.of(range), null).isEmpty()) {
        failureHook.run();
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
   * Adds the operation to a batch, provided that it can run without waiting. The next call to
   * {@link Batch#submit} starts the operation. Apart from running asynchronously, this method works
   * like {@link #runUntilAcknowledgeable}. The caller must not block before submitting the batch.
   *
   * @param callback notified on a thread that must not block
   * @return false if the operation was not started, in which case nothing has happened
   */
  boolean start(Batch batch, CompletionCallback callback) {
    if (!gate.tryEnter()) {
      return false;
    }
    if (!suspended.tryEnter(range)) {
      gate.exit();
      return false;
    }
    boolean started = false;
    try {
      if (canAcknowledgeDirectly()) {
        List<MirrorLeg> targets = members.current().writable();
        ParallelMemberIo.start(
            targets,
            operation,
            batch,
            env,
            failures -> onAttemptCompleted(targets, failures, callback));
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
  private boolean canAcknowledgeDirectly() {
    return !members.hasPendingFailures()
        && !hasAnyBadBlocks()
        && !members.current().hasRepairedSectors();
  }

  /**
   * Handles the completion of an operation that was started asynchronously. At this point, the
   * operation is still inside the {@link MemberIoQuiesceGate}.
   */
  private void onAttemptCompleted(
      List<MirrorLeg> targets,
      List<ParallelMemberIo.Failure> failures,
      CompletionCallback callback) {
    if (failures.isEmpty() && canAcknowledgeDirectly()) {
      exit();
      callback.onSuccess();
    } else {
      env.ioWhenPossible(() -> {
        try {
          retryUntilDone(evaluateAttempt(targets, failures));
        } catch (IOException e) {
          callback.onFailure(e);
          return;
        } catch (RuntimeException | Error e) {
          callback.onFailure(new DeviceException(IoFailure.OTHER, "internal error: " + e, e));
          throw e;
        }
        callback.onSuccess();
      });
    }
  }

  /** Sends the operation to the writable members that have not completed it. */
  private Outcome attempt() throws IOException {
    List<MirrorLeg> targets;
    List<ParallelMemberIo.Failure> failures;
    boolean tried = false;
    enter();
    try {
      if (checksClient) {
        checksClient = false;
        ClientLivenessCheck.check();
      }
      targets = targets();
      if (targets.isEmpty()) {
        return successOutcome();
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
    boolean failedEverywhere = false;
    Outcome successOutcome;
    try {
      successOutcome = successOutcome();
      for (MirrorLeg leg : targets) {
        completedMembers.add(leg.member());
      }
      failures.forEach(failure -> completedMembers.remove(failure.leg().member()));
      if (!members.current().reachedAllWritable(completedMembers)) {
        members.recordMissedWrite();
      }
      if (!failures.isEmpty() || hasAnyBadBlocks()) {
        recordOverwrittenBadBlocks(targets);
        boolean isLoss =
            !failures.isEmpty()
                && failures.stream().allMatch(ParallelMemberIo.Failure::isCacheLoss);
        failedEverywhere = !reachedInSyncMember(failures) && !isLoss;
        if (failedEverywhere) {
          failureHook.run();
        }
      }
    } finally {
      exit();
    }
    if (failures.isEmpty() && failedEverywhere) {
      throw badBlocksError();
    }
    if (failures.isEmpty()) {
      return successOutcome;
    }
    if (failedEverywhere) {
      failures.forEach(failure -> writes.recordDurabilityFailure(failure, durability));
      members.reportAllFailed();
      throw failures.getFirst().cause();
    }
    for (ParallelMemberIo.Failure failure : failures) {
      if (!writes.failMember(failure) && !failure.isCacheLoss()) {
        writes.recordDurabilityFailure(failure, durability);
      }
    }
    return Outcome.FAILED;
  }

  private void recordOverwrittenBadBlocks(List<MirrorLeg> targets) {
    overwritten = new LinkedHashMap<>(overwritten);
    for (MirrorLeg leg : targets) {
      Member member = leg.member();
      overwritten.put(
          member,
          completedMembers.contains(member)
              ? member.rewritableBadSectorsIn(BadBlockLog.of(range))
              : BadBlockLog.EMPTY);
    }
    overwritten.values().removeIf(BadBlockLog::isEmpty);
  }

  /**
   * Returns the outcome of a write attempt in which no member failed. The caller must be inside the
   * {@link MemberIoQuiesceGate}, so that a pending membership change cannot complete. If that
   * change completed first, this method could not detect that the write skipped a failing member.
   */
  private Outcome successOutcome() {
    return members.hasPendingFailures() ? Outcome.FAILURE_UNRECORDED : Outcome.DONE;
  }

  private boolean hasAnyBadBlocks() {
    for (MirrorLeg leg : members.current().writable()) {
      if (!leg.member().badBlocks().isEmpty()) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns whether an in-sync member has completed the operation. The result is also true if the
   * operation partly failed on several members, but every sector was written to at least one
   * in-sync member.
   *
   * @param failures the failures, which may include members that completed part of the operation
   */
  private boolean reachedInSyncMember(List<ParallelMemberIo.Failure> failures) {
    BadBlockLog missing = BadBlockLog.of(range);
    boolean reachedAnyMember = false;
    for (MirrorLeg leg : members.current().inSync()) {
      Member member = leg.member();
      BadBlockLog refused =
          failures.stream()
              .filter(failure -> failure.leg().member() == member)
              .findFirst()
              .map(BadSectorsException::sectorsOf)
              .orElse(BadBlockLog.EMPTY);
      if ((completedMembers.contains(member) || !refused.isEmpty()) && !members.isFailing(member)) {
        reachedAnyMember = true;
        BadBlockLog logged =
            member
                .badSectorsIn(missing)
                .without(overwritten.getOrDefault(member, BadBlockLog.EMPTY));
        missing = missing.intersection(refused.union(logged));
      }
    }
    return failures.isEmpty()
        ? !reachedAnyMember || missing.isEmpty()
        : reachedAnyMember && missing.isEmpty();
  }

  /**
   * Registers the operation with the {@link MemberIoQuiesceGate} and the {@link
   * SuspendedWriteRanges}. The operation stays unregistered while it waits for a membership change
   * or a resync window.
   */
  private void enter() throws IOException {
    gate.enter();
    while (!suspended.tryEnter(range)) {
      gate.exit();
      suspended.reclaimWrites();
      suspended.awaitFree(range);
      gate.enter();
    }
  }

  private void exit() {
    suspended.exit(range);
    gate.exit();
  }

  private ImmutableList<MirrorLeg> targets() {
    ImmutableList<MirrorLeg> receiving = members.current().writable();
    if (completedMembers.isEmpty() && !members.hasPendingFailures()) {
      return receiving;
    }
    return receiving.stream()
        .filter(leg -> !completedMembers.contains(leg.member()) && !members.isFailing(leg.member()))
        .collect(toImmutableList());
  }
}

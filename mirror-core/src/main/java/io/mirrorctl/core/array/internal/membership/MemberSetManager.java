package io.mirrorctl.core.array.internal.membership;

import com.google.common.util.concurrent.MoreExecutors;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.RefusedByPeerException;
import io.mirrorctl.core.array.internal.member.BadBlockAwareWrite.BadSectorsException;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.UnrecordedMemberFailures.FailureBatch;
import io.mirrorctl.core.array.internal.membership.UnrecordedMemberFailures.Verdict;
import io.mirrorctl.core.array.internal.membership.UnrecordedMemberFailures.Verdict.PathSuspicion;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.readd.DiskFailureCause;
import java.io.IOException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * The holder of the current {@link MemberSet}, and the only class that may change it (decision 2 in
 * docs/decisions.md, invariants I5 and I11).
 *
 * <p>Changes run one at a time. {@link MemberSetCommitter} makes each change durable and activates
 * it.
 *
 * <p>A member that has failed is immediately marked as <em>failing</em>, which means that it
 * receives no more requests. After a member fails, no write is acknowledged until the superblocks
 * record the failure. {@link SuperblockFailureRecorder} requests the membership change that records
 * the failure. The last in-sync member keeps receiving requests even if it fails. {@link
 * UnresponsiveDiskPolicy} decides how to handle disks that are unresponsive but have not failed.
 *
 * <p>Threading: safe to call from any thread. A caller that has entered the {@link
 * MemberIoQuiesceGate} must not call a blocking method until it has left that gate.
 */
public final class MemberSetManager {
  /**
   * A member set that is being written to the superblocks, and the member failures that it records.
   */
  record Proposal(MemberSet set, FailureBatch failures) {}

  /**
   * A step that changes the member set. The step is given a member set in which the pending member
   * failures have already been applied.
   */
  @FunctionalInterface
  public interface Step {
    MemberSet apply(MemberSet set) throws IOException;

    /**
     * Returns the device numbers of the members that this step marks as failed, even though those
     * members might be healthy.
     */
    default Set<Integer> failing() {
      return Set.of();
    }
  }

  private final MemberIoQuiesceGate gate;
  private final ClusterPort cluster;
  private final MemberSetCommitter committer;
  private final SpareAssigner spareAssigner;
  private final IdleDiskWaitLimiter idleDisks;
  private final SuperblockFailureRecorder recorder;
  private final Executor changeExecutor;
  private final ReentrantLock lock = new ReentrantLock();

  /**
   * The members that have failed, but whose failure the superblocks do not record yet. Guarded by
   * the manager's lock, which also prevents changes to the member set.
   */
  private final UnrecordedMemberFailures pendingFailures = new UnrecordedMemberFailures();

  private volatile MemberSet current;

  /**
   * The proposed member set that is being written to the superblocks, or null if there is none.
   * Guarded by the lock.
   */
  private MemberSet proposed;

  private final AtomicLong losses = new AtomicLong();

  /**
   * Whether any write has failed to reach a member since the set of members last changed. This flag
   * is set only by requests that have entered the {@link MemberIoQuiesceGate}.
   */
  private volatile boolean writeMissed;

  private final DiskFailureRecorder failureLog;
  private final DiskReAddConsensus reAddConsensus;

  /**
   * Creates the manager with its initial member set.
   *
   * @param activatesSpares whether spares take vacant roles
   */
  public MemberSetManager(
      MemberSet initial,
      MemberIoQuiesceGate gate,
      ClusterPort cluster,
      boolean activatesSpares,
      Env env) {
    this.current = initial;
    this.failureLog = new DiskFailureRecorder(env.wallClock());
    this.reAddConsensus = new DiskReAddConsensus(cluster, failureLog);
    this.gate = gate;
    this.cluster = cluster;
    this.committer = new MemberSetCommitter(this, gate, cluster);
    this.changeExecutor = MoreExecutors.newSequentialExecutor(env.io());
    this.spareAssigner = new SpareAssigner(this, gate, activatesSpares, cluster.isShared(), env);
    this.idleDisks = new IdleDiskWaitLimiter(this, gate, env);
    this.recorder =
        new SuperblockFailureRecorder(
            lock,
            changeExecutor,
            this::recordPendingFailures,
            spareAssigner::requestActivation,
            env.ticker());
  }

  public DiskReAddConsensus reAddConsensus() {
    return reAddConsensus;
  }

  public DiskFailureRecorder failureLog() {
    return failureLog;
  }

  public MemberSet current() {
    return current;
  }

  /** Returns whether a member has failed and at least one node has not applied that failure yet. */
  public boolean hasPendingFailures() {
    return recorder.hasPendingFailures();
  }

  /**
   * Evaluates a query under the manager's lock. While the query runs, no member can be failed, and
   * no member set can be proposed or activated.
   */
  <T> T withLock(Supplier<T> query) {
    lock.lock();
    try {
      return query.get();
    } finally {
      lock.unlock();
    }
  }

  private void update(Runnable change) {
    lock.lock();
    try {
      change.run();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns whether the member has failed and receives no more requests, although its failure is
   * not recorded yet.
   */
  public boolean isFailing(Member member) {
    return hasPendingFailures() && withLock(() -> pendingFailures.isOutOfUse(member));
  }

  /** Returns the in-sync members that have no pending failure. */
  public List<MirrorLeg> readable() {
    return current.inSync().stream().filter(leg -> !isFailing(leg.member())).toList();
  }

  /**
   * Returns the member with its role and state, if the member is in sync and has no pending
   * failure.
   */
  public Optional<MirrorLeg> readable(Member member) {
    return current.find(member).filter(leg -> leg.isInSync() && !isFailing(member));
  }

  /**
   * Stops using a member. If this method returns true, a membership change has been requested to
   * record the failure.
   *
   * @param next the member's next state: faulty, or recovering if its unflushed writes were lost
   * @return false if the member is the last in-sync member, which remains in use
   */
  boolean markFailing(Member member, MemberState next) {
    return markFailing(member, next, BadBlockLog.EMPTY, DiskFailureCause.DISK_ERROR);
  }

  /**
   * Stops using the member on which a request failed. However, a member that has a bad-block log
   * can stay in use. In that case, only the failed blocks are marked as bad.
   */
  public boolean markFailing(ParallelMemberIo.Failure failure) {
    lock.lock();
    try {
      Member member = failure.leg().member();
      // The member may have started a new rebuild since it failed.
      MirrorLeg now = current.find(member).orElse(failure.leg());
      BadBlockLog bad = now.isInSync() ? BadSectorsException.sectorsOf(failure) : BadBlockLog.EMPTY;
      return markFailing(
          member,
          Verdict.stateAfter(new ParallelMemberIo.Failure(now, failure.cause())),
          bad,
          causeOf(failure));
    } finally {
      lock.unlock();
    }
  }

  /**
   * Determines why a member failed. For a local disk, the error code alone can suggest the wrong
   * cause. An unplugged device reports the same error as a bad sector. A truncated file reports the
   * same error as an unreachable disk, although the file has actually lost data.
   */
  private static DiskFailureCause causeOf(ParallelMemberIo.Failure failure) {
    Member member = failure.leg().member();
    if (member.isUnplugged()) {
      return DiskFailureCause.UNREACHABLE;
    }
    boolean truncated = !member.device().isRemote() && member.device().trouble().isPresent();
    return truncated ? DiskFailureCause.DISK_ERROR : DiskFailureCause.of(failure.cause());
  }

  /**
   * Records that the given array sectors cannot be rebuilt on a member, because no other member has
   * a valid copy.
   */
  public void recordMissingSectors(Member member, BadBlockLog sectors) {
    var next =
        new MemberState.Faulty(
            "its bad-block log has no room for the sectors that no member holds");
    boolean _ = markFailing(member, next, sectors, DiskFailureCause.SOURCE_ERRORS);
  }

  private boolean markFailing(
      Member member, MemberState next, BadBlockLog bad, DiskFailureCause cause) {
    PathSuspicion doubt = cluster.checksPaths() ? PathSuspicion.UNCHECKED : PathSuspicion.NONE;
    return markFailing(member, new Verdict(next, bad, false, doubt), cause);
  }

  /** Stops using a member that does not respond; see {@link #markFailing(Member, MemberState)}. */
  boolean markFailing(Member member, Verdict verdict) {
    return markFailing(member, verdict, DiskFailureCause.UNREACHABLE);
  }

  private boolean markFailing(Member member, Verdict verdict, DiskFailureCause cause) {
    lock.lock();
    try {
      MirrorLeg leg = current.find(member).orElse(null);
      if (leg == null || leg.isFaulty() || pendingFailures.isOutOfUse(member)) {
        return true;
      }
      if (leg.isInSync() && (isLastInSync(member) || isLastInProposal(member))) {
        cluster.allFailed();
        return false;
      }
      member.recordFailureCause(
          member.device().isRemovalPending() ? DiskFailureCause.OPERATOR : cause);
      pendingFailures.add(member, verdict);
      pendingFailures.abandonRequests();
      recorder.markPending();
      recorder.startRecording();
      return true;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns true if the current set has no usable in-sync member apart from the given member. The
   * caller must hold the lock.
   */
  boolean isLastInSync(Member member) {
    return !pendingFailures.hasOtherInSync(current, member);
  }

  /**
   * Returns whether the given member would be the only usable in-sync member after the change that
   * is being committed. Returns false if no change is being committed. The caller must hold the
   * lock.
   */
  boolean isLastInProposal(Member member) {
    return !pendingFailures.hasOtherInSync(proposed, member);
  }

  /**
   * Returns whether a new member set is currently being written to the superblocks. The caller must
   * hold the lock.
   */
  boolean isProposing() {
    return proposed != null;
  }

  /**
   * Describes the wait for member failures to be recorded: the affected disks and the elapsed time.
   * The result is empty if no failure is pending.
   */
  public Optional<ArrayWait> pendingFailureWait() {
    return withLock(() ->
        pendingFailures.isEmpty()
            ? Optional.empty()
            : Optional.of(
                new ArrayWait.Unrecorded(pendingFailures.disks(), recorder.pendingMillis())));
  }

  /**
   * Returns how many times a member has lost acknowledged writes or missed a write. Each loss is
   * counted before the resulting change to the member set takes effect.
   */
  public long losses() {
    return losses.get();
  }

  /**
   * Records that a write did not reach every member to which it was sent. A missed write matters
   * for a member that is being rebuilt, because the rebuild may already have copied the range of
   * that write. The caller must have entered the {@link MemberIoQuiesceGate}, so that no membership
   * change can intervene.
   */
  public void recordMissedWrite() {
    writeMissed = true;
  }

  /**
   * Returns whether any write since the last membership change has failed to reach at least one
   * member. I/O must be suspended.
   */
  public boolean hasMissedWrite() {
    return writeMissed;
  }

  /** Waits until all member failures are recorded. Throws if the failures cannot be recorded. */
  public void awaitFailuresRecorded() throws IOException {
    recorder.await();
  }

  /** Returns whether failures are pending, and the last attempt to record them has failed. */
  public boolean hasRecordingFailed() {
    return hasPendingFailures() && withLock(recorder::needsRetry);
  }

  private void recordPendingFailures() throws IOException {
    transact(set -> set, () -> withLock(pendingFailures::isEmpty));
  }

  /**
   * Waits until all repaired sectors have been removed from the bad-block logs on disk. Until then,
   * a power failure would leave the sectors listed as bad, so the data that was written to them
   * would be lost.
   */
  public void recordRepairedSectors() throws IOException {
    if (current.hasRepairedSectors()) {
      var _ = change(set -> set);
    }
  }

  /**
   * Removes sectors from the bad-block logs of a clustered array, on all nodes. A log is left
   * unchanged if the removal would split a range and the log has no room for the extra entry.
   *
   * @param repaired the array sectors that each member stores durably; the caller must hold the
   *     range lock for these sectors
   */
  public void clearBadBlocks(Map<Member, BadBlockLog> repaired) throws IOException {
    Map<Member, BadBlockLog> good = new LinkedHashMap<>(repaired);
    good.entrySet().removeIf(entry -> !entry.getKey().canClearBadBlocks(entry.getValue()));
    if (good.isEmpty()) {
      return;
    }
    good.forEach(
        (member, sectors) -> member.badBlocks().markRepaired(member.toDeviceSectors(sectors)));
    try {
      var _ = change(set -> set);
    } finally {
      good.forEach(
          (member, sectors) -> member.badBlocks().forgetRepaired(member.toDeviceSectors(sectors)));
    }
  }

  /**
   * Performs one membership change, and returns when the change is durable and active. The caller
   * must not have entered the {@link MemberIoQuiesceGate}.
   */
  public MemberSet change(Step step) throws IOException {
    return change(step, () -> false);
  }

  /**
   * Applies one change to the set of members, unless the change is unnecessary.
   *
   * @param isDone returns true if the change is unnecessary; evaluated while no other node can
   *     change the member set
   */
  public MemberSet change(Step step, BooleanSupplier isDone) throws IOException {
    return runSerialized(() -> transact(step, isDone));
  }

  /**
   * Waits for the membership changes that are in progress on any node, and returns the resulting
   * member set.
   */
  public MemberSet awaitChanges() throws IOException {
    return runSerialized(() -> {
      cluster.exclusively(() -> {});
      return current;
    });
  }

  private MemberSet runSerialized(Callable<MemberSet> work) throws IOException {
    FutureTask<MemberSet> task = new FutureTask<>(work);
    changeExecutor.execute(task);
    try {
      return Uninterruptibles.getUninterruptibly(task);
    } catch (ExecutionException e) {
      switch (e.getCause()) {
        case ArrayException known -> throw known;
        case RefusedByPeerException refused -> throw refused;
        case IOException io ->
            throw new DeviceException(DeviceException.kindOf(io), io.getMessage(), io);
        case Error error -> throw error;
        case RuntimeException bug -> throw bug;
        default -> throw new IllegalStateException(e.getCause());
      }
    }
  }

  /**
   * Performs one membership change. This method must be called on the thread that runs membership
   * changes.
   */
  MemberSet transact(Step step, BooleanSupplier isDone) throws IOException {
    MemberSet committed = committer.commitOrRollBack(step, isDone);
    spareAssigner.requestActivation();
    return committed;
  }

  /** Returns the component that assigns spares to vacant roles. */
  public SpareAssigner spareAssigner() {
    return spareAssigner;
  }

  /** Returns the component that keeps a change from waiting for disks without a role. */
  public IdleDiskWaitLimiter idleDisks() {
    return idleDisks;
  }

  /** Returns the component that writes the member set and adopts the changes of other nodes. */
  public MemberSetCommitter committer() {
    return committer;
  }

  /**
   * Resumes I/O after a membership change has completed on all nodes. If I/O resumed earlier, this
   * node would acknowledge writes that were not sent to a member that the change removes. That is
   * unsafe, because other nodes could still decide to keep using the member.
   */
  public void resume() {
    // Update the in-memory superblocks to match those written by the node that made the change.
    for (MirrorLeg leg : current.inSync()) {
      leg.member().superblock(leg.member().superblock().settled());
    }
    update(() -> {
      current.notFaulty().stream()
          .map(MirrorLeg::member)
          .filter(member -> !pendingFailures.contains(member))
          .forEach(Member::clearFailureCause);
      recorder.onChangeEnded(!pendingFailures.isEmpty());
    });
    gate.resume();
  }

  /**
   * Computes the next member set and records it as proposed. Until the proposed set is activated or
   * abandoned, its last in-sync member cannot be marked as failed.
   */
  Proposal propose(Step step, long events) throws IOException {
    lock.lock();
    try {
      pendingFailures.failMembersWithFullLog(current);
      FailureBatch recorded = pendingFailures.snapshot();
      losses.addAndGet(recorded.membersWithLostWrites().size() + (writeMissed ? 1 : 0));
      writeMissed = false;
      MemberSet next = step.apply(recorded.appliedTo(current));
      recorded.logBadBlocks(next);
      proposed = spareAssigner.withSparesAssigned(next).withEvents(events);
      return new Proposal(proposed, recorded);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Activates a member set that has already been written to the superblocks.
   *
   * @return the set's in-sync members if all of them were abandoned in the meantime, in which case
   *     the set is not activated
   */
  List<ParallelMemberIo.Failure> activate(MemberSet next) {
    lock.lock();
    try {
      if (next.inSync().stream().allMatch(leg -> leg.member().device().isAbandoned())) {
        var timeout = new DeviceException(IoFailure.TIMEOUT, "no answer in time");
        return next.inSync().stream()
            .map(leg -> new ParallelMemberIo.Failure(leg, timeout))
            .toList();
      }
      current = next;
      return List.of();
    } finally {
      lock.unlock();
    }
  }

  /** Clears the proposed member set after it has been activated or abandoned. */
  void dropProposal() {
    update(() -> proposed = null);
  }

  /** Removes failures from the pending list after they have been written to the superblocks. */
  void clearRecordedFailures(FailureBatch recorded) {
    update(() -> pendingFailures.remove(recorded));
  }

  /**
   * Adopts a member set from another node. Returns the members that have failed on this node but
   * still receive writes in the new set.
   */
  List<MirrorLeg> adoptPeerSet(MemberSet next) {
    List<MirrorLeg> retained;
    lock.lock();
    try {
      retained = next.writable().stream().filter(leg -> isFailing(leg.member())).toList();
      current = next;
      pendingFailures.removeRecorded(next);
    } finally {
      lock.unlock();
    }
    losses.incrementAndGet();
    writeMissed = false;
    return retained;
  }

  /**
   * Returns the device numbers of the members with a failure that is not recorded yet. Members that
   * only need to log bad blocks are omitted.
   */
  Set<Integer> failingNumbers() {
    return numbers(verdict -> !verdict.onlyLogsBadBlocks());
  }

  /**
   * Returns the device numbers of the members whose failure is confirmed but not recorded yet. A
   * member is omitted if it will remain in sync despite the failure. A member is also omitted if it
   * may still work on other nodes.
   */
  public Set<Integer> confirmedNumbers() {
    return numbers(Verdict::isFinal);
  }

  /**
   * Returns the device numbers of the members that have failed on this node but might be healthy on
   * other nodes.
   */
  public Set<Integer> suspects() {
    return numbers(Verdict::isSuspect);
  }

  /**
   * Returns whether a previously unresponsive member has now completed all its requests. If the
   * member also failed for another reason, this method returns false. This method may take several
   * seconds.
   */
  public boolean respondsAgain(int number) {
    return withLock(() -> pendingFailures.findUnresponsive(number))
        .filter(member -> member.device().awaitResponsive())
        .isPresent();
  }

  /**
   * Confirms the failure of the members with the given device numbers, and abandons the requests to
   * them.
   */
  void confirm(Set<Integer> numbers) {
    update(() -> {
      pendingFailures.confirm(numbers);
      pendingFailures.abandonRequests();
    });
  }

  /** Returns the member failures that the next membership change has to record. */
  FailureBatch pendingFailureBatch() {
    return withLock(pendingFailures::snapshot);
  }

  private Set<Integer> numbers(Predicate<Verdict> wanted) {
    return withLock(() -> pendingFailures.numbers(wanted));
  }

  /**
   * Reports that no in-sync member could execute a request, which may indicate a fault on this
   * node.
   */
  public void reportAllFailed() {
    cluster.allFailed();
  }

  /**
   * Stops using the members that another node is about to mark as faulty. Recording the failures is
   * left to that node.
   */
  public void markFailingOnPeer(Set<Integer> numbers) {
    update(() -> {
      pendingFailures.addFromPeer(current, numbers);
      pendingFailures.abandonRequests();
      if (!pendingFailures.isEmpty()) {
        recorder.markPending();
      }
    });
  }

  /**
   * Starts a membership change on this node to record any failures that another node left
   * unrecorded.
   */
  public void recordRemainingFailures() {
    update(recorder::startRecording);
    spareAssigner.requestActivation();
  }

  /**
   * Stops using a member, as {@link #markFailing} does. If the member already has an unrecorded
   * failure, it is marked as faulty. This applies even if the earlier failure alone would have left
   * the member in the array.
   */
  boolean escalateFailure(ParallelMemberIo.Failure failure) {
    Member member = failure.leg().member();
    lock.lock();
    try {
      if (isFailing(member)) {
        member.recordFailureCause(causeOf(failure));
        pendingFailures.add(
            member, Verdict.of(new MemberState.Faulty(failure.cause().getMessage())));
        return true;
      }
      return markFailing(failure);
    } finally {
      lock.unlock();
    }
  }
}

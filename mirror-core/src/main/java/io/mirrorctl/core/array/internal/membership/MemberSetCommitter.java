package io.mirrorctl.core.array.internal.membership;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.Sets;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.RefusedByPeerException;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.UnrecordedMemberFailures.FailureBatch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.format.BitmapGeometry;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;

/**
 * The protocol that makes a new set of members durable on the disks and activates it (decision 2 in
 * docs/decisions.md, invariants I5 and I11). First, the new event count is stored in the bitmap's
 * header and I/O is suspended. Next, superblocks with the new event count are made durable on every
 * remaining member. Finally, the new set is activated and I/O resumes. If a member fails during a
 * change, the change starts again and also excludes that member.
 *
 * <p>Threading: {@link MemberSetManager} runs one change at a time.
 */
public final class MemberSetCommitter {

  /** The callbacks that update the rest of the array when the set of members changes. */
  public interface ChangeApplier {
    /** Returns the bitmap geometry for an array of the given size. */
    BitmapGeometry bitmapGeometry(long sectors);

    /** Stores the event count in this node's bitmap header. Runs before I/O is suspended. */
    void prepare(long events) throws IOException;

    /**
     * Performs the writes that must reach the members before the new event count is written to any
     * superblock. Returns the members that could not be written.
     *
     * @param incomplete the members that remain in use although they have missed a write
     */
    List<ParallelMemberIo.Failure> writeBeforeSuperblocks(
        MemberSet before, MemberSet next, Set<Member> incomplete);

    /** Writes the superblocks, and returns the members that could not be written. */
    List<ParallelMemberIo.Failure> writeSuperblocks(MemberSet before, MemberSet next);

    /**
     * Records in the superblocks that the array no longer uses the disks that this change excludes.
     * Called after all nodes have adopted the new set of members.
     */
    List<ParallelMemberIo.Failure> conclude(MemberSet set);

    /**
     * Returns whether a failed write to the last in-sync member can be retried. A retry is possible
     * if the member's only fault is that it lost unflushed writes.
     */
    boolean canRetry(ParallelMemberIo.Failure last);

    /**
     * Reports that the new set of members is active. I/O is still suspended.
     *
     * @param incomplete the members that have lost acknowledged writes
     */
    void onActivated(MemberSet before, MemberSet after, Set<Member> incomplete);
  }

  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final ClusterPort cluster;
  private volatile ChangeApplier applier;

  /**
   * An upper bound on the event counts in the members' superblocks. Only one membership change at a
   * time uses this field.
   */
  private volatile long newestEvents;

  /** Whether a failed membership change might have been written to some of the disks. */
  private volatile boolean partlyWritten;

  /**
   * The number of urgent operations in progress. An operation is urgent if all nodes have suspended
   * their I/O to wait for it.
   */
  private final AtomicInteger urgentOperations = new AtomicInteger();

  /**
   * The number of {@code runUrgentRead} calls in progress. Each call reads another node's changes
   * from the disks while I/O is suspended on all nodes.
   */
  private final AtomicInteger urgentReads = new AtomicInteger();

  MemberSetCommitter(MemberSetManager members, MemberIoQuiesceGate gate, ClusterPort cluster) {
    this.members = members;
    this.gate = gate;
    this.cluster = cluster;
    this.newestEvents = members.current().events();
  }

  /**
   * Sets the component that writes changes to the members. Must be called before the first change.
   */
  public void setApplier(ChangeApplier writer) {
    applier = writer;
  }

  /**
   * Applies a change to the set of members. A change that fails partway through is rolled back in
   * all superblocks.
   */
  MemberSet commitOrRollBack(MemberSetManager.Step step, BooleanSupplier isDone)
      throws IOException {
    try {
      return commit(step, isDone);
    } catch (IOException | RuntimeException | Error e) {
      if (!cluster.isShared() && partlyWritten) {
        try {
          commit(set -> set, () -> false);
        } catch (IOException rollbackFailure) {
          e.addSuppressed(rollbackFailure);
        }
      }
      throw e;
    }
  }

  private MemberSet commit(MemberSetManager.Step step, BooleanSupplier isDone) throws IOException {
    Commit commit = new Commit(step, isDone);
    while (!commit.done) {
      gate.checkOpen();
      // A shared array skips this step, because the event counts in its bitmap headers lag by
      // design.
      if (!cluster.isShared()) {
        applier.prepare(newestEvents + 1);
      }
      cluster.transact(commit);
      IoTask.rethrow(commit.failure);
    }
    return members.current();
  }

  /**
   * A series of attempts to commit one change to the set of members. Each attempt uses a higher
   * event count.
   */
  private final class Commit implements ClusterPort.SetChange {
    private final MemberSetManager.Step step;
    private final BooleanSupplier isDone;
    private boolean done;
    private Throwable failure;

    Commit(MemberSetManager.Step step, BooleanSupplier isDone) {
      this.step = step;
      this.isDone = isDone;
    }

    @Override
    public boolean isDone() {
      done = done || isDone.getAsBoolean();
      return done;
    }

    @Override
    public long events() {
      return newestEvents + 1;
    }

    @Override
    public Set<Integer> failing() {
      return Sets.union(members.failingNumbers(), step.failing());
    }

    @Override
    public void recordCauses(Set<Integer> numbers) {
      members.failureLog().recordFailing(members.current(), numbers);
    }

    @Override
    public Set<Integer> suspects() {
      return members.suspects();
    }

    @Override
    public void confirm(Set<Integer> numbers) {
      members.confirm(numbers);
    }

    @Override
    public List<ClusterPort.Incoming> incoming() {
      MemberSet before = members.current();
      MemberSet next;
      try {
        next = next();
        checkSpares(before, next);
      } catch (IOException notPossible) {
        failure = notPossible;
        done = true;
        return List.of();
      }
      return next.incoming(before).stream()
          .map(member -> new ClusterPort.Incoming(member.devNumber(), member.uuid(), member.disk()))
          .toList();
    }

    /**
     * Verifies that each spare that is being activated is still the same disk. Spares have no
     * ownership record to protect them, so another array may have claimed the disk in the meantime.
     */
    private void checkSpares(MemberSet before, MemberSet next) throws IOException {
      for (MirrorLeg leg : cluster.isShared() ? next.newlyWritable(before) : List.<MirrorLeg>of()) {
        Member member = leg.member();
        boolean wasSpare =
            before.find(member).filter(one -> one.state() instanceof MemberState.Spare).isPresent();
        if (wasSpare
            && !CandidateDisk.read(member.device())
                .superblock()
                .deviceUuid()
                .equals(member.uuid())) {
          throw ArrayException.failed(member + " is no longer the disk that was added as a spare");
        }
      }
    }

    /**
     * Computes the next set of members. The computation runs outside the locks, because it may read
     * from a disk.
     */
    private MemberSet next() throws IOException {
      FailureBatch lost = members.pendingFailureBatch();
      return members
          .spareAssigner()
          .withSparesAssigned(step.apply(lost.appliedTo(members.current())));
    }

    @Override
    public Set<Integer> leaving() {
      try {
        MemberSet next = next();
        return members.current().legs().stream()
            .map(MirrorLeg::member)
            .filter(member -> !next.has(member.uuid()))
            .map(Member::devNumber)
            .collect(toImmutableSet());
      } catch (IOException notPossible) { // incoming() has already reported the failure.
        return Set.of();
      }
    }

    @Override
    public Optional<BitmapGeometry> resized() {
      try {
        long sectors = next().sizeSectors();
        return sectors == members.current().sizeSectors()
            ? Optional.empty()
            : Optional.of(applier.bitmapGeometry(sectors));
      } catch (IOException notPossible) { // incoming() has already reported the failure.
        return Optional.empty();
      }
    }

    @Override
    public void refused(int slot, String reason) {
      failure = new RefusedByPeerException(slot, reason);
      done = true;
    }

    @Override
    public void tooSmall(int slot, int number) {
      Optional<String> disk =
          members.current().findByNumber(number).map(leg -> leg.member().disk());
      refused(slot, disk.orElse("member " + number) + " is too small on that node");
    }

    @Override
    public void unseen(int slot) {
      failure = new RefusedByPeerException(slot);
      done = true;
    }

    @Override
    public void hold() {
      gate.pause();
    }

    @Override
    public void alsoFailing(Set<Integer> numbers) {
      members.markFailingOnPeer(numbers);
    }

    @Override
    public void missed() {
      members.recordMissedWrite();
    }

    @Override
    public ClusterPort.Committed commit() throws IOException {
      if (!cluster.isShared()) {
        done = attempt(step);
        return committed();
      }
      try {
        makeDurable(step);
      } catch (IOException | RuntimeException | Error e) {
        failure = e;
        if (partlyWritten) {
          makeDurable(set -> set);
        }
      }
      done = true;
      return committed();
    }

    @Override
    public Optional<ClusterPort.Committed> conclude() throws IOException {
      return MemberSetCommitter.this.conclude();
    }

    @Override
    public void resume() {
      members.resume();
    }
  }

  /**
   * Reserves and returns an event count that has never been used in a superblock. Later superblock
   * updates use higher event counts.
   */
  public long reserveEventCount() {
    long next = newestEvents + 1;
    newestEvents = next;
    return next;
  }

  /**
   * An operation that accesses members while I/O is suspended. All nodes wait for the operation to
   * finish.
   */
  public interface UrgentOperation<T> {
    T run() throws IOException;
  }

  /**
   * Runs an operation on the members while I/O is suspended on all nodes. A member that does not
   * respond in time is abandoned: its pending requests and all later requests fail immediately.
   */
  <T> T runUrgent(UrgentOperation<T> work) throws IOException {
    urgentOperations.incrementAndGet();
    try {
      return work.run();
    } finally {
      urgentOperations.decrementAndGet();
    }
  }

  boolean hasUrgentOperation() {
    return urgentOperations.get() > 0;
  }

  /**
   * Runs an operation while I/O is suspended on all nodes, as {@link #runUrgent} does. Any member
   * that does not respond is abandoned, even the last in-sync one. Abandoning the last in-sync
   * member is acceptable for this operation, because the other nodes can keep the array running
   * without this node.
   */
  public <T> T runUrgentRead(UrgentOperation<T> work) throws IOException {
    urgentReads.incrementAndGet();
    try {
      return runUrgent(work);
    } finally {
      urgentReads.decrementAndGet();
    }
  }

  boolean hasUrgentRead() {
    return urgentReads.get() > 0;
  }

  /**
   * Records in the superblocks which members are excluded from the array. Called after all nodes
   * have adopted the new set of members, while I/O is still suspended everywhere.
   *
   * @return empty on success. If a member failed during this call, a further membership change has
   *     excluded it, and all nodes must adopt the returned state before this method is called again
   */
  public Optional<ClusterPort.Committed> conclude() throws IOException {
    List<ParallelMemberIo.Failure> failures = runUrgent(() -> applier.conclude(members.current()));
    if (failures.isEmpty()) {
      return Optional.empty();
    }
    markAllFailing(failures);
    makeDurable(set -> set);
    return Optional.of(committed());
  }

  /**
   * Retries a change until the superblocks of all remaining members record it. I/O remains
   * suspended on all nodes until the retries have succeeded (invariant I5).
   */
  private void makeDurable(MemberSetManager.Step step) throws IOException {
    boolean agree = false;
    while (!agree) {
      agree = attempt(step);
    }
  }

  /**
   * Makes one attempt to commit the change, and returns whether the change is durable and active. A
   * result of false means that a member failed during the attempt. The next attempt excludes that
   * member.
   */
  private boolean attempt(MemberSetManager.Step step) throws IOException {
    MemberSet before = members.current();
    MemberSetManager.Proposal proposal = members.propose(step, newestEvents + 1);
    MemberSet next = proposal.set();
    List<ParallelMemberIo.Failure> failures;
    try {
      proposal.failures().acknowledge();
      partlyWritten = true;
      failures =
          applier.writeBeforeSuperblocks(before, next, proposal.failures().membersWithLostWrites());
      // Use the new event count only if the preparation succeeded, so that no member lags by two
      // event counts.
      if (failures.isEmpty()) {
        newestEvents = next.events();
        failures = applier.writeSuperblocks(before, next);
      }
      if (failures.isEmpty()) {
        cluster.beforeActivation(
            next.inSync().stream().map(leg -> leg.member().superblock()).toList());
        failures = members.activate(next);
      }
    } finally {
      members.dropProposal();
    }
    if (!failures.isEmpty()) {
      markAllFailing(failures);
      return false;
    }
    partlyWritten = false;
    applier.onActivated(before, next, proposal.failures().membersWithLostWrites());
    members.clearRecordedFailures(proposal.failures());
    return true;
  }

  private ClusterPort.Committed committed() {
    return new ClusterPort.Committed(
        members.current().inSyncMembers(),
        members.current().inSync().getFirst().member().devNumber());
  }

  /**
   * Adopts a member set that another node has written to the superblocks. I/O must be suspended.
   *
   * @return the members that remain in the set although this node had marked them for exclusion and
   *     stopped sending them requests
   */
  public List<MirrorLeg> adopt(MemberSet next) {
    MemberSet before = members.current();
    newestEvents = next.events();
    List<MirrorLeg> retained = members.adoptPeerSet(next);
    applier.onActivated(before, next, Set.of());
    return retained.stream().filter(leg -> !members.isFailing(leg.member())).toList();
  }

  /**
   * Writes the current member set to the superblocks again, durably and with a higher event count.
   * I/O must be suspended on all nodes.
   */
  public ClusterPort.Committed rewrite() throws IOException {
    Commit commit = new Commit(set -> set, () -> false);
    ClusterPort.Committed committed = commit.commit();
    IoTask.rethrow(commit.failure);
    return committed;
  }

  private void markAllFailing(List<ParallelMemberIo.Failure> failures) throws IOException {
    for (ParallelMemberIo.Failure failure : failures) {
      boolean isMember = members.current().find(failure.leg().member()).isPresent();
      if (!isMember || !(members.escalateFailure(failure) || applier.canRetry(failure))) {
        throw new DeviceException(
            DeviceException.kindOf(failure.cause()),
            "superblocks cannot be written: " + failure.cause().getMessage(),
            failure.cause());
      }
    }
  }
}

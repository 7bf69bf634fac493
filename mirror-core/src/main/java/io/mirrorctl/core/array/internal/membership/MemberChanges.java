package io.mirrorctl.core.array.internal.membership;

import com.google.common.util.concurrent.MoreExecutors;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.RefusedElsewhere;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Legs;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.PartialWrite.BadSectors;
import io.mirrorctl.core.array.internal.membership.Condemned.Losses;
import io.mirrorctl.core.array.internal.membership.Condemned.Verdict;
import io.mirrorctl.core.array.internal.membership.Condemned.Verdict.Doubt;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.readd.FailureCause;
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
 * The current {@link MemberSet} and the one way to change it (decision 2, invariants I5 and I11).
 *
 * <p>One change runs after another; {@link SetCommits} makes it durable and takes it into use.
 *
 * <p>A member that failed is <em>condemned</em> at once: nothing more is sent to it, and no write
 * is acknowledged until a change has recorded its loss. {@link LossRecorder} asks for that change.
 * The last in-sync member is never condemned. {@link SilentDisks} decides about disks that only do
 * not answer.
 *
 * <p>Threading: any thread. A caller inside the gate must not wait here.
 */
public final class MemberChanges {
  /** A set that is being written, and the losses that it records. */
  record Proposal(MemberSet set, Losses losses) {}

  /** A change of the set; sees it without the condemned members. */
  @FunctionalInterface
  public interface Step {
    MemberSet apply(MemberSet set) throws IOException;

    /** Numbers of members that it fails though they may be well. */
    default Set<Integer> failing() {
      return Set.of();
    }
  }

  private final IoGate gate;
  private final ClusterPort cluster;
  private final SetCommits commits;
  private final VacantRoles vacant;
  private final LossRecorder recorder;
  private final Executor changes;
  private final ReentrantLock lock = new ReentrantLock();

  /** Guarded by lock, also against a change of the set. */
  private final Condemned condemned = new Condemned();

  private volatile MemberSet current;

  /** The set whose superblocks are being written, else null; guarded by lock. */
  private MemberSet proposed;

  private final AtomicLong losses = new AtomicLong();

  /** A write has not reached every member since the last change; set inside the gate. */
  private volatile boolean missed;

  private final FailureJournal failures;
  private final ReAddAgreement agreement;

  /**
   * @param fillsRoles whether spares take vacant roles
   */
  public MemberChanges(
      MemberSet first, IoGate gate, ClusterPort cluster, boolean fillsRoles, Env env) {
    this.current = first;
    this.failures = new FailureJournal(env.wallClock());
    this.agreement = new ReAddAgreement(cluster, failures);
    this.gate = gate;
    this.cluster = cluster;
    this.commits = new SetCommits(this, gate, cluster);
    this.changes = MoreExecutors.newSequentialExecutor(env.io());
    this.vacant = new VacantRoles(this, changes, fillsRoles, cluster.isShared());
    this.recorder =
        new LossRecorder(lock, changes, this::recordLosses, vacant::requestFilling, env.ticker());
  }

  public ReAddAgreement agreement() {
    return agreement;
  }

  public FailureJournal failures() {
    return failures;
  }

  public MemberSet current() {
    return current;
  }

  /** Whether a member is condemned, or was and not all nodes go by its loss yet. */
  public boolean isUnsettled() {
    return recorder.isUnsettled();
  }

  /** No member is condemned, and no set proposed or taken into use, while it runs. */
  <T> T locked(Supplier<T> question) {
    lock.lock();
    try {
      return question.get();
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

  /** Whether nothing is sent to the member any more. */
  public boolean isCondemned(Member member) {
    return isUnsettled() && locked(() -> condemned.isOut(member));
  }

  /** The in-sync members to which something is still sent. */
  public List<Leg> readable() {
    return current.inSync().stream().filter(leg -> !isCondemned(leg.member())).toList();
  }

  /** The member's leg, if it is one of those. */
  public Optional<Leg> readable(Member member) {
    return current.find(member).filter(leg -> leg.isInSync() && !isCondemned(member));
  }

  /**
   * Stops using a member; a change that records it is on its way when this returns true.
   *
   * @param next what the member becomes: faulty, or recovering when its unflushed writes were lost
   * @return false if it is the last in-sync member, which stays
   */
  boolean condemn(Member member, MemberState next) {
    return condemn(member, next, BadBlockLog.EMPTY, FailureCause.DISK_ERROR);
  }

  /** The same for a failed request; a member that logs its bad blocks may lose only those. */
  public boolean condemn(Legs.Failure failure) {
    lock.lock();
    try {
      Member member = failure.leg().member();
      Leg now = current.find(member).orElse(failure.leg()); // it may be filled anew since it failed
      BadBlockLog bad = now.isInSync() ? BadSectors.of(failure) : BadBlockLog.EMPTY;
      return condemn(
          member,
          Verdict.stateAfter(new Legs.Failure(now, failure.cause())),
          bad,
          causeOf(failure));
    } finally {
      lock.unlock();
    }
  }

  /**
   * The error alone can mislead for a local disk. An unplugged device reports the same error as a
   * bad sector, and a truncated file is reported as gone although it has lost data.
   */
  private static FailureCause causeOf(Legs.Failure failure) {
    Member member = failure.leg().member();
    if (member.isUnplugged()) {
      return FailureCause.UNREACHABLE;
    }
    boolean truncated = !member.device().isRemote() && member.device().trouble().isPresent();
    return truncated ? FailureCause.DISK_ERROR : FailureCause.of(failure.cause());
  }

  /** A member that is being filled does not get these sectors of the array: nobody has them. */
  public void lacks(Member member, BadBlockLog sectors) {
    var next = new MemberState.Faulty("it has no room to log what no member holds");
    boolean _ = condemn(member, next, sectors, FailureCause.SOURCE_ERRORS);
  }

  private boolean condemn(Member member, MemberState next, BadBlockLog bad, FailureCause cause) {
    Doubt doubt = cluster.checksPaths() ? Doubt.UNKNOWN : Doubt.NONE;
    return condemn(member, new Verdict(next, bad, false, doubt), cause);
  }

  /** Stops using a member that does not respond; see {@link #condemn(Member, MemberState)}. */
  boolean condemn(Member member, Verdict verdict) {
    return condemn(member, verdict, FailureCause.UNREACHABLE);
  }

  private boolean condemn(Member member, Verdict verdict, FailureCause cause) {
    lock.lock();
    try {
      Leg leg = current.find(member).orElse(null);
      if (leg == null || leg.isFaulty() || condemned.isOut(member)) {
        return true;
      }
      if (leg.isInSync() && (isLast(member) || isProposedAsLast(member))) {
        cluster.allFailed();
        return false;
      }
      member.failed(member.device().isDismissed() ? FailureCause.OPERATOR : cause);
      condemned.add(member, verdict);
      condemned.giveUp();
      recorder.unsettle();
      recorder.request();
      return true;
    } finally {
      lock.unlock();
    }
  }

  /** Whether no other in-sync member of the set in use may be used. Lock held. */
  boolean isLast(Member member) {
    return !condemned.othersRemain(current, member);
  }

  /** The same of the set whose superblocks are being written, if there is one. Lock held. */
  boolean isProposedAsLast(Member member) {
    return !condemned.othersRemain(proposed, member);
  }

  /** Whether the superblocks of another set are being written. Lock held. */
  boolean isProposing() {
    return proposed != null;
  }

  /** The losses that are not recorded yet, if there are any. */
  public Optional<ArrayWait> unrecorded() {
    return locked(() ->
        condemned.isEmpty()
            ? Optional.empty()
            : Optional.of(new ArrayWait.Unrecorded(condemned.disks(), recorder.unsettledMillis())));
  }

  /**
   * How often members have lost writes that they had answered, or have missed some; rises before
   * the set changes.
   */
  public long losses() {
    return losses.get();
  }

  /**
   * A write has not reached every member that it was for. Called inside the gate, so that no change
   * comes in between: a member that is being filled may lack the write where the copying has
   * passed.
   */
  public void missed() {
    missed = true;
  }

  /** Whether a write has not reached every member since the last change. I/O is held. */
  public boolean hasMissed() {
    return missed;
  }

  /** Returns when no member is condemned; throws if their loss cannot be recorded. */
  public void awaitSettled() throws IOException {
    recorder.await();
  }

  private void recordLosses() throws IOException {
    transact(set -> set, () -> locked(condemned::isEmpty));
  }

  /**
   * Returns when no log on disk calls bad what a write has made good: after a power cut that would
   * be lost.
   */
  public void recordMended() throws IOException {
    if (current.isAnyMended()) {
      var _ = change(set -> set);
    }
  }

  /**
   * Takes places out of the logs of a clustered array, on all nodes. A log without room for two
   * ranges in place of one stays as it is.
   *
   * @param held sectors of the array that these members hold durably; the caller has their range
   */
  public void unlog(Map<Member, BadBlockLog> held) throws IOException {
    Map<Member, BadBlockLog> good = new LinkedHashMap<>(held);
    good.entrySet().removeIf(entry -> !entry.getKey().canUnlog(entry.getValue()));
    if (good.isEmpty()) {
      return;
    }
    good.forEach((member, sectors) -> member.badBlocks().repaired(member.onDevice(sectors)));
    try {
      var _ = change(set -> set);
    } finally {
      good.forEach(
          (member, sectors) -> member.badBlocks().forgetRepaired(member.onDevice(sectors)));
    }
  }

  /** Makes one change; returns when it is durable and in use. Not to be called inside the gate. */
  public MemberSet change(Step step) throws IOException {
    return change(step, () -> false);
  }

  /**
   * The same, unless there is nothing to do.
   *
   * @param isDone asked while no other node can change the set
   */
  public MemberSet change(Step step, BooleanSupplier isDone) throws IOException {
    return inSequence(() -> transact(step, isDone));
  }

  /** Waits for the changes that are in progress on any node, and returns the resulting set. */
  public MemberSet awaitChanges() throws IOException {
    return inSequence(() -> {
      cluster.exclusively(() -> {});
      return current;
    });
  }

  private MemberSet inSequence(Callable<MemberSet> work) throws IOException {
    FutureTask<MemberSet> task = new FutureTask<>(work);
    changes.execute(task);
    try {
      return Uninterruptibles.getUninterruptibly(task);
    } catch (ExecutionException e) {
      switch (e.getCause()) {
        case ArrayException known -> throw known;
        case RefusedElsewhere refused -> throw refused;
        case IOException io ->
            throw new DeviceException(DeviceException.kindOf(io), io.getMessage(), io);
        case Error error -> throw error;
        case RuntimeException bug -> throw bug;
        default -> throw new IllegalStateException(e.getCause());
      }
    }
  }

  /** On the thread that makes changes. */
  MemberSet transact(Step step, BooleanSupplier isDone) throws IOException {
    MemberSet made = commits.make(step, isDone);
    vacant.requestFilling();
    return made;
  }

  /** The roles that no member fills. */
  public VacantRoles vacant() {
    return vacant;
  }

  /** How the set is written, also what other nodes have made of it. */
  public SetCommits commits() {
    return commits;
  }

  /**
   * A change has come to its end on all nodes: I/O runs again. Only now may writes be acknowledged
   * that a removed member lacks: before, other nodes could still go on with that member.
   */
  public void resume() {
    for (Leg leg : current.inSync()) { // as the node has written that made the change
      leg.member().superblock(leg.member().superblock().settled());
    }
    update(() -> {
      current.notFaulty().stream()
          .map(Leg::member)
          .filter(member -> !condemned.contains(member))
          .forEach(Member::clearFailureCause);
      recorder.changeEnded(!condemned.isEmpty());
    });
    gate.resume();
  }

  /** From here until the proposal is dropped its last in-sync member cannot be condemned. */
  Proposal propose(Step step, long events) throws IOException {
    lock.lock();
    try {
      condemned.judge(current);
      Losses recorded = condemned.losses();
      losses.addAndGet(recorded.incomplete().size() + (missed ? 1 : 0));
      missed = false;
      MemberSet next = step.apply(recorded.appliedTo(current));
      recorded.logBadBlocks(next);
      proposed = vacant.filledIn(next).withEvents(events);
      return new Proposal(proposed, recorded);
    } finally {
      lock.unlock();
    }
  }

  /**
   * The superblocks of the members show this set now.
   *
   * @return its in-sync members if all of them were given up meanwhile: then it is not used
   */
  List<Legs.Failure> use(MemberSet next) {
    lock.lock();
    try {
      if (next.inSync().stream().allMatch(leg -> leg.member().device().isGivenUp())) {
        var silent = new DeviceException(IoFailure.TIMEOUT, "no answer in time");
        return next.inSync().stream().map(leg -> new Legs.Failure(leg, silent)).toList();
      }
      current = next;
      return List.of();
    } finally {
      lock.unlock();
    }
  }

  /** The proposal is in use, or will not be made. */
  void dropProposal() {
    update(() -> proposed = null);
  }

  /** The superblocks record these losses. */
  void recorded(Losses recorded) {
    update(() -> condemned.remove(recorded));
  }

  /** Goes by a set that another node has made; answers with its members that are condemned here. */
  List<Leg> follow(MemberSet next) {
    List<Leg> spared;
    lock.lock();
    try {
      spared = next.receiving().stream().filter(leg -> isCondemned(leg.member())).toList();
      current = next;
      condemned.removeRecorded(next);
    } finally {
      lock.unlock();
    }
    losses.incrementAndGet();
    missed = false;
    return spared;
  }

  /** Numbers of the members that are condemned and do not stay in sync. */
  Set<Integer> condemnedNumbers() {
    return numbers(verdict -> !verdict.stays());
  }

  /** The same without members that may be well on other nodes. */
  public Set<Integer> confirmedNumbers() {
    return numbers(Verdict::isFinal);
  }

  /** Numbers of members that failed here and may be well on other nodes. */
  Set<Integer> suspects() {
    return numbers(Verdict::isSuspect);
  }

  /**
   * Whether a member that is suspect for its silence alone has answered everything by now. That may
   * take some seconds.
   */
  public boolean isBack(int number) {
    return locked(() -> condemned.silent(number))
        .filter(member -> member.device().hasAnswered())
        .isPresent();
  }

  /** These members are not only suspect: requests to them are given up. */
  void confirm(Set<Integer> numbers) {
    update(() -> {
      condemned.confirm(numbers);
      condemned.giveUp();
    });
  }

  /** What the next change has to record. */
  Losses unrecordedLosses() {
    return locked(condemned::losses);
  }

  private Set<Integer> numbers(Predicate<Verdict> wanted) {
    return locked(() -> condemned.numbers(wanted));
  }

  /** No in-sync member could do what was asked: perhaps the fault is on this node. */
  public void allFailed() {
    cluster.allFailed();
  }

  /** Other nodes fail these members, and record it. */
  public void condemnNumbers(Set<Integer> numbers) {
    update(() -> {
      condemned.addElsewhere(current, numbers);
      condemned.giveUp();
      if (!condemned.isEmpty()) {
        recorder.unsettle();
      }
    });
  }

  /** Members that are still condemned after another node's change are removed by a change here. */
  public void settleLeftOver() {
    update(recorder::request);
    vacant.requestFilling();
  }

  /** As {@link #condemn}; a member that was to be kept and fails again is faulty. */
  boolean condemnOnceMore(Legs.Failure failure) {
    Member member = failure.leg().member();
    lock.lock();
    try {
      if (isCondemned(member)) {
        member.failed(causeOf(failure));
        condemned.add(member, Verdict.of(new MemberState.Faulty(failure.cause().getMessage())));
        return true;
      }
      return condemn(failure);
    } finally {
      lock.unlock();
    }
  }
}

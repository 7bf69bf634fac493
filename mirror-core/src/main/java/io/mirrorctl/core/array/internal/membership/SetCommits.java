package io.mirrorctl.core.array.internal.membership;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.Sets;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.RefusedElsewhere;
import io.mirrorctl.core.array.internal.member.Candidate;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Legs;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.membership.Condemned.Losses;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.format.BitmapGeometry;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;

/**
 * How a set of members is made durable on all of them and taken into use (decision 2, invariants I5
 * and I11): the bitmap's header takes the new events, I/O is held, the superblocks with these
 * events are made durable on every member that stays, the new set is taken into use, I/O runs
 * again. A member that fails on the way is taken out in the same change, which then starts again.
 *
 * <p>Threading: one change at a time, by {@link MemberChanges}.
 */
public final class SetCommits {

  /** How a change looks to the rest of the array. */
  public interface Durability {
    /** What the bitmap is like for an array of this size. */
    BitmapGeometry bitmap(long sectors);

    /** Stores the events in this node's bitmap header; runs before I/O is held. */
    void prepare(long events) throws IOException;

    /**
     * Writes what members have to hold before any superblock has the next events; answers with the
     * members that could not be written.
     *
     * @param incomplete members that go on without something that was written
     */
    List<Legs.Failure> introduce(MemberSet before, MemberSet next, Set<Member> incomplete);

    /** Writes superblocks; answers with the members that could not be written. */
    List<Legs.Failure> writeSuperblocks(MemberSet before, MemberSet next);

    /** All nodes go by the set: the superblocks say which members are out. */
    List<Legs.Failure> conclude(MemberSet set);

    /** Whether the last in-sync member can be written again, as it only lost unflushed writes. */
    boolean goesOn(Legs.Failure last);

    /**
     * The set was switched; I/O is still held.
     *
     * @param incomplete members that lost writes which they had answered
     */
    void switched(MemberSet before, MemberSet after, Set<Member> incomplete);
  }

  private final MemberChanges members;
  private final IoGate gate;
  private final ClusterPort cluster;
  private volatile Durability durability;

  /** The highest events that any superblock may have; used by one change at a time. */
  private volatile long newestEvents;

  /** Whether a disk may record a change that did not take effect. */
  private volatile boolean halfDone;

  /** What asks members while I/O is held on all nodes, which wait for that. */
  private final AtomicInteger urgent = new AtomicInteger();

  /** Those of them that read what others have written. */
  private final AtomicInteger readings = new AtomicInteger();

  SetCommits(MemberChanges members, IoGate gate, ClusterPort cluster) {
    this.members = members;
    this.gate = gate;
    this.cluster = cluster;
    this.newestEvents = members.current().events();
  }

  /** To be called before the first change. */
  public void writeBy(Durability writer) {
    durability = writer;
  }

  /** A change that failed half-way is taken back: no superblock may still record it. */
  MemberSet make(MemberChanges.Step step, BooleanSupplier isDone) throws IOException {
    try {
      return commit(step, isDone);
    } catch (IOException | RuntimeException | Error e) {
      if (!cluster.isShared() && halfDone) {
        try {
          commit(set -> set, () -> false);
        } catch (IOException notTakenBack) {
          e.addSuppressed(notTakenBack);
        }
      }
      throw e;
    }
  }

  private MemberSet commit(MemberChanges.Step step, BooleanSupplier isDone) throws IOException {
    Commit commit = new Commit(step, isDone);
    while (!commit.done) {
      gate.checkOpen();
      if (!cluster.isShared()) { // the bitmaps of nodes that share an array lag by design
        durability.prepare(newestEvents + 1);
      }
      cluster.transact(commit);
      IoTask.rethrow(commit.failure);
    }
    return members.current();
  }

  /** One attempt after another to make a change, each with higher events. */
  private final class Commit implements ClusterPort.SetChange {
    private final MemberChanges.Step step;
    private final BooleanSupplier isDone;
    private boolean done;
    private Throwable failure;

    Commit(MemberChanges.Step step, BooleanSupplier isDone) {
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
      return Sets.union(members.condemnedNumbers(), step.failing());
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

    /** A spare carries no claim, so that another array may have taken its disk. */
    private void checkSpares(MemberSet before, MemberSet next) throws IOException {
      for (Leg leg : cluster.isShared() ? next.receivingFirst(before) : List.<Leg>of()) {
        Member member = leg.member();
        boolean wasSpare =
            before.find(member).filter(one -> one.state() instanceof MemberState.Spare).isPresent();
        if (wasSpare
            && !Candidate.read(member.device()).superblock().deviceUuid().equals(member.uuid())) {
          throw ArrayException.failed(member + " is another disk by now");
        }
      }
    }

    /** Without the locks, as a step may look at its disk. */
    private MemberSet next() throws IOException {
      Losses lost = members.unrecordedLosses();
      return members.vacant().filledIn(step.apply(lost.appliedTo(members.current())));
    }

    @Override
    public Set<Integer> leaving() {
      try {
        MemberSet next = next();
        return members.current().legs().stream()
            .map(Leg::member)
            .filter(member -> !next.has(member.uuid()))
            .map(Member::devNumber)
            .collect(toImmutableSet());
      } catch (IOException notPossible) { // incoming() has reported it
        return Set.of();
      }
    }

    @Override
    public Optional<BitmapGeometry> resized() {
      try {
        long sectors = next().sizeSectors();
        return sectors == members.current().sizeSectors()
            ? Optional.empty()
            : Optional.of(durability.bitmap(sectors));
      } catch (IOException notPossible) { // incoming() has reported it
        return Optional.empty();
      }
    }

    @Override
    public void refused(int slot, String reason) {
      failure = new RefusedElsewhere(slot, reason);
      done = true;
    }

    @Override
    public void tooSmall(int slot, int number) {
      Optional<String> disk = members.current().withNumber(number).map(leg -> leg.member().disk());
      refused(slot, disk.orElse("member " + number) + " is too small there");
    }

    @Override
    public void unseen(int slot) {
      failure = new RefusedElsewhere(slot);
      done = true;
    }

    @Override
    public void hold() {
      gate.hold();
    }

    @Override
    public void alsoFailing(Set<Integer> numbers) {
      members.condemnNumbers(numbers);
    }

    @Override
    public void missed() {
      members.missed();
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
        if (halfDone) {
          makeDurable(set -> set);
        }
      }
      done = true;
      return committed();
    }

    @Override
    public Optional<ClusterPort.Committed> conclude() throws IOException {
      return SetCommits.this.conclude();
    }

    @Override
    public void resume() {
      members.resume();
    }
  }

  /** Events that no superblock has had; later writes with other events get higher ones. */
  public long nextEvents() {
    long next = newestEvents + 1;
    newestEvents = next;
    return next;
  }

  /** Something that all nodes wait for, as I/O is held; it asks members. */
  public interface Urgent<T> {
    T run() throws IOException;
  }

  /** Members that do not answer it in time are given up. */
  <T> T urgently(Urgent<T> work) throws IOException {
    urgent.incrementAndGet();
    try {
      return work.run();
    } finally {
      urgent.decrementAndGet();
    }
  }

  boolean isUrgent() {
    return urgent.get() > 0;
  }

  /**
   * As {@link #urgently}, and the last member with all data is given up, too: others can do without
   * this node.
   */
  public <T> T reading(Urgent<T> work) throws IOException {
    readings.incrementAndGet();
    try {
      return urgently(work);
    } finally {
      readings.decrementAndGet();
    }
  }

  boolean isReading() {
    return readings.get() > 0;
  }

  /**
   * All nodes go by the set, and I/O is still held everywhere: lets the superblocks say which
   * members are out.
   *
   * @return empty if they do; else a member failed on the way and was taken out by another change,
   *     by which all nodes have to go before this is called again
   */
  public Optional<ClusterPort.Committed> conclude() throws IOException {
    List<Legs.Failure> failures = urgently(() -> durability.conclude(members.current()));
    if (failures.isEmpty()) {
      return Optional.empty();
    }
    condemnAll(failures);
    makeDurable(set -> set);
    return Optional.of(committed());
  }

  /** I/O is held on all nodes until the superblocks agree (invariant I5). */
  private void makeDurable(MemberChanges.Step wanted) throws IOException {
    boolean agree = false;
    while (!agree) {
      agree = attempt(wanted);
    }
  }

  /** Whether the change is durable and in use; if not, a member failed that is condemned now. */
  private boolean attempt(MemberChanges.Step step) throws IOException {
    MemberSet before = members.current();
    MemberChanges.Proposal proposal = members.propose(step, newestEvents + 1);
    MemberSet next = proposal.set();
    List<Legs.Failure> failures;
    try {
      proposal.losses().acknowledge();
      halfDone = true;
      failures = durability.introduce(before, next, proposal.losses().incomplete());
      if (failures.isEmpty()) { // else these events stay free, and no member lags by two
        newestEvents = next.events();
        failures = durability.writeSuperblocks(before, next);
      }
      if (failures.isEmpty()) {
        failures = members.use(next);
      }
    } finally {
      members.dropProposal();
    }
    if (!failures.isEmpty()) {
      condemnAll(failures);
      return false;
    }
    halfDone = false;
    durability.switched(before, next, proposal.losses().incomplete());
    members.recorded(proposal.losses());
    return true;
  }

  private ClusterPort.Committed committed() {
    return new ClusterPort.Committed(
        members.current().inSyncMembers(),
        members.current().inSync().getFirst().member().devNumber());
  }

  /**
   * Another node has made a change, which the members' superblocks show. I/O is held.
   *
   * @return members to which nothing was sent since they were condemned, and which stay all the
   *     same
   */
  public List<Leg> adopt(MemberSet next) {
    MemberSet before = members.current();
    newestEvents = next.events();
    List<Leg> spared = members.follow(next);
    durability.switched(before, next, Set.of());
    return spared.stream().filter(leg -> !members.isCondemned(leg.member())).toList();
  }

  /** Makes the set as it is durable once more, with higher events. I/O is held everywhere. */
  public ClusterPort.Committed rewrite() throws IOException {
    Commit commit = new Commit(set -> set, () -> false);
    ClusterPort.Committed committed = commit.commit();
    IoTask.rethrow(commit.failure);
    return committed;
  }

  private void condemnAll(List<Legs.Failure> failures) throws IOException {
    for (Legs.Failure failure : failures) {
      boolean isMember = members.current().find(failure.leg().member()).isPresent();
      if (!isMember || !(members.condemnOnceMore(failure) || durability.goesOn(failure))) {
        throw new DeviceException(
            DeviceException.kindOf(failure.cause()),
            "superblocks cannot be written: " + failure.cause().getMessage(),
            failure.cause());
      }
    }
  }
}

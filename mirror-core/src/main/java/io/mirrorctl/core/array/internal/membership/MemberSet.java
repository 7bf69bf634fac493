package io.mirrorctl.core.array.internal.membership;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static com.google.common.collect.ImmutableMap.toImmutableMap;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.Superblock;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import java.util.stream.IntStream;
import org.jspecify.annotations.Nullable;

/**
 * Which disks are members, and in which state, at one value of the superblock's events. Immutable:
 * a change of anything here is a new set, switched to while no I/O is in flight (invariant I11).
 */
public final class MemberSet {
  public static final int MAX_MEMBERS = 8;

  private final ImmutableList<Leg> legs;
  private final int raidDisks;
  private final long sizeSectors;
  private final long events;
  private final ImmutableList<Leg> receiving;
  private final ImmutableList<Leg> inSync;
  private final boolean complete;

  public MemberSet(ImmutableList<Leg> legs, int raidDisks, long sizeSectors, long events) {
    this.legs = legs;
    this.raidDisks = raidDisks;
    this.sizeSectors = sizeSectors;
    this.events = events;
    this.receiving = filter(Leg::receives);
    this.inSync = filter(Leg::isInSync);
    this.complete =
        legs.stream().noneMatch(Leg::isRecovering)
            && IntStream.range(0, raidDisks).allMatch(role -> inRole(role).isPresent());
    for (int role = 0; role < raidDisks; role++) {
      int wanted = role;
      Invariant.check(
          inSync.stream().filter(leg -> leg.role() == wanted).count() <= 1,
          "role %d is held by two in-sync members: %s",
          role,
          legs);
    }
  }

  private ImmutableList<Leg> filter(Predicate<Leg> wanted) {
    return legs.stream().filter(wanted).collect(toImmutableList());
  }

  public ImmutableList<Leg> legs() {
    return legs;
  }

  public int raidDisks() {
    return raidDisks;
  }

  /** Array size in sectors. */
  public long sizeSectors() {
    return sizeSectors;
  }

  public long events() {
    return events;
  }

  /** Members that take every write. */
  public ImmutableList<Leg> receiving() {
    return receiving;
  }

  /** Whether a write that these members have is on all that take it. */
  public boolean isOnAll(Set<Member> done) {
    for (Leg leg : receiving) {
      if (!done.contains(leg.member())) {
        return false;
      }
    }
    return true;
  }

  /** Whether a log on disk calls bad what a write has made good. */
  public boolean isAnyMended() {
    for (Leg leg : inSync) {
      if (leg.member().isMended()) {
        return true;
      }
    }
    return false;
  }

  /** Members that take every write and did not in this earlier set. */
  public List<Leg> receivingFirst(MemberSet before) {
    return receiving.stream()
        .filter(leg -> before.find(leg.member()).filter(Leg::receives).isEmpty())
        .toList();
  }

  /** Disks that were not in this earlier set, and members that begin to take writes. */
  List<Member> incoming(MemberSet before) {
    List<Leg> first = receivingFirst(before);
    return legs.stream()
        .filter(leg -> !before.has(leg.member().uuid()) || first.contains(leg))
        .map(Leg::member)
        .toList();
  }

  /** Members that may be read. */
  public ImmutableList<Leg> inSync() {
    return inSync;
  }

  /** Members that are being filled. */
  public ImmutableList<Leg> recovering() {
    return filter(Leg::isRecovering);
  }

  /** Members that take every write, and spares. */
  public ImmutableList<Leg> notFaulty() {
    return filter(leg -> !leg.isFaulty());
  }

  /** That of an in-sync member: it says what holds for the array. */
  public Superblock superblock() {
    return inSync.getFirst().member().superblock();
  }

  /** Whether every role is in sync and nobody is being filled: only then may bits be cleared. */
  public boolean isComplete() {
    return complete;
  }

  /** Whether some role has neither an in-sync member nor one that is being rebuilt. */
  public boolean hasVacantRole() {
    return receiving.stream().map(Leg::role).distinct().count() < raidDisks;
  }

  public boolean isDegraded() {
    return IntStream.range(0, raidDisks).anyMatch(role -> inRole(role).isEmpty());
  }

  Optional<Leg> inRole(int role) {
    return inSync.stream().filter(leg -> leg.role() == role).findFirst();
  }

  /**
   * Those of these sectors that no in-sync member has good data for.
   *
   * @param but a member that does not count; or null
   */
  public BadBlockLog lost(BadBlockLog sectors, Member but) {
    BadBlockLog lost = sectors;
    for (Leg leg : inSync) {
      lost = leg.member() == but ? lost : leg.member().badAmong(lost);
    }
    return lost;
  }

  /** Whether this in-sync member has good data that no other one has. */
  public boolean isOnlyHolder(Leg leg) {
    BadBlockLog elsewhere = lost(BadBlockLog.of(new SectorRange(0, sizeSectors)), leg.member());
    return leg.isInSync() && !elsewhere.without(leg.member().badAmong(elsewhere)).isEmpty();
  }

  /**
   * These sectors cut around bad blocks, so that each part is read from one member and a member has
   * all of it or none.
   */
  public List<SectorRange> alike(BadBlockLog sectors) {
    return sectors.cutBy(inSync.stream().map(leg -> leg.member().badPieces(sectors)).toList());
  }

  public Optional<Leg> find(Member member) {
    return first(other -> other == member);
  }

  /** The disk with this UUID, in whatever state. */
  public Optional<Leg> find(UUID device) {
    return first(member -> member.uuid().equals(device));
  }

  /** The first disk with this number, in whatever state. */
  public Optional<Leg> withNumber(int number) {
    return first(member -> member.devNumber() == number);
  }

  public Optional<Leg> first(Predicate<Member> wanted) {
    return legs.stream().filter(leg -> wanted.test(leg.member())).findFirst();
  }

  /** Whether the disk with this UUID is one of them. */
  public boolean has(UUID device) {
    return find(device).isPresent();
  }

  public MemberSet withLegs(ImmutableList<Leg> next) {
    return new MemberSet(next, raidDisks, sizeSectors, events);
  }

  /** The same set with one member in another state; its place in the list stays. */
  public MemberSet with(Member member, UnaryOperator<Leg> change) {
    return withLegs(
        legs.stream()
            .map(leg -> leg.member() == member ? change.apply(leg) : leg)
            .collect(toImmutableList()));
  }

  /** A spare takes each role that nobody fills. */
  MemberSet withRolesFilled() {
    MemberSet filled = this;
    for (int role = 0; role < raidDisks; role++) {
      int vacant = role;
      boolean taken = filled.receiving.stream().anyMatch(leg -> leg.role() == vacant);
      Optional<Leg> spare =
          filled.legs.stream().filter(leg -> leg.state() instanceof MemberState.Spare).findFirst();
      if (!taken && spare.isPresent()) {
        filled =
            filled.with(
                spare.get().member(),
                leg -> new Leg(leg.member(), vacant, new MemberState.Recovering(0, false, false)));
      }
    }
    return filled;
  }

  public MemberSet plus(Leg leg) {
    return withLegs(ImmutableList.<Leg>builder().addAll(legs).add(leg).build());
  }

  public MemberSet minus(@Nullable Member member) {
    return withLegs(filter(leg -> leg.member() != member));
  }

  public MemberSet withEvents(long next) {
    return new MemberSet(legs, raidDisks, sizeSectors, next);
  }

  public MemberSet withRaidDisks(int next) {
    return new MemberSet(legs, next, sizeSectors, events);
  }

  public MemberSet withSize(long nextSectors) {
    return new MemberSet(legs, raidDisks, nextSectors, events);
  }

  /** Returns the in-sync members in the form in which the cluster records them. */
  public ClusterPort.InSyncMembers inSyncMembers() {
    return new ClusterPort.InSyncMembers(
        events(),
        inSync().stream().map(Leg::member).collect(toImmutableMap(Member::uuid, Member::disk)));
  }
}

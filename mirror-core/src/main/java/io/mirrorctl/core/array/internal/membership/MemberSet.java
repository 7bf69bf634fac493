package io.mirrorctl.core.array.internal.membership;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static com.google.common.collect.ImmutableMap.toImmutableMap;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.IncompleteArrayException;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.DataFlags;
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
 * An immutable snapshot of an array's members and their states at one event count of the
 * superblock. Any change produces a new set, which is activated while no I/O is in flight
 * (invariant I11).
 */
public final class MemberSet {
  public static final int MAX_MEMBERS = 8;

  private final ImmutableList<MirrorLeg> legs;
  private final int raidDisks;
  private final long sizeSectors;
  private final long events;
  private final DataFlags flags;
  private final ImmutableList<MirrorLeg> writable;
  private final ImmutableList<MirrorLeg> inSync;
  private final boolean complete;

  public MemberSet(
      ImmutableList<MirrorLeg> legs,
      int raidDisks,
      long sizeSectors,
      long events,
      DataFlags flags) {
    this.legs = legs;
    this.raidDisks = raidDisks;
    this.sizeSectors = sizeSectors;
    this.events = events;
    this.flags = flags;
    this.writable = filter(MirrorLeg::receivesWrites);
    this.inSync = filter(MirrorLeg::isInSync);
    this.complete =
        legs.stream().noneMatch(MirrorLeg::isRecovering)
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

  private ImmutableList<MirrorLeg> filter(Predicate<MirrorLeg> wanted) {
    return legs.stream().filter(wanted).collect(toImmutableList());
  }

  public ImmutableList<MirrorLeg> legs() {
    return legs;
  }

  public int raidDisks() {
    return raidDisks;
  }

  /** Returns the size of the array in sectors. */
  public long sizeSectors() {
    return sizeSectors;
  }

  public long events() {
    return events;
  }

  /** Returns whether the superblocks of this event count have the incomplete flag of a rollback. */
  public boolean isDataIncomplete() {
    return flags.incomplete();
  }

  public DataFlags flags() {
    return flags;
  }

  /**
   * Refuses an action while the array has the incomplete flag.
   *
   * @param action the words that follow "cannot", such as "be resized"
   */
  public void checkDataComplete(String action) throws ArrayException {
    if (flags.incomplete()) {
      throw ArrayException.refused(
          IncompleteArrayException.describe(superblock().arrayName(), action));
    }
  }

  /** Returns the members that receive every write. */
  public ImmutableList<MirrorLeg> writable() {
    return writable;
  }

  /**
   * Returns whether a write has reached every writable member. The set {@code done} holds the
   * members that have completed the write.
   */
  public boolean reachedAllWritable(Set<Member> done) {
    for (MirrorLeg leg : writable) {
      if (!done.contains(leg.member())) {
        return false;
      }
    }
    return true;
  }

  /** Returns whether a bad-block log on disk still lists sectors that a write has repaired. */
  public boolean hasRepairedSectors() {
    for (MirrorLeg leg : inSync) {
      if (leg.member().hasRepairedBadBlocks()) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns the members that receive writes in this set but did not receive them in the given
   * earlier set.
   */
  public List<MirrorLeg> newlyWritable(MemberSet before) {
    return writable.stream()
        .filter(leg -> before.find(leg.member()).filter(MirrorLeg::receivesWrites).isEmpty())
        .toList();
  }

  /**
   * Returns the members that are new, newly writable or new spares compared with {@code before}.
   */
  List<Member> incoming(MemberSet before) {
    List<MirrorLeg> activated = newlyWritable(before);
    return legs.stream()
        .filter(leg ->
            activated.contains(leg)
                || before
                    .find(leg.member().uuid())
                    .map(old -> old.isFaulty() && leg.isSpare())
                    .orElse(true))
        .map(MirrorLeg::member)
        .toList();
  }

  /** Returns the in-sync members, which can serve reads. */
  public ImmutableList<MirrorLeg> inSync() {
    return inSync;
  }

  /** Returns the members that are being rebuilt. */
  public ImmutableList<MirrorLeg> recovering() {
    return filter(MirrorLeg::isRecovering);
  }

  public ImmutableList<MirrorLeg> spares() {
    return filter(MirrorLeg::isSpare);
  }

  /**
   * Returns the members that are not faulty: the spares and the members that receive every write.
   */
  public ImmutableList<MirrorLeg> notFaulty() {
    return filter(leg -> !leg.isFaulty());
  }

  /** Returns the superblock of an in-sync member, which is authoritative for the array. */
  public Superblock superblock() {
    return inSync.getFirst().member().superblock();
  }

  /**
   * Returns whether the array has its full number of in-sync members and no member is being
   * rebuilt. Clearing bitmap bits is allowed only in that state.
   */
  public boolean isComplete() {
    return complete;
  }

  /** Returns whether some role has neither an in-sync member nor a member that is being rebuilt. */
  public boolean hasVacantRole() {
    return writable.stream().map(MirrorLeg::role).distinct().count() < raidDisks;
  }

  /** Returns the {@linkplain #hasVacantRole vacant roles} in ascending order. */
  public List<Integer> vacantRoles() {
    return IntStream.range(0, raidDisks)
        .filter(role -> writable.stream().noneMatch(leg -> leg.role() == role))
        .boxed()
        .toList();
  }

  public boolean isDegraded() {
    return IntStream.range(0, raidDisks).anyMatch(role -> inRole(role).isEmpty());
  }

  Optional<MirrorLeg> inRole(int role) {
    return inSync.stream().filter(leg -> leg.role() == role).findFirst();
  }

  /**
   * Returns the subset of the given sectors for which no in-sync member has valid data.
   *
   * @param ignored a member to ignore, or null
   */
  public BadBlockLog sectorsWithoutValidCopy(BadBlockLog sectors, Member ignored) {
    BadBlockLog lost = sectors;
    for (MirrorLeg leg : inSync) {
      lost = leg.member() == ignored ? lost : leg.member().badSectorsIn(lost);
    }
    return lost;
  }

  /** Returns whether the given in-sync member has valid data that no other member has. */
  public boolean holdsOnlyCopy(MirrorLeg leg) {
    BadBlockLog elsewhere =
        sectorsWithoutValidCopy(BadBlockLog.of(new SectorRange(0, sizeSectors)), leg.member());
    return leg.isInSync() && !elsewhere.without(leg.member().badSectorsIn(elsewhere)).isEmpty();
  }

  /**
   * Splits the sectors at the boundaries of bad blocks. On each member, the sectors of a returned
   * range are either all valid or all invalid. Each returned range can therefore be read from a
   * single member.
   */
  public List<SectorRange> splitAtBadBlocks(BadBlockLog sectors) {
    return sectors.splitBy(inSync.stream().map(leg -> leg.member().badPieces(sectors)).toList());
  }

  public Optional<MirrorLeg> find(Member member) {
    return findFirst(other -> other == member);
  }

  /** Returns the disk with the given UUID, in any state. */
  public Optional<MirrorLeg> find(UUID device) {
    return findFirst(member -> member.uuid().equals(device));
  }

  /** Returns the first disk with the given device number, in any state. */
  public Optional<MirrorLeg> findByNumber(int number) {
    return findFirst(member -> member.devNumber() == number);
  }

  public Optional<MirrorLeg> findFirst(Predicate<Member> wanted) {
    return legs.stream().filter(leg -> wanted.test(leg.member())).findFirst();
  }

  /** Returns whether the set contains the disk with the given UUID. */
  public boolean has(UUID device) {
    return find(device).isPresent();
  }

  public MemberSet withLegs(ImmutableList<MirrorLeg> next) {
    return new MemberSet(next, raidDisks, sizeSectors, events, flags);
  }

  /**
   * Returns this set with one member in a different state. The member keeps its position in the
   * list.
   */
  public MemberSet with(Member member, UnaryOperator<MirrorLeg> change) {
    return withLegs(
        legs.stream()
            .map(leg -> leg.member() == member ? change.apply(leg) : leg)
            .collect(toImmutableList()));
  }

  public MemberSet plus(MirrorLeg leg) {
    return withLegs(ImmutableList.<MirrorLeg>builder().addAll(legs).add(leg).build());
  }

  public MemberSet minus(@Nullable Member member) {
    return withLegs(filter(leg -> leg.member() != member));
  }

  public MemberSet withEvents(long next) {
    return new MemberSet(legs, raidDisks, sizeSectors, next, flags);
  }

  public MemberSet withDataIncomplete(boolean next) {
    return withFlags(new DataFlags(next, flags.demoted()));
  }

  public MemberSet withDemoted(boolean next) {
    return withFlags(new DataFlags(flags.incomplete(), next));
  }

  private MemberSet withFlags(DataFlags next) {
    return new MemberSet(legs, raidDisks, sizeSectors, events, next);
  }

  public MemberSet withRaidDisks(int next) {
    return new MemberSet(legs, next, sizeSectors, events, flags);
  }

  public MemberSet withSize(long nextSectors) {
    return new MemberSet(legs, raidDisks, nextSectors, events, flags);
  }

  /** Returns the list of in-sync members, in the format that the cluster stores. */
  public ClusterPort.InSyncMembers inSyncMembers() {
    return new ClusterPort.InSyncMembers(
        events(),
        inSync().stream()
            .map(MirrorLeg::member)
            .collect(toImmutableMap(Member::uuid, Member::disk)));
  }
}

package io.mirrorctl.core.array.internal.sync;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.LateEffects;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksums;
import io.mirrorctl.core.array.internal.integrity.Blocks;
import io.mirrorctl.core.array.internal.integrity.KeptChecksums;
import io.mirrorctl.core.array.internal.integrity.Reconciler;
import io.mirrorctl.core.array.internal.io.MemberWrites;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.ReadRepair;
import io.mirrorctl.core.array.internal.io.ReadSelection;
import io.mirrorctl.core.array.internal.member.BadBlocks;
import io.mirrorctl.core.array.internal.member.LargestSector;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Legs;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.Pieces;
import io.mirrorctl.core.array.internal.membership.IoGate;
import io.mirrorctl.core.array.internal.membership.MemberChanges;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.metadata.MetadataAreas;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.checksum.BlockValues;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.Feature;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Executor;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * Copies a range from the member that reads are served from to others (resync and recovery), or
 * from another one where {@link LateData} says so. The range is held, so no write comes in between.
 * A target that fails is failed; a source that cannot be read makes way for the next one, and is
 * failed when it cannot be mended. A member that is filled gets all that can be read, and has the
 * rest in its bad-block log. If the array has checksums, {@link Reconciler} first gives the source
 * the correct data.
 */
public final class RangeCopy {
  /** How often a source may return different data before it is copied unverified. */
  private static final int MAX_ATTEMPTS = 3;

  private final LargestSector unit;
  private final RangeLock ranges;
  private final MemberWrites writes;
  private final MetadataAreas areas;
  private final ClusterPort cluster;
  private final AlignedBuffers buffers = AlignedBuffers.shared();
  private final MemberChanges members;
  private final IoGate gate;
  private final ReadRepair repair;
  private final ArrayChecksums checksums;
  private final ReadSelection policy;
  private final LateData late;
  private final Executor io;

  public RangeCopy(
      ReadSelection policy,
      LargestSector unit,
      MemberChanges members,
      IoGate gate,
      RangeLock ranges,
      MemberWrites writes,
      MetadataAreas areas,
      ClusterPort cluster,
      Env env,
      ReadRepair repair,
      ArrayChecksums checksums) {
    this.unit = unit;
    this.ranges = ranges;
    this.writes = writes;
    this.areas = areas;
    this.cluster = cluster;
    this.members = members;
    this.gate = gate;
    this.repair = repair;
    this.checksums = checksums;
    this.policy = policy;
    this.late = new LateData(cluster.late());
    this.io = env.io();
  }

  private enum Result {
    DONE,
    /** The set has changed, ask again. */
    CHANGED,
    /** It cannot be read as a whole, and is to be copied piece by piece. */
    SICK,
    /** The source does not have the expected checksums; nothing is copied. */
    SUSPECT
  }

  /**
   * Makes the targets equal to the source in a range that lies inside one read unit.
   *
   * @param goesOn asked between pieces of which each may take long
   * @return whether every wanted target holds the data now; else the set has changed, ask again
   */
  boolean copy(SectorRange range, Predicate<Leg> wanted, BooleanSupplier goesOn)
      throws IOException {
    Result whole = copyAtOnce(range, wanted);
    if (whole != Result.SICK) {
      return whole == Result.DONE;
    }
    for (long at = range.start(); at < range.end(); ) {
      SectorRange piece = pieceAt(at, range.end());
      if (!goesOn.getAsBoolean() || copyAtOnce(piece, wanted) != Result.DONE) {
        return false;
      }
      at = piece.end();
    }
    return true;
  }

  private SectorRange pieceAt(long start, long end) {
    long step = pieceSectors();
    return new SectorRange(start, Math.min(end, (start / step + 1) * step));
  }

  private long pieceSectors() {
    return Math.max(BadBlocks.PIECE_SECTORS, unit.sectors());
  }

  private Result copyAtOnce(SectorRange range, Predicate<Leg> wanted) throws IOException {
    ByteBuffer buffer = buffers.acquire((int) range.lengthBytes());
    try (var _ = ranges.acquire(range)) {
      BadBlockLog all = BadBlockLog.of(range);
      // a member with larger sectors may have come in since they were logged
      BadBlockLog lost = members.current().lost(all, null).inUnitsOf(unit.sectors());
      List<Leg> filled = targets(members.current(), null, wanted.and(Leg::isRecovering));
      Result result = areLogged(lost, filled) ? Result.DONE : Result.CHANGED;
      for (SectorRange part : members.current().alike(all.without(lost))) {
        for (SectorRange piece : late.alike(part)) {
          if (result == Result.DONE) {
            result = copyHeld(piece, wanted, buffer.clear().limit((int) piece.lengthBytes()));
          }
        }
      }
      if (result == Result.DONE) {
        late.copied(range);
      }
      return result;
    } finally {
      buffers.release(buffer);
    }
  }

  /**
   * Has targets log that they do not get these sectors; answers whether all of them have. On a
   * clustered array that takes a change on all nodes. A member without room for them is failed.
   */
  private boolean areLogged(BadBlockLog lost, List<Leg> targets) throws IOException {
    List<Member> lacking =
        targets.stream().map(Leg::member).filter(member -> !member.isKnownToLack(lost)).toList();
    if (lacking.isEmpty()) {
      return true;
    }
    for (Member member : lacking) {
      boolean isNoted = canLog(member) && member.logsLacks() && member.lacks(lost);
      if (!isNoted) {
        members.lacks(member, lost);
      }
    }
    members.awaitSettled();
    return lacking.stream().allMatch(member -> member.isKnownToLack(lost));
  }

  private Result copyHeld(SectorRange range, Predicate<Leg> wanted, ByteBuffer buffer)
      throws IOException {
    Optional<KeptChecksums> kept = checksums.kept();
    BlockValues expected = kept.isEmpty() ? BlockValues.EMPTY : kept.get().lookup().expected(range);
    boolean equalizes = members.current().inSync().stream().anyMatch(wanted);
    Result result =
        kept.isPresent() && needsComparison(range, expected, equalizes)
            ? Result.SUSPECT
            : copyHeld(range, wanted, buffer.duplicate(), expected);
    for (int attempt = 0; result == Result.SUSPECT && attempt < MAX_ATTEMPTS; attempt++) {
      result =
          copyHeld(
              range,
              wanted,
              buffer.duplicate(),
              reconcileHeld(kept.orElseThrow(), range, equalizes));
    }
    if (result != Result.SUSPECT) {
      return result;
    }
    checksums.damage().uncertain(BadBlockLog.of(range));
    return copyHeld(range, wanted, buffer, BlockValues.EMPTY);
  }

  /** Returns whether a source that matches the expected checksums may still be the wrong one. */
  private boolean needsComparison(SectorRange range, BlockValues expected, boolean equalizes)
      throws IOException {
    if (checksums.damage().isListed(range)) {
      return true;
    }
    List<Leg> inSync = members.readable();
    if (!equalizes
        && (inSync.size() < 2 || (!cluster.isShared() && Blocks.areAllKnown(expected)))) {
      return false;
    }
    gate.enter();
    try {
      return !members.readable().stream().allMatch(leg -> Legs.isHole(leg, range));
    } finally {
      gate.exit();
    }
  }

  /** Reconciles the in-sync members in a range that is not copied. */
  void reconcile(KeptChecksums kept, SectorRange range) throws IOException {
    Pieces.forEach(
        range.startBytes(),
        range.startBytes() + range.lengthBytes(),
        ReadSelection.UNIT_BYTES,
        (at, length) -> {
          SectorRange piece = SectorRange.coveringBytes(at, length);
          try (var _ = ranges.acquire(piece)) {
            for (SectorRange part : members.current().alike(BadBlockLog.of(piece))) {
              var _ = reconcileHeld(kept, part, true);
            }
          }
        });
  }

  /** Returns the checksums of the data that was selected. */
  private BlockValues reconcileHeld(KeptChecksums kept, SectorRange range, boolean equalizes)
      throws IOException {
    BlockValues selected = BlockValues.none(range);
    checksums
        .reconciler()
        .reconcile(
            kept,
            range,
            part -> source(members.current(), part),
            equalizes,
            (offset, data) -> {
              BlockValues values = BlockValues.of(offset, data);
              for (long block = values.first(); block < values.end(); block++) {
                selected.set(block, values.get(block));
              }
            });
    return selected;
  }

  private Result copyHeld(
      SectorRange range, Predicate<Leg> wanted, ByteBuffer buffer, BlockValues expected)
      throws IOException {
    List<Legs.Failure> failures = List.of();
    Optional<Legs.Failure> unreadable = Optional.empty();
    Map<Member, BadBlockLog> overwritten;
    MemberSet set;
    Leg source;
    gate.enter();
    try {
      set = members.current();
      source = source(set, range).orElse(null);
      List<Leg> targets = targets(set, source, wanted);
      if (targets.isEmpty()) {
        return Result.DONE;
      }
      if (source != null && source.member().discardsToZeroes() && Legs.isHole(source, range)) {
        if (expected.contradictsZeroes()) {
          return Result.SUSPECT;
        }
        failures = Legs.run(targets, leg -> zero(leg, range), io);
      } else if (source != null) {
        unreadable = Legs.attempt(source, leg -> leg.member().read(range.startBytes(), buffer));
        if (unreadable.isEmpty()) {
          if (expected.contradicts(range.startBytes(), buffer.flip())) {
            return Result.SUSPECT;
          }
          failures = fill(targets, range, buffer);
        }
      }
      overwritten = overwritten(targets, BadBlockLog.of(range));
    } finally {
      gate.exit();
    }
    if (source == null || unreadable.isPresent()) {
      return copyByPieces(range, wanted, buffer.clear(), unreadable, set, expected);
    }
    return ended(failures, overwritten);
  }

  /** The logged places among these sectors, which the targets were sent. Inside the gate. */
  private static Map<Member, BadBlockLog> overwritten(List<Leg> targets, BadBlockLog sectors) {
    Map<Member, BadBlockLog> all = new LinkedHashMap<>();
    targets.forEach(leg -> all.put(leg.member(), leg.member().overwrittenAmong(sectors)));
    return all;
  }

  private Result ended(List<Legs.Failure> failures, Map<Member, BadBlockLog> overwritten)
      throws IOException {
    if (!failures.isEmpty()) {
      failures.forEach(writes::lose);
      return Result.CHANGED;
    }
    members.unlog(overwritten);
    return Result.DONE;
  }

  /**
   * For a range that no member has whole: each piece is taken from where reads of it go. If the set
   * changed meanwhile nothing is written, as readers may have another member then.
   *
   * @param unreadable the source's read error; empty if no source has the range whole
   */
  private Result copyByPieces(
      SectorRange range,
      Predicate<Leg> wanted,
      ByteBuffer buffer,
      Optional<Legs.Failure> unreadable,
      MemberSet set,
      BlockValues expected)
      throws IOException {
    buffer.limit((int) range.lengthBytes());
    Leg mended = unreadable.map(Legs.Failure::leg).orElse(null);
    BadBlockLog lost = BadBlockLog.EMPTY;
    List<Leg> asked = targets(set, mended, wanted);
    boolean salvages = !asked.isEmpty() && asked.stream().allMatch(leg -> notesLacks(leg, range));
    if (salvages) {
      if (range.end() - range.start() > pieceSectors()) {
        return Result.SICK;
      }
      lost = repair.salvage(unreadable, range.startBytes(), buffer);
    } else if (unreadable.isPresent()) {
      repair.readInWindow(unreadable.get(), range.startBytes(), buffer);
    } else {
      repair.gather(range.startBytes(), buffer);
    }
    buffer.clear().limit((int) range.lengthBytes());
    if (lost.isEmpty() && expected.contradicts(range.startBytes(), buffer)) {
      return Result.SUSPECT;
    }
    List<Legs.Failure> failures = new ArrayList<>();
    BadBlockLog readable = BadBlockLog.of(range).without(lost);
    Map<Member, BadBlockLog> overwritten;
    List<Leg> targets;
    gate.enter();
    try {
      if (members.current() != set) {
        return Result.CHANGED;
      }
      targets =
          targets(set, mended, wanted).stream()
              .filter(leg -> !salvages || !isAlone(set, leg)) // whose own data that would be
              .toList();
      for (SectorRange part : readable.ranges()) {
        int at = (int) (part.startBytes() - range.startBytes());
        failures.addAll(fill(targets, part, buffer.slice(at, (int) part.lengthBytes())));
      }
      overwritten = overwritten(targets, readable);
    } finally {
      gate.exit();
    }
    if (ended(failures, overwritten) != Result.DONE) {
      return Result.CHANGED;
    }
    for (Leg leg : targets) {
      if (leg.isInSync() && !leg.member().isKnownToLack(lost)) {
        throw new DeviceException(IoFailure.MEDIUM, "no member can read sectors " + lost.ranges());
      }
    }
    return areLogged(lost, targets) ? Result.DONE : Result.CHANGED;
  }

  /** Whether it has in its log that it does not hold this, or can log that while it is filled. */
  private boolean notesLacks(Leg leg, SectorRange range) {
    Member member = leg.member();
    return (leg.isRecovering() || !member.canRead(range.startBytes(), range.lengthBytes()))
        && canLog(member);
  }

  private boolean canLog(Member member) {
    Superblock own = member.superblock();
    return own.has(Feature.CLUSTERED) ? member.allowLog(areas.slotArea(own)) : member.logsLacks();
  }

  private static boolean isAlone(MemberSet set, Leg leg) {
    return leg.isInSync() && set.inSync().size() == 1;
  }

  private List<Leg> targets(MemberSet set, @Nullable Leg source, Predicate<Leg> wanted) {
    return set.receiving().stream()
        .filter(leg -> source == null || leg.member() != source.member())
        .filter(wanted)
        .filter(leg -> !members.isCondemned(leg.member()))
        .toList();
  }

  /**
   * The member that reads of this range go to, of those that have all of it; if there are such, of
   * those without a late write there.
   */
  private Optional<Leg> source(MemberSet set, SectorRange range) {
    Predicate<Leg> whole =
        leg ->
            !members.isCondemned(leg.member())
                && leg.member().isGood(range.startBytes(), range.lengthBytes());
    return reader(set, range, whole.and(leg -> !late.isOn(leg.member().uuid(), range)))
        .or(() -> reader(set, range, whole));
  }

  private Optional<Leg> reader(MemberSet set, SectorRange range, Predicate<Leg> usable) {
    return policy.choose(set, range.startBytes() / ReadSelection.UNIT_BYTES, false, usable);
  }

  private static void zero(Leg leg, SectorRange range) throws IOException {
    leg.member().writeZeroes(range.startBytes(), range.lengthBytes(), WriteOption.NONE);
  }

  private List<Legs.Failure> fill(List<Leg> targets, SectorRange range, ByteBuffer data) {
    return targets.isEmpty()
        ? List.of()
        : Legs.run(
            targets,
            leg -> leg.member().write(range.startBytes(), data.duplicate(), WriteOption.NONE),
            io);
  }

  /**
   * Where a late write of this node may lie over newer data, by member. A copy is made from a
   * member without one, if there is such. That holds for the first copy only: from then on the
   * source is the member that reads go to, as on every other node (invariant I10).
   *
   * <p>Threading: as {@link RangeCopy}.
   */
  private static final class LateData {
    private final Map<UUID, BadBlockLog> byMember = new HashMap<>();

    LateData(Optional<LateEffects> effects) {
      effects
          .filter(LateEffects::takenOver)
          .ifPresent(late ->
              late.data()
                  .asMap()
                  .forEach((member, sectors) ->
                      byMember.put(
                          member, BadBlockLog.of(sectors).inUnitsOf(BadBlocks.PIECE_SECTORS))));
    }

    /** This range in parts, so that a member was written late in all of a part or nowhere in it. */
    List<SectorRange> alike(SectorRange range) {
      return BadBlockLog.of(range).cutBy(byMember.values());
    }

    /** Whether this member was written late there. */
    boolean isOn(UUID member, SectorRange range) {
      return byMember.getOrDefault(member, BadBlockLog.EMPTY).overlaps(range);
    }

    /** All members hold the same there now. */
    void copied(SectorRange range) {
      byMember.replaceAll((_, late) -> late.without(range));
    }
  }
}

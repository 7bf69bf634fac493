package io.mirrorctl.core.array.internal.sync;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.LateWriteImpact;
import io.mirrorctl.core.array.SyncSpace;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.integrity.ChecksumBlockSectorConverter;
import io.mirrorctl.core.array.internal.integrity.ChecksumSubsystem;
import io.mirrorctl.core.array.internal.integrity.CommonHoles;
import io.mirrorctl.core.array.internal.integrity.MemberCopyReconciler;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.array.internal.io.ReadRepair;
import io.mirrorctl.core.array.internal.member.AlignedRangeSplitter;
import io.mirrorctl.core.array.internal.member.BadBlocks;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.MetadataAreaLocator;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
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
 * The step of a resync or rebuild that copies one range between members. The source is the member
 * that serves reads, unless {@link LateWriteRanges} requires another source. The range is locked
 * during the copy, so no write can intervene. A target member that returns an error is marked as
 * faulty. If the source cannot be read, the data is read from the next member. An unreadable source
 * is repaired if possible, and is otherwise marked as faulty. A member that is being rebuilt
 * receives all readable data, and records the unreadable sectors in its bad-block log. If the array
 * has checksums, {@link MemberCopyReconciler} writes the correct data to the source before the
 * copy.
 */
public final class ResyncRangeCopier {
  /**
   * The maximum number of attempts to reconcile and copy data that fails checksum verification.
   * After these attempts, the source's data is copied without verification.
   */
  private static final int MAX_ATTEMPTS = 3;

  private final MaxMemberSectorSize maxSectorSize;
  private final RangeLock rangeLock;
  private final MemberWriteDispatcher writes;
  private final MetadataAreaLocator areas;
  private final ClusterPort cluster;
  private final AlignedBuffers buffers = AlignedBuffers.shared();
  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final ReadRepair repair;
  private final ArrayChecksumManager checksums;
  private final ReadBalancingStrategy policy;
  private final LateWriteRanges lateWrites;
  private final CommonHoles holes;
  private final Executor io;
  private volatile SyncSpace space = SyncSpace.UNLIMITED;

  public ResyncRangeCopier(
      ReadBalancingStrategy policy,
      MaxMemberSectorSize maxSectorSize,
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      RangeLock rangeLock,
      MemberWriteDispatcher writes,
      MetadataAreaLocator areas,
      ClusterPort cluster,
      Env env,
      ReadRepair repair,
      ArrayChecksumManager checksums) {
    this.maxSectorSize = maxSectorSize;
    this.rangeLock = rangeLock;
    this.writes = writes;
    this.areas = areas;
    this.cluster = cluster;
    this.members = members;
    this.gate = gate;
    this.repair = repair;
    this.checksums = checksums;
    this.policy = policy;
    this.lateWrites = new LateWriteRanges(cluster.late());
    this.holes = new CommonHoles(members, gate, checksums);
    this.io = env.io();
  }

  public void setSpace(SyncSpace next) {
    space = next;
  }

  SyncSpace space() {
    return space;
  }

  private enum Result {
    DONE,
    /** The set of members has changed, and the caller must retry. */
    MEMBERS_CHANGED,
    /** The range cannot be read as a whole, and must be copied in smaller ranges. */
    UNREADABLE,
    /** The source's data does not match the expected checksums, so nothing was copied. */
    NEEDS_RECONCILING
  }

  /**
   * Copies a range from the source member to the target members. The range must not cross a {@code
   * ReadBalancingStrategy.UNIT_BYTES} boundary, unless it was found to be a large hole.
   *
   * @param shouldContinue returns whether to continue. The condition is checked between segments of
   *     the range, because copying a segment can take a long time
   * @return true if every selected target now holds the data; false if the set of members has
   *     changed and the caller must retry
   */
  boolean copy(SectorRange range, Predicate<MirrorLeg> isTarget, BooleanSupplier shouldContinue)
      throws IOException {
    if (range.length() >= CommonHoles.MIN_SECTORS) {
      return copyHole(range, isTarget, shouldContinue);
    }
    Result whole = copyWhole(range, isTarget);
    if (whole != Result.UNREADABLE) {
      return whole == Result.DONE;
    }
    for (long at = range.start(); at < range.end(); ) {
      SectorRange piece = pieceAt(at, range.end());
      if (!shouldContinue.getAsBoolean() || copyWhole(piece, isTarget) != Result.DONE) {
        return false;
      }
      at = piece.end();
    }
    return true;
  }

  /**
   * Passes a large hole in one step if the targets have it too, and otherwise copies it in ordinary
   * steps. A slow disk could not zero the whole range within its timeout.
   */
  private boolean copyHole(
      SectorRange range, Predicate<MirrorLeg> isTarget, BooleanSupplier shouldContinue)
      throws IOException {
    try (var _ = rangeLock.acquire(range)) {
      if (isHoleOnTargets(range, isTarget) && holes.confirm(range).isPresent()) {
        lateWrites.markCopied(range);
        return true;
      }
    }
    long unit = ReadBalancingStrategy.UNIT_BYTES / SectorRange.SECTOR_BYTES;
    for (long at = range.start(); at < range.end(); ) {
      var step = new SectorRange(at, Math.min(range.end(), (at / unit + 1) * unit));
      if (!shouldContinue.getAsBoolean() || !copy(step, isTarget, shouldContinue)) {
        return false;
      }
      at = step.end();
    }
    return true;
  }

  boolean mayTrim(SectorRange range, Predicate<MirrorLeg> isTarget) throws IOException {
    return !isHoleOnTargets(range, isTarget) && !holes.find(range).isEmpty();
  }

  /** Implements {@link SyncCopyPass#trim}. */
  void trim(SectorRange range, Predicate<MirrorLeg> isTarget) throws IOException {
    BadBlockLog all = BadBlockLog.of(range);
    try (var _ = rangeLock.acquire(range)) {
      var data = all.without(BadBlockLog.of(holes.find(range))).alignedTo(pieceSectors());
      for (SectorRange hole : all.without(data).ranges()) {
        if (!isHoleOnTargets(hole, isTarget) && holes.confirm(hole).isPresent()) {
          punch(hole, isTarget).forEach(writes::failMember);
        }
      }
    }
  }

  private List<ParallelMemberIo.Failure> punch(SectorRange range, Predicate<MirrorLeg> isTarget)
      throws IOException {
    gate.enter();
    try {
      List<MirrorLeg> targets = targets(members.current(), null, isTarget);
      return targets.isEmpty()
          ? List.of()
          : ParallelMemberIo.run(targets, leg -> zero(leg, range), io);
    } finally {
      gate.exit();
    }
  }

  private boolean isHoleOnTargets(SectorRange range, Predicate<MirrorLeg> isTarget)
      throws IOException {
    gate.enter();
    try {
      return targets(members.current(), null, isTarget.and(leg -> !leg.isInSync())).stream()
          .allMatch(leg -> ParallelMemberIo.isHole(leg, range));
    } finally {
      gate.exit();
    }
  }

  private SectorRange pieceAt(long start, long end) {
    long step = pieceSectors();
    return new SectorRange(start, Math.min(end, (start / step + 1) * step));
  }

  private long pieceSectors() {
    return Math.max(BadBlocks.PIECE_SECTORS, maxSectorSize.sectors());
  }

  private Result copyWhole(SectorRange range, Predicate<MirrorLeg> isTarget) throws IOException {
    ByteBuffer buffer = buffers.acquire((int) range.lengthBytes());
    try (var _ = rangeLock.acquire(range)) {
      BadBlockLog all = BadBlockLog.of(range);
      // A member with larger sectors may have been added since the bad blocks were logged.
      BadBlockLog lost =
          members.current().sectorsWithoutValidCopy(all, null).alignedTo(maxSectorSize.sectors());
      List<MirrorLeg> rebuilding =
          targets(members.current(), null, isTarget.and(MirrorLeg::isRecovering));
      Result result = logBadBlocks(lost, rebuilding) ? Result.DONE : Result.MEMBERS_CHANGED;
      for (SectorRange part : members.current().splitAtBadBlocks(all.without(lost))) {
        for (SectorRange piece : lateWrites.split(part)) {
          if (result == Result.DONE) {
            result = copyLocked(piece, isTarget, buffer.clear().limit((int) piece.lengthBytes()));
          }
        }
      }
      if (result == Result.DONE) {
        lateWrites.markCopied(range);
      }
      return result;
    } finally {
      buffers.release(buffer);
    }
  }

  /**
   * Adds sectors to the target members' bad-block logs because no member could read them. Returns
   * whether all targets have logged the sectors. On a clustered array, all nodes must take part in
   * a change to a bad-block log. A member whose log has no room for the sectors is marked as
   * faulty.
   */
  private boolean logBadBlocks(BadBlockLog lost, List<MirrorLeg> targets) throws IOException {
    List<Member> unlogged =
        targets.stream()
            .map(MirrorLeg::member)
            .filter(member -> !member.isFullyLogged(lost))
            .toList();
    if (unlogged.isEmpty()) {
      return true;
    }
    for (Member member : unlogged) {
      boolean logged = canLog(member) && member.logsMissingData() && member.logMissing(lost);
      if (!logged) {
        members.recordMissingSectors(member, lost);
      }
    }
    members.awaitFailuresRecorded();
    return unlogged.stream().allMatch(member -> member.isFullyLogged(lost));
  }

  private Result copyLocked(SectorRange range, Predicate<MirrorLeg> isTarget, ByteBuffer buffer)
      throws IOException {
    Optional<ChecksumSubsystem> subsystem = checksums.subsystem();
    BlockChecksums expected =
        subsystem.isEmpty() ? BlockChecksums.EMPTY : subsystem.get().lookup().expected(range);
    boolean isResync = members.current().inSync().stream().anyMatch(isTarget);
    Result result =
        subsystem.isPresent() && needsComparison(range, expected, isResync)
            ? Result.NEEDS_RECONCILING
            : copyLocked(range, isTarget, buffer.duplicate(), expected);
    for (int attempt = 0; result == Result.NEEDS_RECONCILING && attempt < MAX_ATTEMPTS; attempt++) {
      result =
          copyLocked(
              range,
              isTarget,
              buffer.duplicate(),
              reconcileLocked(subsystem.orElseThrow(), range, isResync));
    }
    if (result != Result.NEEDS_RECONCILING) {
      return result;
    }
    checksums.damage().uncertain(BadBlockLog.of(range));
    return copyLocked(range, isTarget, buffer, BlockChecksums.EMPTY);
  }

  /**
   * Returns whether the members must be compared with each other. Checksums alone are not always
   * enough, because the source's data can be wrong even if it matches its checksums.
   */
  private boolean needsComparison(SectorRange range, BlockChecksums expected, boolean isResync)
      throws IOException {
    if (checksums.damage().isListed(range)) {
      return true;
    }
    List<MirrorLeg> inSync = members.readable();
    if (!isResync
        && (inSync.size() < 2
            || (!cluster.isShared() && ChecksumBlockSectorConverter.areAllKnown(expected)))) {
      return false;
    }
    gate.enter();
    try {
      return !members.readable().stream().allMatch(leg -> ParallelMemberIo.isHole(leg, range));
    } finally {
      gate.exit();
    }
  }

  /**
   * Resolves differences between the in-sync members in the given range. The range lies outside the
   * chunk that is being copied.
   */
  void reconcile(ChecksumSubsystem subsystem, SectorRange range) throws IOException {
    AlignedRangeSplitter.forEach(
        range.startBytes(),
        range.startBytes() + range.lengthBytes(),
        ReadBalancingStrategy.UNIT_BYTES,
        (at, length) -> {
          SectorRange piece = SectorRange.coveringBytes(at, length);
          try (var _ = rangeLock.acquire(piece)) {
            for (SectorRange part : members.current().splitAtBadBlocks(BadBlockLog.of(piece))) {
              var _ = reconcileLocked(subsystem, part, true);
            }
          }
        });
  }

  /**
   * Reconciles the members in a locked range, and returns the checksums of the data that was
   * selected as correct.
   */
  private BlockChecksums reconcileLocked(
      ChecksumSubsystem subsystem, SectorRange range, boolean isResync) throws IOException {
    BlockChecksums selected = BlockChecksums.none(range);
    checksums
        .reconciler()
        .reconcile(
            subsystem,
            range,
            part -> chooseSource(members.current(), part),
            isResync,
            (offset, data) -> {
              BlockChecksums values = BlockChecksums.of(ChecksumKind.COMBINED, offset, data);
              for (long block = values.firstBlock(); block < values.endBlock(); block++) {
                selected.set(block, values.get(block));
              }
            });
    return selected;
  }

  private Result copyLocked(
      SectorRange range, Predicate<MirrorLeg> isTarget, ByteBuffer buffer, BlockChecksums expected)
      throws IOException {
    List<ParallelMemberIo.Failure> failures = List.of();
    Optional<ParallelMemberIo.Failure> unreadable = Optional.empty();
    Map<Member, BadBlockLog> overwritten;
    MemberSet set;
    MirrorLeg source;
    gate.enter();
    try {
      set = members.current();
      source = chooseSource(set, range).orElse(null);
      List<MirrorLeg> targets = targets(set, source, isTarget);
      if (targets.isEmpty()) {
        return Result.DONE;
      }
      List<SectorRange> sourceHoles =
          source != null && source.member().discardsToZeroes()
              ? ParallelMemberIo.holes(source, range)
              : List.of();
      if (sourceHoles.contains(range)) {
        if (expected.contradictsZeroes()) {
          return Result.NEEDS_RECONCILING;
        }
        failures = ParallelMemberIo.run(targets, leg -> zero(leg, range), io);
      } else if (source != null) {
        unreadable =
            ParallelMemberIo.attempt(source, leg -> leg.member().read(range.startBytes(), buffer));
        if (unreadable.isEmpty()) {
          if (expected.contradicts(range.startBytes(), buffer.flip())) {
            return Result.NEEDS_RECONCILING;
          }
          var writer = new SparseRangeWriter(range, buffer, sourceHoles);
          failures =
              ParallelMemberIo.run(
                  targets, leg -> writer.writeTo(leg, space.economy(leg.member().disk())), io);
        }
      }
      overwritten = overwrittenBadBlocks(targets, BadBlockLog.of(range));
    } finally {
      gate.exit();
    }
    if (source == null || unreadable.isPresent()) {
      return copyByPieces(range, isTarget, buffer.clear(), unreadable, set, expected);
    }
    return completeCopy(failures, overwritten);
  }

  /**
   * Returns, for each target member, the sectors in its bad-block log that the copy has
   * overwritten. The caller must have entered the {@code MemberIoQuiesceGate}.
   */
  private static Map<Member, BadBlockLog> overwrittenBadBlocks(
      List<MirrorLeg> targets, BadBlockLog sectors) {
    Map<Member, BadBlockLog> all = new LinkedHashMap<>();
    targets.forEach(leg -> all.put(leg.member(), leg.member().rewritableBadSectorsIn(sectors)));
    return all;
  }

  private Result completeCopy(
      List<ParallelMemberIo.Failure> failures, Map<Member, BadBlockLog> overwritten)
      throws IOException {
    if (!failures.isEmpty()) {
      failures.forEach(writes::failMember);
      return Result.MEMBERS_CHANGED;
    }
    members.clearBadBlocks(overwritten);
    return Result.DONE;
  }

  /**
   * Copies a range that cannot be read in full from any single member. Each segment of the range is
   * read from the member that normally serves reads of that segment. Nothing is written if the set
   * of members changes during the copy, because reads of a segment might then go to a different
   * member.
   *
   * @param unreadable the source's read error; empty if no member holds the whole range
   */
  private Result copyByPieces(
      SectorRange range,
      Predicate<MirrorLeg> isTarget,
      ByteBuffer buffer,
      Optional<ParallelMemberIo.Failure> unreadable,
      MemberSet set,
      BlockChecksums expected)
      throws IOException {
    buffer.limit((int) range.lengthBytes());
    MirrorLeg failedSource = unreadable.map(ParallelMemberIo.Failure::leg).orElse(null);
    BadBlockLog lost = BadBlockLog.EMPTY;
    List<MirrorLeg> candidates = targets(set, failedSource, isTarget);
    boolean canSalvage =
        !candidates.isEmpty()
            && candidates.stream().allMatch(leg -> canRecordBadBlocks(leg, range));
    if (canSalvage) {
      if (range.end() - range.start() > pieceSectors()) {
        return Result.UNREADABLE;
      }
      lost = repair.salvage(unreadable, range.startBytes(), buffer);
    } else if (unreadable.isPresent()) {
      repair.readInWindow(unreadable.get(), range.startBytes(), buffer);
    } else {
      repair.readPiecewise(range.startBytes(), buffer);
    }
    buffer.clear().limit((int) range.lengthBytes());
    if (lost.isEmpty() && expected.contradicts(range.startBytes(), buffer)) {
      return Result.NEEDS_RECONCILING;
    }
    List<ParallelMemberIo.Failure> failures = new ArrayList<>();
    BadBlockLog readable = BadBlockLog.of(range).without(lost);
    Map<Member, BadBlockLog> overwritten;
    List<MirrorLeg> targets;
    gate.enter();
    try {
      if (members.current() != set) {
        return Result.MEMBERS_CHANGED;
      }
      targets =
          targets(set, failedSource, isTarget).stream()
              .filter(leg ->
                  !canSalvage
                      || !isOnlyInSyncMember(
                          set, leg)) // The only in-sync member would just receive its own data.
              .toList();
      for (SectorRange part : readable.ranges()) {
        int at = (int) (part.startBytes() - range.startBytes());
        failures.addAll(writeToTargets(targets, part, buffer.slice(at, (int) part.lengthBytes())));
      }
      overwritten = overwrittenBadBlocks(targets, readable);
    } finally {
      gate.exit();
    }
    if (completeCopy(failures, overwritten) != Result.DONE) {
      return Result.MEMBERS_CHANGED;
    }
    for (MirrorLeg leg : targets) {
      if (leg.isInSync() && !leg.member().isFullyLogged(lost)) {
        throw new DeviceException(
            IoFailure.MEDIUM, "no member has a readable copy of sectors " + lost.ranges());
      }
    }
    return logBadBlocks(lost, targets) ? Result.DONE : Result.MEMBERS_CHANGED;
  }

  /**
   * Returns whether the range is already in the member's bad-block log or can be added to it. A
   * range can be added only while the member is being rebuilt.
   */
  private boolean canRecordBadBlocks(MirrorLeg leg, SectorRange range) {
    Member member = leg.member();
    return (leg.isRecovering() || !member.canRead(range.startBytes(), range.lengthBytes()))
        && canLog(member);
  }

  private boolean canLog(Member member) {
    Superblock own = member.superblock();
    return own.has(SuperblockFeature.CLUSTERED)
        ? member.allowTemporaryLog(areas.slotArea(own))
        : member.logsMissingData();
  }

  private static boolean isOnlyInSyncMember(MemberSet set, MirrorLeg leg) {
    return leg.isInSync() && set.inSync().size() == 1;
  }

  private List<MirrorLeg> targets(
      MemberSet set, @Nullable MirrorLeg source, Predicate<MirrorLeg> isTarget) {
    return set.writable().stream()
        .filter(leg -> source == null || leg.member() != source.member())
        .filter(isTarget)
        .filter(leg -> !members.isFailing(leg.member()))
        .toList();
  }

  /**
   * Returns the member from which to copy the range. The read policy chooses among the members that
   * have valid data for the whole range. If possible, this method avoids a member that has a late
   * write in the range. A late write is one that completed after this node's lease had expired.
   */
  private Optional<MirrorLeg> chooseSource(MemberSet set, SectorRange range) {
    Predicate<MirrorLeg> whole =
        leg ->
            !members.isFailing(leg.member())
                && leg.member().hasNoStoredBadBlocks(range.startBytes(), range.lengthBytes());
    return chooseReader(
            set, range, whole.and(leg -> !lateWrites.affects(leg.member().uuid(), range)))
        .or(() -> chooseReader(set, range, whole));
  }

  private Optional<MirrorLeg> chooseReader(
      MemberSet set, SectorRange range, Predicate<MirrorLeg> usable) {
    return policy.choose(set, range.startBytes() / ReadBalancingStrategy.UNIT_BYTES, false, usable);
  }

  private static void zero(MirrorLeg leg, SectorRange range) throws IOException {
    leg.member().writeZeroes(range.startBytes(), range.lengthBytes(), WriteOption.NONE);
  }

  private List<ParallelMemberIo.Failure> writeToTargets(
      List<MirrorLeg> targets, SectorRange range, ByteBuffer data) {
    return targets.isEmpty()
        ? List.of()
        : ParallelMemberIo.run(
            targets,
            leg -> leg.member().write(range.startBytes(), data.duplicate(), WriteOption.NONE),
            io);
  }

  /**
   * The ranges in which this node's late writes may have overwritten newer data, grouped by member.
   * A late write is a write that completed after the node's lease had expired. The first time that
   * an affected range is copied, the source is a member that had no late write in that range, if
   * there is one. From then on, the source is the member that serves reads, as on all other nodes
   * (invariant I10).
   *
   * <p>Threading: the rules of {@link ResyncRangeCopier} apply.
   */
  private static final class LateWriteRanges {
    private final Map<UUID, BadBlockLog> byMember = new HashMap<>();

    LateWriteRanges(Optional<LateWriteImpact> effects) {
      effects
          .filter(LateWriteImpact::takenOver)
          .ifPresent(lateWrites ->
              lateWrites
                  .data()
                  .asMap()
                  .forEach((member, sectors) ->
                      byMember.put(
                          member, BadBlockLog.of(sectors).alignedTo(BadBlocks.PIECE_SECTORS))));
    }

    /**
     * Splits the range wherever a late write begins or ends. A late write is one that completed
     * after its node's lease had expired. On any given member, each resulting part is either
     * entirely affected by late writes or not affected at all.
     */
    List<SectorRange> split(SectorRange range) {
      return BadBlockLog.of(range).splitBy(byMember.values());
    }

    /**
     * Returns whether the given member received a late write in the range. A late write is one that
     * completed after the writer's lease had expired.
     */
    boolean affects(UUID member, SectorRange range) {
      return byMember.getOrDefault(member, BadBlockLog.EMPTY).overlaps(range);
    }

    /** Records that all members now hold the same data in the range. */
    void markCopied(SectorRange range) {
      byMember.replaceAll((_, lateWrites) -> lateWrites.without(range));
    }
  }
}

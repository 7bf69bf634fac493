package io.mirrorctl.core.array;

import com.google.common.collect.Maps;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.integrity.BlockOverwriter;
import io.mirrorctl.core.array.internal.integrity.ChecksumIoInterceptor;
import io.mirrorctl.core.array.internal.integrity.ChecksumSubsystem;
import io.mirrorctl.core.array.internal.integrity.ChecksumVerifier;
import io.mirrorctl.core.array.internal.integrity.CommonHoles;
import io.mirrorctl.core.array.internal.integrity.ContentComparison;
import io.mirrorctl.core.array.internal.integrity.DamageSalvager;
import io.mirrorctl.core.array.internal.integrity.DifferenceResolver;
import io.mirrorctl.core.array.internal.integrity.MemberRangeBuffers;
import io.mirrorctl.core.array.internal.io.BadBlockRepair;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/**
 * The scrubber of an array, which compares a range across all in-sync members and verifies the
 * range's checksums. On request, the scrubber repairs the differences. It also computes a checksum
 * for each block that has no checksum and is identical on all members, and converts the checksums
 * of a converting array. The range is locked during the comparison, so the comparison never sees a
 * partial write.
 *
 * <p>Threading: thread-safe.
 */
public final class Scrubbing {
  private final MaxMemberSectorSize maxSectorSize;
  private final RangeLock rangeLock;
  private final MemberSetManager members;
  private final MemberRangeBuffers.Reader reader;
  private final BadBlockRepair badBlocks;
  private final ArrayChecksumManager checksums;
  private final CommonHoles holes;
  private final DifferenceResolver resolver;
  private final DamageSalvager salvager;

  Scrubbing(
      ReadBalancingStrategy policy,
      MaxMemberSectorSize maxSectorSize,
      MemberSetManager members,
      RangeLock rangeLock,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      MemberRangeBuffers.Reader reader,
      BadBlockRepair badBlocks,
      ArrayChecksumManager checksums,
      ChecksumIoInterceptor interceptor) {
    this.maxSectorSize = maxSectorSize;
    this.rangeLock = rangeLock;
    this.members = members;
    this.reader = reader;
    this.badBlocks = badBlocks;
    this.checksums = checksums;
    this.holes = new CommonHoles(members, reader.gate(), checksums);
    var overwriter = new BlockOverwriter(bitmap, writes, interceptor, checksums);
    this.resolver = new DifferenceResolver(overwriter, checksums.damage());
    this.salvager = new DamageSalvager(members, reader.gate(), policy, checksums, overwriter);
  }

  /**
   * The policy that determines whether a mismatch is repaired, and from which copy. Only {@link
   * Accept} changes a damaged block, which is one that matches its checksum on no member.
   */
  @Api
  public sealed interface Correction {
    /** Compares the members without repairing anything. */
    record Off() implements Correction {}

    /**
     * Repairs each block from a member whose data matches the block's checksum. If no member
     * matches the checksum, the block is compared but not repaired.
     */
    record Mend() implements Correction {}

    /**
     * Repairs each block from a copy that matches its checksum, or else from a strict majority of
     * the in-sync members. Ties stay unchanged, and the report counts them.
     */
    record Repair() implements Correction {}

    /** The earlier name of {@link Repair}, which it equals in effect. */
    record FromReader() implements Correction {}

    /**
     * Repairs from the member that the operator specifies. A block stays unchanged if a checksum or
     * a majority proves another copy.
     */
    record FromDiskUnlessRefuted(String disk) implements Correction {}

    /** Repairs from the member that the operator specifies, overriding checksums and majorities. */
    record FromDisk(String disk) implements Correction {}

    /**
     * Makes the blocks that are listed as damaged readable, and visits no others. Unless a copy
     * matches the checksum, the block gets a new checksum and is listed as uncertain, and a node
     * saves the copies that it loses in its state directory.
     *
     * @param disk the member whose copy is kept; by default, that of the majority, or else that of
     *     the member that serves reads
     * @param force whether to proceed while a member, which may hold the correct data, is missing
     */
    record Accept(Optional<String> disk, boolean force) implements Correction {
      /** Creates the default salvage, which needs all members. */
      public Accept() {
        this(Optional.empty(), false);
      }
    }

    /** Returns whether this correction is a repair rather than a check. */
    default boolean isRepair() {
      return !(this instanceof Off || this instanceof Mend);
    }
  }

  private static Optional<String> sourceDisk(Correction correction) {
    return switch (correction) {
      case Correction.FromDisk from -> Optional.of(from.disk());
      case Correction.FromDiskUnlessRefuted from -> Optional.of(from.disk());
      case Correction.Accept accept -> accept.disk();
      default -> Optional.empty();
    };
  }

  /** Returns the size of the array in sectors. */
  public long sizeSectors() {
    return members.current().sizeSectors();
  }

  /**
   * Returns the next range to check, starting at the given sector. The range ends at the next 1 MiB
   * boundary or at the end of the array. Its end is rounded up to a whole sector of the members.
   * The range is empty if the given sector is at the end of the array.
   */
  public SectorRange next(long from) {
    long size = sizeSectors();
    if (from >= size) {
      return new SectorRange(from, from);
    }
    long readUnit = ReadBalancingStrategy.UNIT_BYTES / SectorRange.SECTOR_BYTES;
    return roundUpToSector(new SectorRange(from, Math.min((from / readUnit + 1) * readUnit, size)));
  }

  private SectorRange roundUpToSector(SectorRange range) {
    return new SectorRange(
        range.start(),
        Math.ceilDiv(range.end(), maxSectorSize.sectors()) * maxSectorSize.sectors());
  }

  /**
   * Returns a range that starts at {@code from} and will be checked soon. The range can be longer
   * than {@code sectors}, because its end is rounded up as in {@link #next}.
   */
  public Optional<SectorRange> ahead(long from, long sectors) {
    long size = sizeSectors();
    if (from >= size) {
      return Optional.empty();
    }
    SectorRange last = next(Math.min(from + sectors, size) - 1);
    return Optional.of(new SectorRange(from, Math.max(from + 1, last.end())));
  }

  /** Returns the sector at which an interrupted check resumes, or 0 if the last check completed. */
  public long resumePosition() throws IOException {
    checksums.damage().refresh();
    long sector = checksums.damage().findings().checkPosition();
    return sector < sizeSectors()
        ? sector - sector % (ReadBalancingStrategy.UNIT_BYTES / SectorRange.SECTOR_BYTES)
        : 0;
  }

  /** Rejects a correction whose source is not an in-sync member. */
  public void validate(Correction correction) throws ArrayException {
    Optional<String> disk = sourceDisk(correction);
    if (disk.isPresent()
        && members.current().inSync().stream()
            .noneMatch(leg -> leg.member().disk().equals(disk.get()))) {
      throw ArrayException.failed(disk.get() + " is not an in-sync member");
    }
  }

  /**
   * Loads the damage that other nodes have recorded, which a repair needs, and rejects a salvage
   * that might give up the correct data.
   */
  public void prepare(Correction correction) throws IOException {
    if (correction.isRepair()) {
      checksums.damage().refresh();
    }
    if (correction instanceof Correction.Accept accept && !accept.force()) {
      salvager.checkNoMemberMissing();
    }
  }

  /**
   * Returns the next range that {@link Correction.Accept} has to visit, at or after a sector. The
   * range ends no later than the result of {@link #next} for its start.
   */
  public Optional<SectorRange> nextDamaged(long from) {
    return salvager.next(from).map(run -> run.intersection(next(run.start())));
  }

  /**
   * Returns the holes that all in-sync members have within a range; see {@link CommonHoles#find}.
   */
  public List<SectorRange> holes(SectorRange range) throws IOException {
    return holes.find(range);
  }

  /** Implements {@link ContentComparison#intactHoles} for callers outside the array. */
  public BadBlockLog intactHoles(SectorRange range) throws IOException {
    return new ContentComparison(holes, reader.io()).intactHoles(range);
  }

  /** Implements {@link ContentComparison#differingBlocks} for callers outside the array. */
  public BitSet differingBlocks(long offset, ByteBuffer wanted) throws IOException {
    return new ContentComparison(holes, reader.io()).differingBlocks(offset, wanted);
  }

  private interface RangeCheck {
    ScrubOutcome run(SectorRange range) throws IOException;
  }

  /**
   * Checks a range that was found to be a large hole, and records its checksums. If it is no longer
   * a hole, or if the checksums disagree, it is checked in ordinary steps.
   */
  private ScrubOutcome checkHole(SectorRange range, RangeCheck otherwise) throws IOException {
    try (var _ = rangeLock.acquire(range)) {
      Optional<BlockChecksums> expected = holes.confirm(range);
      if (expected.isPresent()) {
        checksums
            .subsystem()
            .ifPresent(subsystem ->
                checksums
                    .updater()
                    .recordComputed(
                        subsystem, range, BlockChecksums.ofZeroes(range), expected.get()));
        return ScrubOutcome.CLEAN;
      }
    }
    List<ScrubOutcome> steps = new ArrayList<>();
    for (SectorRange step = next(range.start()).intersection(range);
        !step.isEmpty();
        step = next(step.end()).intersection(range)) {
      steps.add(otherwise.run(step));
    }
    return ScrubOutcome.sum(steps);
  }

  /**
   * Checks one range.
   *
   * @return the ranges that differed before any correction, with their members
   */
  public List<Mismatch> check(SectorRange range, Correction correction) throws IOException {
    return scrub(range, correction).mismatches();
  }

  /** Checks one range, and also reports what a repair has done. */
  public ScrubOutcome scrub(SectorRange range, Correction correction) throws IOException {
    if (range.length() >= CommonHoles.MIN_SECTORS) {
      return checkHole(range, step -> scrub(step, correction));
    }
    try (var _ = rangeLock.acquire(range)) {
      if (correction instanceof Correction.Accept(Optional<String> disk, boolean force)) {
        return new ScrubOutcome(List.of(), 0, 0, salvager.salvage(range, disk, force));
      }
      if (correction.isRepair()) {
        badBlocks.run(range, sourceDisk(correction).orElse(null));
      }
      return checkParts(range, correction);
    }
  }

  /**
   * Computes checksums for the blocks in a range that have no checksum. Blocks that differ or
   * cannot be read get no checksum, and are not retried until the next check.
   *
   * @return the mismatches, as for {@link #check}
   */
  public List<Mismatch> fill(SectorRange range) throws IOException {
    if (range.length() >= CommonHoles.MIN_SECTORS) {
      return checkHole(range, step -> new ScrubOutcome(fill(step), 0, 0, 0)).mismatches();
    }
    try (var _ = rangeLock.acquire(range)) {
      List<Mismatch> mismatches = List.of();
      ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
      if (subsystem != null) {
        try {
          mismatches = checkParts(range, new Correction.Mend()).mismatches();
        } catch (DeviceException e) {
          if (e.failure() != IoFailure.MEDIUM) {
            throw e;
          }
        }
        checksums
            .updater()
            .recordComputed(subsystem, range, BlockChecksums.none(range), BlockChecksums.EMPTY);
      }
      return mismatches;
    }
  }

  private ScrubOutcome checkParts(SectorRange range, Correction correction) throws IOException {
    List<ScrubOutcome> parts = new ArrayList<>();
    // A member with larger sectors may have been added, and the array may end within one of its
    // sectors.
    for (SectorRange part :
        members.current().splitAtBadBlocks(BadBlockLog.of(roundUpToSector(range)))) {
      if (!hasSingleCopy(part)) {
        parts.add(checkLockedRange(part, correction));
      }
    }
    return ScrubOutcome.sum(parts);
  }

  /**
   * Returns whether the range has fewer than two valid copies to compare. The bad-block logs
   * determine which copies are valid.
   */
  private boolean hasSingleCopy(SectorRange part) {
    List<MirrorLeg> all = members.current().inSync();
    long validCopies =
        all.stream()
            .filter(leg -> leg.member().canRead(part.startBytes(), part.lengthBytes()))
            .count();
    return validCopies < 2 && all.size() > 1;
  }

  private ScrubOutcome checkLockedRange(SectorRange range, Correction correction)
      throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    BlockChecksums expected =
        subsystem == null ? BlockChecksums.EMPTY : subsystem.lookup().expected(range);
    try (MemberRangeBuffers copies = reader.read(range, !expected.contradictsZeroes())) {
      BlockChecksums common =
          subsystem == null
              ? BlockChecksums.EMPTY
              : copies.commonChecksums(subsystem.table().kind());
      boolean isAsExpected =
          expected.isEmpty() || (copies.areEqual() && !expected.contradicts(common));
      ChecksumVerifier.Evaluation evaluation =
          isAsExpected || (copies.areEqual() && copies.mismatches(expected).isEmpty())
              ? new ChecksumVerifier.Evaluation(BlockChecksums.EMPTY, new TreeMap<>())
              : subsystem.verifier().evaluate(copies);
      List<Mismatch> found =
          MismatchFinder.find(
              copies,
              Maps.filterKeys(
                  evaluation.wrong(), block -> !copies.isAmbiguous(block, evaluation.values())),
              sizeSectors());
      BlockChecksums values = evaluation.values();
      if (!evaluation.wrong().isEmpty() && mends(correction)) {
        subsystem.verifier().repair(copies, evaluation);
      } else if (subsystem != null && (!found.isEmpty() || checksums.damage().isListed(range))) {
        if (evaluation.wrong().isEmpty()) {
          values = subsystem.verifier().evaluate(copies).values();
        }
        subsystem.verifier().recordDamage(copies, values);
      }
      if (subsystem != null) {
        if (checksums.damage().isListed(range)) {
          // A new checksum would make damaged data look correct.
          checksums.damage().findings().damaged().ranges().forEach(common::clear);
        }
        checksums.updater().recordComputed(subsystem, range, common, expected);
        if (!isAsExpected) {
          checksums.updater().replaceWeakValues(subsystem, copies, expected);
        }
      }
      return correction.isRepair() && !found.isEmpty()
          ? resolve(copies, values, found, correction)
          : new ScrubOutcome(found, 0, 0, 0);
    }
  }

  /** Returns whether a correction rewrites every copy that a checksum proves wrong. */
  private static boolean mends(Correction correction) {
    return !(correction instanceof Correction.Off) && sourceDisk(correction).isEmpty();
  }

  /** Repairs the differences that remain in the copies. */
  private ScrubOutcome resolve(
      MemberRangeBuffers copies, BlockChecksums values, List<Mismatch> found, Correction correction)
      throws IOException {
    DifferenceResolver.Result result = resolver.resolve(copies, values, source(copies, correction));
    BadBlockLog left =
        MismatchFinder.differing(MismatchFinder.find(copies, Map.of(), sizeSectors()))
            .without(result.written());
    return new ScrubOutcome(
        found,
        MismatchFinder.differing(found).without(left).sectors(),
        left.intersection(result.undecided()).sectors(),
        0);
  }

  private boolean isBadOn(String disk, SectorRange range) {
    return members.current().inSync().stream()
        .map(MirrorLeg::member)
        .anyMatch(member ->
            member.disk().equals(disk) && !member.canRead(range.startBytes(), range.lengthBytes()));
  }

  /** Returns the member that the operator has chosen, unless the range is in its bad-block log. */
  private Optional<DifferenceResolver.Source> source(
      MemberRangeBuffers copies, Correction correction) throws ArrayException {
    Optional<String> disk = sourceDisk(correction).filter(name -> !isBadOn(name, copies.range()));
    if (disk.isEmpty()) {
      return Optional.empty();
    }
    for (MirrorLeg leg : copies.images().keySet()) {
      if (leg.member().disk().equals(disk.get())) {
        return Optional.of(
            new DifferenceResolver.Source(leg, correction instanceof Correction.FromDisk));
      }
    }
    throw ArrayException.failed(
        "sectors " + copies.range() + ": the member to repair from is not in sync");
  }
}

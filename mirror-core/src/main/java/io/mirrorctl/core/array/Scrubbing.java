package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.Maps;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.integrity.ChecksumIoInterceptor;
import io.mirrorctl.core.array.internal.integrity.ChecksumSubsystem;
import io.mirrorctl.core.array.internal.integrity.ChecksumVerifier;
import io.mirrorctl.core.array.internal.integrity.CommonHoles;
import io.mirrorctl.core.array.internal.integrity.ContentComparison;
import io.mirrorctl.core.array.internal.integrity.MemberRangeBuffers;
import io.mirrorctl.core.array.internal.io.BadBlockRepair;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.MirroredWriteOperation;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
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
  private final MemberWriteDispatcher writes;
  private final MemberSetManager members;
  private final MemberRangeBuffers.Reader reader;
  private final ChecksumIoInterceptor interceptor;
  private final BadBlockRepair badBlocks;
  private final ReadBalancingStrategy policy;
  private final WriteIntentBitmap bitmap;
  private final ArrayChecksumManager checksums;
  private final CommonHoles holes;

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
    this.writes = writes;
    this.members = members;
    this.reader = reader;
    this.interceptor = interceptor;
    this.badBlocks = badBlocks;
    this.policy = policy;
    this.bitmap = bitmap;
    this.checksums = checksums;
    this.holes = new CommonHoles(members, reader.gate(), checksums);
  }

  /** The policy that determines whether a mismatch is repaired, and from which copy. */
  public sealed interface Correction {
    /** Compares the members without repairing anything. */
    record Off() implements Correction {}

    /**
     * Repairs each block from a member whose data matches the block's checksum. If no member
     * matches the checksum, the block is compared but not repaired.
     */
    record Mend() implements Correction {}

    /**
     * Repairs a block like {@link Mend} if the checksums identify the correct copy. If they do not,
     * the block is repaired from the member from which clients read it, so that readers see no
     * change.
     */
    record FromReader() implements Correction {}

    /** Repairs from the member that the operator specifies, overriding the checksums. */
    record FromDisk(String disk) implements Correction {}

    /** Returns whether this correction makes all members identical. */
    default boolean isRepair() {
      return this instanceof FromReader || this instanceof FromDisk;
    }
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
    if (correction instanceof Correction.FromDisk from
        && members.current().inSync().stream()
            .noneMatch(leg -> leg.member().disk().equals(from.disk()))) {
      throw ArrayException.failed(from.disk() + " is not an in-sync member");
    }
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
    List<Mismatch> run(SectorRange range) throws IOException;
  }

  /**
   * Checks a range that was found to be a large hole, and records its checksums. If it is no longer
   * a hole, or if the checksums disagree, it is checked in ordinary steps.
   */
  private List<Mismatch> checkHole(SectorRange range, RangeCheck otherwise) throws IOException {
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
        return List.of();
      }
    }
    List<Mismatch> mismatches = new ArrayList<>();
    for (SectorRange step = next(range.start()).intersection(range);
        !step.isEmpty();
        step = next(step.end()).intersection(range)) {
      mismatches.addAll(otherwise.run(step));
    }
    return mismatches;
  }

  /**
   * Checks one range.
   *
   * @return the ranges that differed before any correction, with their members
   */
  public List<Mismatch> check(SectorRange range, Correction correction) throws IOException {
    if (range.length() >= CommonHoles.MIN_SECTORS) {
      return checkHole(range, step -> check(step, correction));
    }
    try (var _ = rangeLock.acquire(range)) {
      if (correction.isRepair()) {
        badBlocks.run(range, correction instanceof Correction.FromDisk from ? from.disk() : null);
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
      return checkHole(range, this::fill);
    }
    try (var _ = rangeLock.acquire(range)) {
      List<Mismatch> mismatches = List.of();
      ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
      if (subsystem != null) {
        try {
          mismatches = checkParts(range, new Correction.Mend());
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

  private List<Mismatch> checkParts(SectorRange range, Correction correction) throws IOException {
    List<Mismatch> mismatches = new ArrayList<>();
    // A member with larger sectors may have been added, and the array may end within one of its
    // sectors.
    for (SectorRange part :
        members.current().splitAtBadBlocks(BadBlockLog.of(roundUpToSector(range)))) {
      if (!hasSingleCopy(part)) {
        mismatches.addAll(checkLockedRange(part, correction));
      }
    }
    return mismatches;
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

  private List<Mismatch> checkLockedRange(SectorRange range, Correction correction)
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
          compare(
              copies,
              Maps.filterKeys(
                  evaluation.wrong(), block -> !copies.isAmbiguous(block, evaluation.values())));
      List<Mismatch> remaining = found;
      if (!evaluation.wrong().isEmpty()
          && (correction instanceof Correction.Mend
              || correction instanceof Correction.FromReader)) {
        subsystem.verifier().repair(copies, evaluation);
        remaining = compare(copies, copies.mismatches(evaluation.values()));
      } else if (subsystem != null && (!found.isEmpty() || checksums.damage().isListed(range))) {
        subsystem
            .verifier()
            .recordDamage(
                copies,
                evaluation.wrong().isEmpty()
                    ? subsystem.verifier().evaluate(copies).values()
                    : evaluation.values());
      }
      if (correction.isRepair() && !remaining.isEmpty()) {
        correct(range, remaining, copies.images(), correction);
        acceptDamage(range);
      } else if (subsystem != null) {
        if (correction.isRepair()) {
          acceptDamage(range);
        }
        if (checksums.damage().isListed(range)) {
          // A new checksum would make damaged data look correct.
          checksums.damage().findings().damaged().ranges().forEach(common::clear);
        }
        checksums.updater().recordComputed(subsystem, range, common, expected);
        if (!isAsExpected) {
          checksums.updater().replaceWeakValues(subsystem, copies, expected);
        }
      }
      return found;
    }
  }

  /**
   * Returns the sectors that differ between members, plus the sectors that hold the same wrong data
   * on all members.
   *
   * @param wrong the members that do not match their checksums, by block
   */
  private List<Mismatch> compare(
      MemberRangeBuffers copies, SortedMap<Long, List<MirrorLeg>> wrong) {
    List<Mismatch> found = new ArrayList<>();
    if (wrong.isEmpty() && copies.areEqual()) {
      return found;
    }
    SectorRange range = copies.range();
    for (long sector = range.start(); sector < Math.min(range.end(), sizeSectors()); sector++) {
      long block = sector * SectorRange.SECTOR_BYTES / ChecksumArea.BLOCK_BYTES;
      var next =
          new Mismatch(
              SectorRange.ofLength(sector, 1),
              groups(sector - range.start(), copies.images()),
              wrong.getOrDefault(block, List.of()).stream()
                  .map(leg -> leg.member().disk())
                  .collect(ImmutableList.toImmutableList()));
      if (next.differs() || next.isUnresolved()) {
        Optional<Mismatch> merged =
            found.isEmpty() ? Optional.empty() : found.getLast().joinedWith(next);
        merged.ifPresentOrElse(one -> found.set(found.size() - 1, one), () -> found.add(next));
      }
    }
    return found;
  }

  /**
   * Removes a repaired range from the record of damaged sectors. After a repair, the data in the
   * range is accepted as correct, whichever copy it came from.
   */
  private void acceptDamage(SectorRange range) {
    checksums.corruptionReporter().changeCounters().recordChange(range);
    if (checksums.damage().isListed(range)) {
      BadBlockLog all = BadBlockLog.of(range);
      checksums.damage().compared(all, all, BadBlockLog.EMPTY, BadBlockLog.EMPTY);
    }
  }

  private static ImmutableList<ImmutableList<String>> groups(
      long sector, Map<MirrorLeg, ByteBuffer> images) {
    Map<ByteBuffer, List<String>> groups = new LinkedHashMap<>();
    images.forEach((leg, image) ->
        groups
            .computeIfAbsent(sector(image, sector), _ -> new ArrayList<>())
            .add(leg.member().disk()));
    return groups.values().stream()
        .map(ImmutableList::copyOf)
        .collect(ImmutableList.toImmutableList());
  }

  private static ByteBuffer sector(ByteBuffer image, long sector) {
    return image.slice((int) sector * SectorRange.SECTOR_BYTES, SectorRange.SECTOR_BYTES);
  }

  private void correct(
      SectorRange range,
      List<Mismatch> mismatches,
      Map<MirrorLeg, ByteBuffer> images,
      Correction correction)
      throws IOException {
    MirrorLeg source = source(range, images, correction);
    SectorRange differing =
        new SectorRange(mismatches.getFirst().range().start(), mismatches.getLast().range().end());
    bitmap.startWrite(differing);
    boolean reachedAllMembers = false;
    try {
      ByteBuffer good = images.get(source);
      Runnable recordChecksums = interceptor.beforeWrite(range.startBytes(), good);
      ParallelMemberIo.LegOperation toOthers =
          leg -> {
            if (leg.member() != source.member()) {
              leg.member().write(range.startBytes(), good.duplicate(), WriteOption.NONE);
            }
          };
      writes
          .newWrite(range, MirroredWriteOperation.Durability.NONE, () -> {}, toOthers)
          .runUntilAcknowledgeable();
      recordChecksums.run();
      reachedAllMembers = true;
    } finally {
      bitmap.endWrite(differing, reachedAllMembers);
    }
  }

  private boolean isBadOn(String disk, SectorRange range) {
    return members.current().inSync().stream()
        .map(MirrorLeg::member)
        .anyMatch(member ->
            member.disk().equals(disk) && !member.canRead(range.startBytes(), range.lengthBytes()));
  }

  private MirrorLeg source(
      SectorRange range, Map<MirrorLeg, ByteBuffer> images, Correction correction)
      throws ArrayException {
    Optional<MirrorLeg> source =
        switch (correction) {
          case Correction.FromDisk from when !isBadOn(from.disk(), range) ->
              images.keySet().stream()
                  .filter(leg -> leg.member().disk().equals(from.disk()))
                  .findFirst();
          default ->
              policy.choose(
                  members.current(),
                  range.startBytes() / ReadBalancingStrategy.UNIT_BYTES,
                  !bitmap.isAnyNeeded(range),
                  leg -> images.containsKey(leg) && !members.isFailing(leg.member()));
        };
    return source.orElseThrow(() ->
        ArrayException.failed("sectors " + range + ": the member to repair from is not in sync"));
  }
}

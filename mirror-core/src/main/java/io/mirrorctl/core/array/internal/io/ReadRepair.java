package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.BadBlocks;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * The handler for a read that has failed on one member. The handler reads the data from another
 * member and rewrites the unreadable sectors. It then reads those sectors back to verify the
 * repair. The range stays locked during the repair, so that older data cannot overwrite a
 * concurrent write. A member is marked faulty if the repair fails, the member has had too many
 * errors, or the disk has disappeared. The last in-sync member is never marked faulty, and the
 * client receives the read error instead. On a read-only array nothing is repaired.
 */
public final class ReadRepair {
  private final RangeLock rangeLock;
  private final MemberWriteDispatcher writes;
  private final WriteIntentBitmap bitmap;
  private final Consumer<ArrayEvent> events;
  private final ClusterPort cluster;
  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final ArrayOptions options;
  private final MaxMemberSectorSize unit;

  private volatile Supplier<Optional<ReadRepairDataVerifier>> verifier = Optional::empty;

  public ReadRepair(
      ArrayOptions options,
      MaxMemberSectorSize unit,
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      RangeLock rangeLock,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      Consumer<ArrayEvent> events,
      ClusterPort cluster) {
    this.rangeLock = rangeLock;
    this.writes = writes;
    this.bitmap = bitmap;
    this.events = events;
    this.cluster = cluster;
    this.members = members;
    this.gate = gate;
    this.options = options;
    this.unit = unit;
  }

  /**
   * Sets the supplier of the {@code ReadRepairDataVerifier}, which checks data before a repair
   * writes it. A verifier exists only if the array currently has checksums.
   */
  public void setVerifier(Supplier<Optional<ReadRepairDataVerifier>> current) {
    verifier = current;
  }

  /**
   * Fills the buffer from a readable member, and repairs the failed member if possible.
   *
   * @param rangeHeld whether the caller has already locked the range. If this flag is true and the
   *     array is clustered, nothing is repaired, because another node may be copying the range.
   */
  void read(ParallelMemberIo.Failure failure, long offset, ByteBuffer into, boolean rangeHeld)
      throws IOException {
    if (rangeHeld) {
      readLocked(failure, offset, into, failure.leg().member(), !cluster.isShared());
      return;
    }
    SectorRange range = rangeToLock(offset, into.remaining());
    try (ClusterPort.Permit permit = cluster.beginRepair()) {
      try {
        // Suspend the other nodes' writes to the range, because the repair could otherwise
        // overwrite them with old data.
        permit.announce(List.of(ClusterPort.Window.of(range)));
        try (var _ = rangeLock.acquire(range)) {
          // If the range needs a resync, a write has failed in the meantime and the members may
          // differ.
          boolean same = !bitmap.isAnyNeeded(range);
          readLocked(failure, offset, into, same ? failure.leg().member() : null, true);
        }
      } finally {
        permit.announce(List.of());
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting to repair a read error");
    }
  }

  /**
   * Fills the buffer from a readable member. The caller must hold the range lock, and a resync
   * window that keeps other nodes from copying or writing the range.
   */
  public void readInWindow(ParallelMemberIo.Failure failure, long offset, ByteBuffer into)
      throws IOException {
    readLocked(failure, offset, into, failure.leg().member(), true);
  }

  /**
   * Fills the buffer with every sector of the range that at least one member can read. A sector
   * counts as unrecoverable only if the disks report medium errors. After any other kind of error,
   * a retry might still succeed.
   *
   * @param first the failure of the member that was tried first, if any
   * @return the sectors that no member can read
   */
  public BadBlockLog salvage(Optional<ParallelMemberIo.Failure> first, long offset, ByteBuffer into)
      throws IOException {
    var errors = new ReadErrors();
    if (first.isPresent()) {
      recordError(first.get(), errors);
    }
    Member preferredMember = first.map(failure -> failure.leg().member()).orElse(null);
    if (tryRead(offset, into.duplicate(), errors, preferredMember)) {
      return BadBlockLog.EMPTY;
    }
    BadBlockLog lost = BadBlockLog.EMPTY;
    int step = unit.bytes();
    for (int at = 0; at < into.remaining(); at += step) {
      if (!tryRead(offset + at, into.slice(into.position() + at, step), errors, preferredMember)) {
        lost = lost.union(BadBlockLog.of(SectorRange.coveringBytes(offset + at, step)));
      }
    }
    return lost;
  }

  /**
   * Returns the range to lock. A checksum can be verified only while its entire block is locked.
   */
  private SectorRange rangeToLock(long offset, int length) {
    SectorRange sectors = SectorRange.coveringBytes(offset, length);
    var array = new SectorRange(0, Math.max(sectors.end(), members.current().sizeSectors()));
    return verifier.get().isEmpty()
        ? sectors
        : SectorAlignmentAdapter.coveringBlocks(offset, length).intersection(array);
  }

  private boolean verifyRepairData(long offset, ByteBuffer data, Set<Member> unreadable)
      throws IOException {
    Optional<ReadRepairDataVerifier> current = verifier.get();
    return current.isEmpty()
        || unreadable.isEmpty()
        || current.get().verifyReplacement(offset, data, unreadable);
  }

  private boolean tryRead(long offset, ByteBuffer into, ReadErrors errors, Member preferredMember)
      throws IOException {
    try {
      readPiece(offset, into, errors, preferredMember, true);
      return true;
    } catch (UnreadableException e) {
      if (errors.hasNonMediumError
          || (e.lastFailure != null && !isResponsive(e.lastFailure.leg().member()))) {
        throw toCallerError(e);
      }
      return false;
    }
  }

  /**
   * Tests whether the disk is readable at all, by reading its superblock. If this read fails too,
   * the original read error might be unrelated to the requested sectors.
   */
  private boolean isResponsive(Member member) throws IOException {
    ByteBuffer superblock = ByteBuffer.allocate(BadBlocks.PIECE_BYTES);
    gate.enter();
    try {
      member
          .device()
          .read(member.superblock().superOffset() * SectorRange.SECTOR_BYTES, superblock);
      return true;
    } catch (DeviceException e) {
      return false;
    } finally {
      gate.exit();
    }
  }

  private void readLocked(
      ParallelMemberIo.Failure first,
      long offset,
      ByteBuffer into,
      Member preferredMember,
      boolean shouldRepair)
      throws IOException {
    var errors = new ReadErrors();
    recordError(first, errors);
    readPieces(offset, into, errors, preferredMember, shouldRepair);
  }

  private void recordError(ParallelMemberIo.Failure failure, ReadErrors errors) throws IOException {
    errors.add(failure);
    if (!failure.isMediumError()) {
      writes.failMember(failure);
      members.awaitFailuresRecorded();
    }
    if (!errors.counted.isEmpty()) {
      protectFailedDisks(errors.counted);
    }
  }

  /**
   * Keeps the failed disks from being overwritten automatically if the last in-sync member is among
   * the unreadable ones. The record is stored before the read continues, so that it survives a
   * crash.
   */
  private void protectFailedDisks(Set<Member> unreadable) throws IOException {
    List<MirrorLeg> left = members.readable();
    if (members.failureLog().isOpen()
        && left.size() == 1
        && unreadable.contains(left.getFirst().member())) {
      members.awaitFailuresRecorded();
      MemberSet set = members.current();
      if (set.inSync().size() == 1) {
        members.failureLog().recordSourceErrors(set);
      }
    }
  }

  /** The errors of one request. */
  private static final class ReadErrors {
    private final Set<Member> counted = new HashSet<>();

    /** Whether an error other than a medium error has occurred. */
    private boolean hasNonMediumError;

    void add(ParallelMemberIo.Failure failure) {
      hasNonMediumError |= DeviceException.kindOf(failure.cause()) != IoFailure.MEDIUM;
      if (failure.isMediumError() && counted.add(failure.leg().member())) {
        failure.leg().member().readErrors().incrementAndGet();
      }
    }
  }

  /** Signals that none of the remaining members can supply the data. */
  private static final class UnreadableException extends IOException {
    private static final long serialVersionUID = 1L;

    private final transient SectorRange range;
    private final transient ParallelMemberIo.@Nullable Failure lastFailure;

    UnreadableException(SectorRange range, ParallelMemberIo.@Nullable Failure lastFailure) {
      this.range = range;
      this.lastFailure = lastFailure;
    }
  }

  /**
   * Fills the buffer in segments of at most {@code BadBlocks.PIECE_BYTES}. Each segment is read
   * from the member that normally serves reads at that offset. The caller must hold both the range
   * lock and a resync window for the range.
   */
  public void readPiecewise(long offset, ByteBuffer into) throws IOException {
    readPieces(offset, into, new ReadErrors(), null, true);
  }

  /**
   * Reads a range in segments of at most {@code BadBlocks.PIECE_BYTES}.
   *
   * @param preferredMember the preferred member, or null for any member. Each segment is read from
   *     the preferred member if possible, so that a consistency check compares the data of that
   *     member.
   */
  private void readPieces(
      long offset, ByteBuffer into, ReadErrors errors, Member preferredMember, boolean shouldRepair)
      throws IOException {
    int start = into.position();
    int end = into.limit();
    while (into.position() < end) {
      long at = offset + into.position() - start;
      int piece =
          (int) Math.min(BadBlocks.PIECE_BYTES - at % BadBlocks.PIECE_BYTES, end - into.position());
      try {
        readPiece(at, into.slice(into.position(), piece), errors, preferredMember, shouldRepair);
      } catch (UnreadableException e) {
        throw toCallerError(e);
      }
      into.position(into.position() + piece);
    }
  }

  private void readPiece(
      long offset, ByteBuffer into, ReadErrors errors, Member preferredMember, boolean shouldRepair)
      throws IOException {
    Set<Member> unreadable = new LinkedHashSet<>();
    ParallelMemberIo.Failure failure =
        readOther(offset, into.duplicate(), unreadable, preferredMember, null);
    while (failure != null) {
      Member bad = failure.leg().member();
      unreadable.add(bad);
      recordError(failure, errors);
      if (failure.isCacheLoss()) {
        unreadable.remove(bad);
      }
      failure = readOther(offset, into.duplicate(), unreadable, preferredMember, failure);
    }
    if (shouldRepair && !options.readOnly() && verifyRepairData(offset, into, unreadable)) {
      repairAll(unreadable, offset, into.duplicate());
    }
    members.awaitFailuresRecorded();
  }

  /**
   * Reads from another member. Returns null if the buffer was filled, or the failure if this read
   * failed too.
   */
  private ParallelMemberIo.Failure readOther(
      long offset,
      ByteBuffer into,
      Set<Member> failed,
      Member preferredMember,
      ParallelMemberIo.Failure lastFailure)
      throws IOException {
    gate.enter();
    try {
      Predicate<MirrorLeg> readable =
          leg ->
              !failed.contains(leg.member())
                  && !members.isFailing(leg.member())
                  && leg.member().canRead(offset, into.remaining());
      MemberSet set = members.current();
      ReadBalancingStrategy policy = ReadBalancingStrategy.of(options.readPolicy());
      long unit = offset / ReadBalancingStrategy.UNIT_BYTES;
      Predicate<MirrorLeg> good =
          leg -> readable.test(leg) && leg.member().hasNoStoredBadBlocks(offset, into.remaining());
      Optional<MirrorLeg> other =
          set.inSync().stream()
              .filter(leg -> leg.member() == preferredMember && readable.test(leg))
              .findFirst()
              .or(() -> policy.choose(set, unit, false, good))
              .or(() -> policy.choose(set, unit, false, readable));
      if (other.isEmpty()) {
        throw new UnreadableException(
            SectorRange.coveringBytes(offset, into.remaining()), lastFailure);
      }
      return ParallelMemberIo.attempt(
              other.get(), leg -> leg.member().read(offset, into.duplicate()))
          .orElse(null);
    } finally {
      gate.exit();
    }
  }

  /** Returns the error to report to the caller of the read. */
  private IOException toCallerError(UnreadableException e) {
    ParallelMemberIo.Failure lastFailure = e.lastFailure;
    if (lastFailure == null) {
      return new DeviceException(
          IoFailure.MEDIUM, "sectors " + e.range + " cannot be read from any in-sync member");
    }
    events.accept(
        new ArrayEvent.ReadFailed(
            lastFailure.leg().member().disk(), e.range, lastFailure.cause().getMessage()));
    return lastFailure.isMediumError()
        ? new DeviceException(
            IoFailure.MEDIUM, lastFailure.cause().getMessage(), lastFailure.cause())
        : lastFailure.cause();
  }

  private void repairAll(Set<Member> failed, long offset, ByteBuffer good) throws IOException {
    for (Member member : failed) {
      gate.enter();
      ParallelMemberIo.Failure failure;
      try {
        failure = members.readable(member).map(leg -> repair(leg, offset, good)).orElse(null);
      } finally {
        gate.exit();
      }
      if (failure != null) {
        // Mark the range in the bitmap, so that the member receives this data if it is later
        // re-added.
        bitmap.markMissed(SectorRange.coveringBytes(offset, good.remaining()));
        writes.failMember(failure);
      }
    }
  }

  private ParallelMemberIo.Failure repair(MirrorLeg leg, long offset, ByteBuffer good) {
    Member member = leg.member();
    SectorRange range = SectorRange.coveringBytes(offset, good.remaining());
    int count = member.readErrors().get();
    if (count > options.maxReadErrors()) {
      return new ParallelMemberIo.Failure(
          leg,
          new DeviceException(
              IoFailure.MEDIUM,
              "%s: more than %d read errors, the last at sectors %s"
                  .formatted(member, options.maxReadErrors(), range)));
    }
    return ParallelMemberIo.attempt(leg, _ -> rewrite(member, range, good.duplicate(), count))
        .orElse(null);
  }

  /** Reads back data that was written, and throws an exception if the data differs. */
  static void verifyWritten(Member member, SectorRange range, ByteBuffer written)
      throws IOException {
    ByteBuffer readBack = ByteBuffer.allocate(written.remaining());
    try {
      member.read(range.startBytes(), readBack);
    } catch (DeviceException e) {
      throw e.failure() == IoFailure.MEDIUM ? member.recordReadBackFailure(range, e) : e;
    }
    if (!readBack.flip().equals(written)) {
      throw member.recordReadBackFailure(
          range,
          new DeviceException(
              IoFailure.MEDIUM,
              member + ": sectors " + range + " do not retain the data written to them"));
    }
  }

  private void rewrite(Member member, SectorRange range, ByteBuffer good, int count)
      throws IOException {
    overwrite(member, range, good);
    member.countCorrectedRead();
    events.accept(new ArrayEvent.ReadErrorCorrected(member.disk(), range, count));
  }

  /**
   * Durably overwrites a member's data with the correct data, and verifies the write by reading it
   * back.
   */
  public static void overwrite(Member member, SectorRange range, ByteBuffer good)
      throws IOException {
    member.write(range.startBytes(), good.duplicate(), WriteOption.ONLY_DURABLE);
    verifyWritten(member, range, good);
  }
}

package io.mirrorctl.core.array.internal.sync;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.SyncSpace;
import io.mirrorctl.core.array.SyncWork;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.integrity.ChecksumSubsystem;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.readd.DiskFailureCause;
import java.io.Closeable;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * One pass over an array from start to end. The pass copies the ranges that need a resync or
 * rebuild.
 *
 * <p>Threading: one thread.
 */
public final class SyncCopyPass {
  private final MemberWriteDispatcher writes;
  private final ClusterPort cluster;
  private final ResyncThreadCoordinator syncCoordinator;
  private final MemberSetManager members;
  private final ResyncRangeCopier copier;
  private final ArrayChecksumManager checksums;
  private final WriteIntentBitmap bitmap;
  private final long alignmentSectors;
  private final MemberSet initialSet;
  private final long initialLosses;
  private final long initialDeaths;
  private final List<MirrorLeg> rebuilding;
  private final long rebuildFrom;
  private final long sizeSectors;
  private final BitmapGeometry geometry;
  private final Map<Member, SyncSpace.Meter> meters = new HashMap<>();
  private long currentChunk = -1;
  private boolean chunkNeedsCopy;

  /**
   * Whether the current chunk needs a resync among the in-sync members, rather than only a copy to
   * rebuilding members.
   */
  private boolean chunkNeedsResync;

  /**
   * Whether the current chunk's checksums must be discarded after the chunk has been copied. The
   * checksums are discarded if the chunk had writes with an unknown outcome, as after a crash.
   */
  private boolean chunkHasUntrackedWrites;

  /** The end of the last checksum page that {@link #reconcileRestOfPages} has handled. */
  private long reconciledUpTo;

  /**
   * The next page of checksums to copy to the members that are being rebuilt, or -1 if all pages
   * have been copied.
   */
  private int nextChecksumPage;

  /**
   * Creates a pass.
   *
   * @param initialLosses the number of times that a member has lost or missed writes, read before
   *     the set of members
   * @param initialDeaths the count of node deaths, read before the set of members
   */
  public SyncCopyPass(
      MaxMemberSectorSize maxSectorSize,
      MemberSetManager members,
      ResyncThreadCoordinator syncCoordinator,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      ClusterPort cluster,
      ResyncRangeCopier copier,
      ArrayChecksumManager checksums,
      MemberSet initialSet,
      long initialLosses,
      long initialDeaths) {
    this.writes = writes;
    this.cluster = cluster;
    this.syncCoordinator = syncCoordinator;
    this.members = members;
    this.copier = copier;
    this.checksums = checksums;
    this.bitmap = bitmap;
    this.alignmentSectors = maxSectorSize.sectors();
    this.initialSet = initialSet;
    this.initialLosses = initialLosses;
    this.initialDeaths = initialDeaths;
    this.rebuilding =
        initialSet.recovering().stream().filter(leg -> !recoveryOf(leg).byBitmap()).toList();
    this.rebuildFrom =
        rebuilding.stream()
            .mapToLong(
                leg -> Math.max(recoveryOf(leg).recoveryOffset(), leg.member().resumeOffset()))
            .min()
            .orElse(Long.MAX_VALUE);
    this.sizeSectors = initialSet.sizeSectors();
    this.geometry = new BitmapGeometry(sizeSectors, bitmap.geometry().chunkBytes());
  }

  public SyncWork.Action action() {
    return initialSet.recovering().isEmpty() ? SyncWork.Action.RESYNC : SyncWork.Action.RECOVERY;
  }

  /** Returns the number of sectors between a position and the end of the pass. */
  public long sectorsAfter(long position) {
    return Math.max(0, sizeSectors - position);
  }

  /**
   * Returns the number of sectors that are currently known to need copying, from the given position
   * onward.
   */
  public long remainingSectors(long from) {
    long chunkSectors = geometry.chunkSectors();
    long rebuildSectors = Math.max(0, sizeSectors - Math.max(from, rebuildFrom));
    return Math.min(sizeSectors, Math.max(rebuildSectors, bitmap.neededChunks() * chunkSectors));
  }

  /**
   * Returns the next range at or after {@code from} that has to be copied. The range lies within
   * one chunk and within one read unit (a region that is read from a single member). The range is
   * widened to whole sectors of the members. This method also records in the bitmap that the chunks
   * before the range are finished.
   */
  public Optional<SectorRange> next(long from) {
    long at = from;
    if (currentChunk >= 0 && at >= geometry.chunkRange(currentChunk).end()) {
      endChunk(true);
    }
    if (at >= sizeSectors) {
      return Optional.empty();
    }
    long chunk = at / geometry.chunkSectors();
    if (chunk != currentChunk) {
      chunkNeedsCopy = bitmap.startSync(chunk);
      currentChunk = chunk;
      chunkNeedsResync =
          chunkNeedsCopy && (checksums.subsystem().isEmpty() || bitmap.mayDiffer(chunk));
      chunkHasUntrackedWrites =
          chunkNeedsCopy && bitmap.hasUntrackedWrites(geometry.chunkRange(chunk));
    }
    if (!chunkNeedsCopy) {
      at = firstSectorToCopy(chunk, at);
      if (at < 0) {
        endChunk(true);
        return Optional.empty();
      }
      if (at / geometry.chunkSectors() != chunk) {
        endChunk(true);
        return next(at);
      }
    }
    return Optional.of(alignedRange(at, endOfRange(at)));
  }

  private long endOfRange(long at) {
    long readUnit = ReadBalancingStrategy.UNIT_BYTES / SectorRange.SECTOR_BYTES;
    long chunkEnd = geometry.chunkRange(at / geometry.chunkSectors()).end();
    return Math.min((at / readUnit + 1) * readUnit, chunkEnd);
  }

  private SectorRange alignedRange(long start, long end) {
    return new SectorRange(
        start / alignmentSectors * alignmentSectors,
        Math.ceilDiv(end, alignmentSectors) * alignmentSectors);
  }

  /**
   * Returns the next contiguous run of sectors that is known to need copying, searching forward
   * from {@code from}. The run ends when its length reaches {@code sectors}, or at a sector that
   * needs no copying. The run is then extended so that it ends on a boundary between the ranges
   * that {@link #next} returns.
   */
  public Optional<SectorRange> lookAhead(long from, long sectors) {
    long start = lookAheadStart(from);
    if (start >= sizeSectors) {
      return Optional.empty();
    }
    long end = start;
    while (end < sizeSectors && end - start < sectors && needsCopy(end)) {
      end = endOfRange(end);
    }
    return Optional.of(alignedRange(start, end));
  }

  private long lookAheadStart(long from) {
    if (from >= sizeSectors || needsCopy(from)) {
      return from;
    }
    long first = firstSectorToCopy(from / geometry.chunkSectors(), from);
    return first < 0 ? sizeSectors : first;
  }

  private boolean needsCopy(long sector) {
    long chunk = sector / geometry.chunkSectors();
    return sector >= rebuildFrom
        || (chunk == currentChunk
            ? chunkNeedsCopy
            : bitmap.isAnyNeeded(geometry.chunkRange(chunk)));
  }

  /**
   * Extends a range that {@link #next} returned to the end of its chunk. All of the result has to
   * be copied, so {@link #copy} accepts any part with which it begins.
   */
  public SectorRange restOfChunk(SectorRange range) {
    return new SectorRange(range.start(), geometry.chunkRange(currentChunk).end());
  }

  /**
   * Returns whether this range is the last one in its chunk. If so, the next range belongs to a new
   * batch.
   */
  public boolean endsChunk(SectorRange range) {
    return range.end() >= geometry.chunkRange(currentChunk).end();
  }

  /**
   * Returns the first sector at or after the given position that has to be copied, or -1 if there
   * is none. The bitmap search starts after the given chunk, which the caller has already checked.
   */
  private long firstSectorToCopy(long chunk, long at) {
    OptionalLong needed = bitmap.nextNeeded(chunk + 1);
    long byBitmap =
        needed.isEmpty() || needed.getAsLong() >= geometry.chunks()
            ? Long.MAX_VALUE
            : geometry.chunkRange(needed.getAsLong()).start();
    long byOffset = rebuildFrom == Long.MAX_VALUE ? Long.MAX_VALUE : Math.max(at, rebuildFrom);
    long first = Math.min(byBitmap, byOffset);
    return first >= sizeSectors ? -1 : first;
  }

  /**
   * Checks that the members that are being rebuilt have space for the next step, and fails one that
   * does not. A resync is never refused, because the in-sync members must become identical.
   *
   * @param from the first sector of the step
   * @param bytes the most that the step writes
   * @param windows is closed before any wait
   * @return false if the pass has to restart
   */
  public boolean claimSpace(long from, long bytes, Closeable windows) throws IOException {
    for (MirrorLeg leg : initialSet.recovering()) {
      SyncSpace.Meter meter = meterOf(leg);
      Optional<String> refusal =
          meter == null
              ? Optional.empty()
              : meter.refusal(bytes, remainingSectors(from) * SectorRange.SECTOR_BYTES, windows);
      if (refusal.isPresent()) {
        windows.close();
        stopRecovery(leg.member()::equals, DiskFailureCause.NO_SPACE, refusal.get());
        return false;
      }
    }
    return true;
  }

  private SyncSpace.@Nullable Meter meterOf(MirrorLeg leg) {
    return meters.computeIfAbsent(
        leg.member(),
        member -> copier.space().meter(member.disk(), recoveryOf(leg).byBitmap()).orElse(null));
  }

  /** Returns whether a member that is being rebuilt may lack the space for this pass. */
  public boolean isSpaceTight() throws IOException {
    boolean isTight = false;
    for (MirrorLeg leg : initialSet.recovering()) {
      SyncSpace.Meter meter = meterOf(leg);
      isTight |= meter != null && meter.isTight(remainingSectors(0) * SectorRange.SECTOR_BYTES);
    }
    return isTight;
  }

  /** Returns whether {@link #trim} may free storage in a range. This needs no resync window. */
  public boolean mayTrim(SectorRange range) throws IOException {
    return copier.mayTrim(range, lacks(range));
  }

  /**
   * Frees the storage of the members that are being rebuilt where the in-sync members have holes.
   * The caller holds a resync window. The range still has to be copied.
   */
  public void trim(SectorRange range) throws IOException {
    copier.trim(range, lacks(range));
  }

  /** A member that is catching up can have the only good copy of a chunk that it has not missed. */
  private Predicate<MirrorLeg> lacks(SectorRange range) {
    return leg ->
        leg.state() instanceof MemberState.Recovering recovery
            && (bitmap.isAnyNeeded(range)
                || (!recovery.byBitmap() && recovery.recoveryOffset() < range.end()));
  }

  /**
   * Copies one range that {@link #next} returned.
   *
   * @return false if the set of members has changed and the pass has to restart
   */
  public boolean copy(SectorRange range) throws IOException {
    boolean dirty = chunkNeedsCopy;
    boolean isResync = chunkNeedsResync;
    if (chunkHasUntrackedWrites && endsChunk(range)) {
      reconcileRestOfPages();
    }
    boolean done =
        copier.copy(
            range,
            leg ->
                isResync
                    || (dirty && !leg.isInSync())
                    || (leg.state() instanceof MemberState.Recovering r
                        && !r.byBitmap()
                        && r.recoveryOffset() < range.end()),
            this::isCurrent);
    return done && isCurrent();
  }

  /**
   * Resolves mismatches in the neighboring sectors that share a checksum page with the current
   * chunk. Checksums are discarded a whole page at a time, so the checksums of the neighboring
   * sectors cannot be used after this step. A shared array skips this step, because those sectors
   * lie outside the resync window and other nodes may be writing to them. Mismatches in those
   * sectors are then reported later instead of being resolved.
   */
  private void reconcileRestOfPages() throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null || cluster.isShared()) {
      return;
    }
    SectorRange chunk = geometry.chunkRange(currentChunk);
    for (int page = subsystem.area().firstPage(chunk);
        page < subsystem.area().endPage(chunk);
        page++) {
      SectorRange sectors = subsystem.area().rangeOf(page);
      if (sectors.end() > reconciledUpTo) {
        for (SectorRange rest : BadBlockLog.of(sectors).without(chunk).ranges()) {
          copier.reconcile(subsystem, rest);
        }
        reconciledUpTo = sectors.end();
      }
    }
  }

  /**
   * Returns whether the pass can continue. The result is false if the pass is paused, a membership
   * change is pending, or the members have changed since the pass began. A rebuild also ends when a
   * node has died, because the next pass has to copy the dirty chunks again.
   */
  public boolean isCurrent() {
    return !syncCoordinator.isSuspended()
        && !members.hasPendingFailures()
        && hasSameLegs(members.current())
        && (action() == SyncWork.Action.RESYNC || cluster.deaths() == initialDeaths);
  }

  /**
   * Returns whether the members and their states are unchanged since the resync pass began. The
   * result is also false if a member has lost writes, even if that member's state appears
   * unchanged.
   */
  private boolean hasSameLegs(MemberSet current) {
    if (current.legs().size() != initialSet.legs().size()
        || current.sizeSectors() != sizeSectors
        || members.losses() != initialLosses) {
      return false;
    }
    return current.legs().stream()
        .allMatch(leg ->
            initialSet
                .find(leg.member())
                .filter(was -> was.state().getClass() == leg.state().getClass())
                .isPresent());
  }

  /**
   * Returns whether the given sector is at or beyond the end of the pass, in which case the next
   * step is {@link #finish}.
   */
  public boolean isAtEnd(long position) {
    return position >= sizeSectors;
  }

  /**
   * Records on disk that everything below the given sector has been copied. The position must not
   * be the end of the array. If the end of the array were recorded as the recovery offset, the
   * rebuilding member would appear to be fully in sync after a crash.
   */
  public void checkpoint(long position) throws IOException {
    Invariant.check(!isAtEnd(position), "a checkpoint at the end, sector %d", position);
    if (rebuilding.isEmpty()) {
      return;
    }
    writes.flushWritableMembers();
    members.change(current -> hasSameLegs(current) ? withOffsets(current, position) : current);
  }

  private MemberSet withOffsets(MemberSet current, long position) {
    MemberSet next = current;
    for (MirrorLeg leg : rebuilding) {
      if (current.find(leg.member()).orElse(leg).state() instanceof MemberState.Recovering r
          && r.recoveryOffset() < position) {
        next =
            next.with(
                leg.member(),
                l -> l.with(new MemberState.Recovering(position, false, r.replacement())));
      }
    }
    return next;
  }

  /**
   * Copies the next checksum pages to the members that are being rebuilt. The checksums are copied
   * after the data.
   *
   * @return whether more pages remain, in which case {@link #finish} has to wait
   */
  public boolean copyChecksums() throws IOException {
    if (action() != SyncWork.Action.RECOVERY || nextChecksumPage < 0) {
      return false;
    }
    nextChecksumPage = checksums.copyToRebuildingMembers(nextChecksumPage);
    return nextChecksumPage >= 0;
  }

  /**
   * Completes the pass. Flushes the copied data, and marks the rebuilt members as in sync.
   *
   * @return false if another pass is needed, because chunks became dirty or the members changed
   */
  public boolean finish() throws IOException {
    endChunk(true);
    try {
      return activateIfDone();
    } finally {
      syncCoordinator.endPass();
    }
  }

  private boolean activateIfDone() throws IOException {
    writes.flushWritableMembers();
    List<Member> rebuilt = initialSet.recovering().stream().map(MirrorLeg::member).toList();
    if (rebuilt.isEmpty()) {
      return bitmap.neededChunks() == 0;
    }
    checksums.damage().replicate();
    boolean[] activated = {false};
    members.change(current -> {
      // If any of these checks fails, there may be new dirty chunks that were not copied.
      activated[0] =
          hasSameLegs(current) && bitmap.neededChunks() == 0 && cluster.deaths() == initialDeaths;
      return activated[0] ? activate(current, rebuilt) : current;
    });
    return activated[0];
  }

  /** Ends the pass early. The chunk that was being copied still needs a resync. */
  public void abort() {
    endChunk(false);
    syncCoordinator.endPass();
  }

  /**
   * Skips the rest of the current chunk, which still needs a resync.
   *
   * @return the first sector after the chunk
   */
  public long skipChunk() {
    long end = geometry.chunkRange(currentChunk).end();
    endChunk(false);
    return end;
  }

  /**
   * Fails the members that are being rebuilt. Called when the source member cannot be read and no
   * other member has the data.
   */
  public void failRebuild(IOException cause) throws IOException {
    stopRecovery(_ -> true, DiskFailureCause.SOURCE_ERRORS, String.valueOf(cause.getMessage()));
  }

  private void stopRecovery(Predicate<Member> isAffected, DiskFailureCause cause, String reason)
      throws IOException {
    endChunk(false);
    members.change(current -> {
      var stopped = new MemberState.Faulty("recovery stopped: " + reason);
      MemberSet next = current;
      for (MirrorLeg leg : current.recovering()) {
        if (isAffected.test(leg.member())) {
          leg.member().recordFailureCause(cause);
          next = next.with(leg.member(), l -> l.with(stopped));
        }
      }
      return next;
    });
  }

  private void endChunk(boolean copied) {
    if (currentChunk >= 0) {
      if (copied && chunkHasUntrackedWrites) {
        discardChecksums(currentChunk);
      }
      bitmap.endSync(currentChunk, copied);
      currentChunk = -1;
    }
  }

  private void discardChecksums(long chunk) {
    checksums.discardChecksums(geometry.chunkRange(chunk));
    checksums
        .subsystem()
        .ifPresent(subsystem ->
            checksums.reconciler().setBlank(subsystem, geometry.chunkRange(chunk), false));
  }

  private static MemberSet activate(MemberSet current, List<Member> rebuilt) {
    List<MirrorLeg> legs = new ArrayList<>();
    for (MirrorLeg leg : current.legs()) {
      boolean done = leg.isRecovering() && rebuilt.contains(leg.member());
      legs.add(
          isReplaced(leg, current, rebuilt)
              ? leg.with(MemberState.Faulty.REPLACED)
              : done ? leg.with(new MemberState.InSync()) : leg);
    }
    return current.withLegs(ImmutableList.copyOf(legs));
  }

  /**
   * Returns whether a replacement disk has finished rebuilding and takes over the given member's
   * role. The member that is replaced need not be in sync: if it lost writes while the replacement
   * was being rebuilt, it is being rebuilt too.
   */
  private static boolean isReplaced(MirrorLeg leg, MemberSet current, List<Member> rebuilt) {
    return leg.receivesWrites()
        && current.legs().stream()
            .anyMatch(other ->
                other.member() != leg.member()
                    && other.role() == leg.role()
                    && rebuilt.contains(other.member())
                    && other.state() instanceof MemberState.Recovering r
                    && r.replacement());
  }

  private static MemberState.Recovering recoveryOf(MirrorLeg leg) {
    return (MemberState.Recovering) leg.state();
  }
}

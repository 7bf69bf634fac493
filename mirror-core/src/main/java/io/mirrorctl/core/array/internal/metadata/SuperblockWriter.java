package io.mirrorctl.core.array.internal.metadata;

import static java.util.Objects.requireNonNull;
import static java.util.stream.Collectors.partitioningBy;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BadBlockLogLayout;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.DataFlags;
import io.mirrorctl.core.format.RebuildResumePoint;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockExtension;
import io.mirrorctl.core.format.SuperblockFeature;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The component that writes the superblocks to all members except faulty ones. The array-wide
 * fields are the same on each member, and are durable before a write method returns (invariant I5).
 */
public final class SuperblockWriter {
  /**
   * A listener that is notified of a resize, so that it can move metadata whose location depends on
   * the array size. Both methods are called while I/O is paused.
   */
  public interface ResizeListener {
    /**
     * Called during a resize, before the new array size is written to the superblocks. Returns the
     * members that failed.
     */
    List<ParallelMemberIo.Failure> beforeResize(MemberSet next);

    /** Called when this node has switched to the new array size. */
    void afterResize();

    /** Returns whether this listener moves the checksum area. */
    boolean movesChecksums();
  }

  private final Env env;
  private volatile Optional<ResizeListener> resizeListener = Optional.empty();
  private volatile SectorSize sectorSize;
  private volatile BitmapKind kind;
  private volatile Optional<BitmapReplacement> bitmapChange = Optional.empty();
  private volatile boolean keepsRedo;
  private volatile Optional<ChecksumArea> checksumArea = Optional.empty();

  /**
   * Whether the superblocks must record checksums as enabled, even if the array is not updating
   * checksums at the moment.
   */
  private volatile boolean checksumsPending;

  /**
   * The resync offset to record in the superblocks, which is the number of sectors known to be in
   * sync. The value is {@code MAX_SECTOR} when the array is clean, and 0 while the array can
   * receive writes.
   */
  private volatile long resyncOffset;

  public SuperblockWriter(BitmapKind kind, SectorSize sectorSize, Env env) {
    this.kind = kind;
    this.sectorSize = sectorSize;
    this.env = env;
  }

  /** Returns the bitmap that must be written to the members before their superblocks, if any. */
  Optional<BitmapReplacement> bitmapChange() {
    return bitmapChange;
  }

  /** Sets the value of {@link Superblock#keepsRedo} that all superblocks record from now on. */
  public void setKeepsRedo(boolean value) {
    keepsRedo = value;
  }

  /**
   * Sets the checksum area. Later superblock writes set {@link Superblock#keepsChecksums} if the
   * area is present, and clear it otherwise.
   */
  public void setChecksumArea(Optional<ChecksumArea> area) {
    checksumArea = area;
  }

  public void resizeListener(Optional<ResizeListener> listener) {
    resizeListener = listener;
  }

  /**
   * Returns the resize listener, if one is set and the array size differs between the two member
   * sets.
   */
  public Optional<ResizeListener> resizeListener(MemberSet before, MemberSet next) {
    return resizeListener.filter(_ -> before.sizeSectors() != next.sizeSectors());
  }

  /** Sets the bitmap that later superblock writes will record. */
  public void changeBitmap(BitmapReplacement change) {
    kind = change.kind();
    bitmapChange = Optional.of(change);
  }

  /** Sets the sector size that all superblocks record from now on. */
  public void sectorSize(SectorSize size) {
    sectorSize = size;
  }

  /**
   * Sets whether checksums are pending. Checksums are pending when they are enabled but the array
   * might not currently be updating them. While checksums are pending, the superblocks keep the
   * {@link SuperblockExtension#expectsChecksums} flag even if there is no checksum area. Without
   * the flag, a crash could silently disable checksums.
   */
  public void setChecksumsPending(boolean pending) {
    checksumsPending = pending;
  }

  public boolean areChecksumsPending() {
    return checksumsPending;
  }

  /**
   * Returns the creation time to write, without the microseconds that earlier releases stored.
   *
   * <p>The mdadm tool refuses to assemble disks whose creation times differ. The superblock of a
   * missing or faulty member cannot be updated, so the microseconds are kept as long as the array
   * has such a member. However, if the microseconds have already been removed from one member's
   * superblock, they are removed from all the other superblocks too.
   */
  private static long ctime(Superblock own, MemberSet set) {
    long seconds = own.ctimeSeconds();
    boolean allWritable = !set.isDegraded() && set.legs().stream().noneMatch(MirrorLeg::isFaulty);
    boolean anyTruncated =
        set.legs().stream().anyMatch(leg -> leg.member().superblock().ctime() == seconds);
    return allWritable || anyTruncated ? seconds : own.ctime();
  }

  public void resyncOffset(long sectors) {
    resyncOffset = sectors;
  }

  long resyncOffset() {
    return resyncOffset;
  }

  /**
   * Updates any outdated event counts on the members that are about to be rebuilt. The update is
   * needed because the next {@link #write} lists these members as active. An active member with a
   * low event count would look stale.
   */
  public List<ParallelMemberIo.Failure> catchUpEventCounts(MemberSet set) {
    Superblock newest = newest(set);
    List<MirrorLeg> behind =
        set.legs().stream().filter(leg -> leg.isRecovering() && isBehind(leg, newest)).toList();
    return ParallelMemberIo.run(
        behind, leg -> writeOne(leg, interimSuperblock(leg, newest)), env.io());
  }

  /**
   * Writes the superblocks, starting with the in-sync members. If all writes to in-sync members
   * fail, this method skips the spares and the rebuilding members. A higher event count on a spare
   * or a rebuilding member would make the in-sync members look stale.
   *
   * <p>Among the in-sync members, those whose event count is behind are written first. With this
   * order, the members' event counts never differ by more than one, even if this node dies between
   * two writes. A member whose event count is two lower than the others' would be treated as stale.
   * If several members are behind, this method first raises their event counts to match the other
   * members.
   *
   * @param before the member set that the superblocks record now
   * @param twoPhase whether a call to {@link #finalizeRemovals} follows. If true, the superblocks
   *     of the in-sync members only mark the departing members as leaving. The array cannot yet
   *     start without a member that is only marked as leaving
   */
  public List<ParallelMemberIo.Failure> write(MemberSet before, MemberSet set, boolean twoPhase) {
    keepCheckpoints(before, set);
    ImmutableIntArray roles = roles(before, set);
    ParallelMemberIo.LegOperation inSync =
        leg -> writeInSync(leg, buildSuperblock(leg, set, roles), twoPhase);
    Superblock newest = newest(set);
    Map<Boolean, List<MirrorLeg>> byBehind =
        set.inSync().stream().collect(partitioningBy(leg -> isBehind(leg, newest)));
    List<MirrorLeg> behind = requireNonNull(byBehind.get(true));
    List<ParallelMemberIo.Failure> failures =
        behind.size() < 2 ? List.of() : updateLaggingMembers(before, set, behind, newest);
    if (failures.isEmpty()) {
      failures = ParallelMemberIo.run(behind, inSync, env.io());
    }
    if (failures.isEmpty()) {
      failures = ParallelMemberIo.run(requireNonNull(byBehind.get(false)), inSync, env.io());
    }
    List<MirrorLeg> others =
        set.legs().stream().filter(leg -> !leg.isFaulty() && !leg.isInSync()).toList();
    return failures.isEmpty()
        ? ParallelMemberIo.run(
            others, leg -> writeOne(leg, buildSuperblock(leg, set, roles)), env.io())
        : failures;
  }

  /**
   * Keeps the progress of each full rebuild that restarts because its member has lost unflushed
   * writes. The checkpoint was flushed, and the bitmap covers every later write below it.
   */
  private void keepCheckpoints(MemberSet before, MemberSet set) {
    for (MirrorLeg leg : before.recovering()) {
      Member member = leg.member();
      if (kind != BitmapKind.NONE
          && leg.state() instanceof MemberState.Recovering old
          && !old.replacement()
          && set.find(member).orElse(leg).state() instanceof MemberState.Recovering now
          && now.recoveryOffset() < old.recoveryOffset()) {
        member.resumeOffset(Math.max(member.resumeOffset(), old.recoveryOffset()));
      }
    }
  }

  /**
   * Gives the members whose event count is behind the event count, the roles and the size of the
   * newest superblock, because one event count must stand for one set of members (invariant I5).
   * The set {@code before} cannot supply them: it may predate that superblock, or lack a disk that
   * the superblock lists. A member to which that superblock gives no role is skipped, so that its
   * own superblock still shows that it has data.
   */
  private List<ParallelMemberIo.Failure> updateLaggingMembers(
      MemberSet before, MemberSet set, List<MirrorLeg> behind, Superblock newest) {
    MemberSet recorded =
        new MemberSet(
            before.legs(),
            newest.raidDisks(),
            newest.size(),
            newest.events(),
            DataFlags.of(newest));
    long leaving = stillLeaving(newest, set);
    return ParallelMemberIo.run(
        behind.stream()
            .filter(leg -> newest.roleOf(leg.member().devNumber()) < newest.raidDisks())
            .toList(),
        leg -> {
          MirrorLeg now = recorded.find(leg.member()).orElse(leg);
          // A member that is being rebuilt has no room for the leaving flags.
          writeOne(
              leg,
              now.isRecovering()
                  ? buildSuperblock(now, recorded, newest.settled().devRoles())
                  : buildSuperblock(now, recorded, newest.devRoles()).toBuilder()
                      .recoveryOffset(leaving)
                      .build());
        },
        env.io());
  }

  /** Returns the leaving flags of a superblock, except those of members that the set retains. */
  private static long stillLeaving(Superblock newest, MemberSet set) {
    long leaving = newest.isSettled() ? 0 : newest.recoveryOffset();
    for (MirrorLeg leg : set.writable()) {
      int number = leg.member().devNumber();
      if (newest.isLeaving(number)) {
        leaving &= ~(1L << number);
      }
    }
    return leaving;
  }

  private static void writeInSync(MirrorLeg leg, Superblock next, boolean twoPhase)
      throws IOException {
    // No member is marked as leaving when the clustered bitmap is being removed.
    boolean markLeaving = twoPhase && next.has(SuperblockFeature.CLUSTERED);
    writeOne(leg, markLeaving ? withLeavingFlags(leg.member().superblock(), next) : next);
  }

  private static Superblock newest(MemberSet set) {
    return set.inSync().stream()
        .map(leg -> leg.member().superblock())
        .max(Comparator.comparingLong(Superblock::events))
        .orElseThrow();
  }

  private static boolean isBehind(MirrorLeg leg, Superblock newest) {
    return leg.member().superblock().events() < newest.events();
  }

  /**
   * Returns the interim superblock for a member that is to be rebuilt, which stays in place until
   * the other members' superblocks list the member as active. It has their roles, so it usually
   * gives the disk none, and its recovery offset is 0. No program can therefore mistake the disk
   * for a complete member. It also records the extent of the rebuild, so that an interrupted re-add
   * can be repeated; see {@link io.mirrorctl.core.array.internal.member.CandidateDisk#of}.
   */
  private static Superblock interimSuperblock(MirrorLeg leg, Superblock newest) {
    Member member = leg.member();
    var state = (MemberState.Recovering) leg.state();
    Superblock.Builder next =
        member.superblock().toBuilder()
            .events(newest.events())
            .raidDisks(newest.raidDisks())
            .devRoles(newest.settled().devRoles())
            .without(SuperblockFeature.RECOVERY_BITMAP)
            .without(SuperblockFeature.REPLACEMENT)
            .with(SuperblockFeature.RECOVERY_OFFSET)
            .recoveryOffset(0);
    // With the newest event count, this superblock may be the one that decides at the next start.
    DataFlags.of(newest).applyTo(next);
    if (state.replacement()) {
      next.with(SuperblockFeature.REPLACEMENT);
    } else if (state.byBitmap()) {
      next.with(SuperblockFeature.RECOVERY_BITMAP);
    }
    return RebuildResumePoint.set(next.build(), member.resumeOffset());
  }

  /**
   * Completes the removal of members by marking them as faulty in the superblocks. This method is
   * called once all nodes have adopted the new member set.
   */
  List<ParallelMemberIo.Failure> finalizeRemovals(MemberSet set) {
    List<MirrorLeg> pending =
        set.inSync().stream().filter(leg -> !leg.member().superblock().isSettled()).toList();
    return ParallelMemberIo.run(
        pending, leg -> writeOne(leg, leg.member().superblock().settled()), env.io());
  }

  /**
   * Returns the superblock for the first phase of removing failed members. The failed members are
   * flagged as leaving instead of faulty, and keep their roles until all nodes have adopted the
   * change. If another member takes over the role of a failed member, the failed one is listed as
   * faulty immediately.
   */
  private static Superblock withLeavingFlags(Superblock own, Superblock next) {
    int[] roles = next.devRoles().toArray();
    long leaving = 0;
    for (int number = 0; number < Math.min(roles.length, Long.SIZE); number++) {
      int role = own.roleOf(number);
      if (roles[number] == Superblock.ROLE_FAULTY
          && role < next.raidDisks()
          && !next.devRoles().contains(role)) {
        roles[number] = role;
        leaving |= 1L << number;
      }
    }
    return next.toBuilder()
        .recoveryOffset(leaving)
        .devRoles(ImmutableIntArray.copyOf(roles))
        .build();
  }

  /**
   * Rewrites the current superblocks and bad-block logs, because a late write may have overwritten
   * them with older contents.
   */
  public List<ParallelMemberIo.Failure> rewrite(MemberSet set) {
    List<MirrorLeg> withBadBlocks =
        set.writable().stream().filter(leg -> !leg.member().badBlocks().isEmpty()).toList();
    List<ParallelMemberIo.Failure> failures =
        new ArrayList<>(
            ParallelMemberIo.run(withBadBlocks, leg -> rewriteBadBlocks(leg.member()), env.io()));
    failures.addAll(write(set, set, false));
    return failures;
  }

  /**
   * Rewrites the bad-block log in place. The log must not move, because the other nodes take its
   * location from their in-memory copies of the superblock.
   */
  private static void rewriteBadBlocks(Member member) throws IOException {
    Superblock own = member.superblock();
    writeLog(member, own, own.bblogOffset(), member.badBlocks().onDisk());
  }

  private static void writeLog(Member member, Superblock own, int offset, BadBlockLog log)
      throws IOException {
    member
        .device()
        .write(
            (own.superOffset() + offset) * SectorRange.SECTOR_BYTES,
            log.encode(own.bblogShift(), own.bblogSize()),
            WriteOption.ONLY_DURABLE);
  }

  private static void writeOne(MirrorLeg leg, Superblock superblock) throws IOException {
    Member member = leg.member();
    BadBlockLog log = member.badBlocks().storableLog(superblock);
    boolean logChanged = superblock.bblogSize() != 0 && !log.equals(member.badBlocks().onDisk());
    Superblock next = logChanged ? writeBadBlocks(member, superblock, log) : superblock;
    member.recordSent(next);
    store(member.device(), next);
    member.superblock(next);
    member.badBlocks().recordStored(log);
  }

  /** Durably writes a superblock to its location on a disk. */
  public static void store(BlockDevice disk, Superblock superblock) throws IOException {
    long offset = superblock.superOffset() * SectorRange.SECTOR_BYTES;
    disk.write(offset, SuperblockCodec.encode(superblock), WriteOption.ONLY_DURABLE);
  }

  /** Writes the bad-block log, and returns the superblock that records its new location. */
  private static Superblock writeBadBlocks(Member member, Superblock superblock, BadBlockLog log)
      throws IOException {
    int offset =
        BadBlockLogLayout.hasClusteredLog(superblock)
            ? BadBlockLogLayout.alternateOffset(superblock.bblogOffset())
            : superblock.bblogOffset();
    // The writes that repaired the sectors must be durable before the log stops listing them as
    // bad.
    member.flush();
    writeLog(member, superblock, offset, log);
    return superblock.toBuilder().bblogOffset(offset).build();
  }

  private Superblock buildSuperblock(MirrorLeg leg, MemberSet set, ImmutableIntArray roles) {
    Superblock own = leg.member().superblock();
    Superblock.Builder next =
        own.toBuilder()
            .featureMap(0)
            .size(set.sizeSectors())
            .dataSize(Math.max(own.dataSize(), usedSectors(leg.member(), set)))
            .raidDisks(set.raidDisks())
            .events(set.events())
            .utime(Superblock.toRawTime(env.wallClock().instant()))
            .keepsRedo(keepsRedo)
            .keepsChecksums(checksumArea.isPresent())
            .keepsNeverWrittenMark(NeverWrittenCheck.isFlagged(set))
            .resyncOffset(resyncOffset)
            .ctime(ctime(own, set))
            .logicalBlockSize(sectorSize.logicalBlockSize())
            .newLayout(sectorSize.extension(checksumArea.isPresent() || checksumsPending).encode())
            .recoveryOffset(0)
            // Clustered Linux md skips its updates of a superblock, and thus keeps the flags in
            // utime, if this field holds MAX_SECTOR (does_sb_need_changing in md.c).
            .reshapePosition(0)
            .cntCorrectedRead(own.cntCorrectedRead() + leg.member().takeCorrectedReads())
            .devRoles(roles);
    if (kind != BitmapKind.NONE) {
      next.with(SuperblockFeature.BITMAP_OFFSET);
    } else {
      next.bitmapOffset(0);
    }
    if (kind == BitmapKind.CLUSTERED) {
      next.with(SuperblockFeature.CLUSTERED);
    }
    set.flags().applyTo(next);
    if (!leg.member().badBlocks().isEmpty()) {
      next.with(SuperblockFeature.BAD_BLOCKS);
    }
    if (leg.state() instanceof MemberState.Recovering recovering) {
      next.with(SuperblockFeature.RECOVERY_OFFSET)
          .recoveryOffset(Math.min(recovering.recoveryOffset(), set.sizeSectors()));
      if (recovering.byBitmap()) {
        next.with(SuperblockFeature.RECOVERY_BITMAP);
      }
      if (recovering.replacement()) {
        next.with(SuperblockFeature.REPLACEMENT);
      }
    }
    // A new bitmap does not record the chunks that the member has missed.
    long resumeOffset = bitmapChange.isPresent() ? 0 : leg.member().resumeOffset();
    return RebuildResumePoint.set(next.build(), resumeOffset);
  }

  /**
   * Returns the number of sectors that the data and the checksums occupy on a member. For a spare
   * that is too small to hold the checksums, only the data is counted.
   */
  private long usedSectors(Member member, MemberSet set) {
    long availableSectors =
        member.device().sizeBytes() / SectorRange.SECTOR_BYTES - member.superblock().dataOffset();
    return checksumArea
        .map(area ->
            area.resized(set.sizeSectors() * SectorRange.SECTOR_BYTES).end()
                / SectorRange.SECTOR_BYTES)
        .filter(end -> end <= availableSectors)
        .orElse(set.sizeSectors());
  }

  /**
   * Returns the superblock's {@code dev_roles} table, which maps each device number to a role. The
   * table is long enough for every member that this array has ever had.
   */
  private static ImmutableIntArray roles(MemberSet before, MemberSet set) {
    int length = 0;
    for (MirrorLeg leg : set.legs()) {
      Superblock own = leg.member().superblock();
      length = Math.max(length, Math.max(own.devRoles().length(), own.devNumber() + 1));
    }
    for (MirrorLeg leg : before.legs()) {
      length = Math.max(length, leg.member().devNumber() + 1);
    }
    int[] roles = new int[length];
    Arrays.fill(roles, Superblock.ROLE_SPARE);
    excludeRemovedSpares(before, roles);
    for (MirrorLeg leg : set.legs()) {
      roles[leg.member().devNumber()] =
          switch (leg.state()) {
            case MemberState.InSync _, MemberState.Recovering _ -> leg.role();
            case MemberState.Spare _ -> Superblock.ROLE_SPARE;
            case MemberState.Faulty _ -> Superblock.ROLE_FAULTY;
          };
    }
    return ImmutableIntArray.copyOf(roles);
  }

  /**
   * Ensures that the device numbers of removed spares stay marked as faulty. A removed spare's own
   * superblock still says that the disk is a spare. Without the faulty mark, a removed spare would
   * rejoin the array whenever its disk was available. A removed active member needs no such mark,
   * because the superblocks already show that the array continued without that member.
   */
  private static void excludeRemovedSpares(MemberSet before, int[] roles) {
    Superblock any = before.superblock();
    for (int number = 0; number < roles.length; number++) {
      if (any.roleOf(number) == Superblock.ROLE_FAULTY) {
        roles[number] = Superblock.ROLE_FAULTY;
      }
    }
    for (MirrorLeg leg : before.legs()) {
      Superblock own = leg.member().superblock();
      if (own.devNumber() < roles.length) {
        roles[own.devNumber()] = own.isActive() ? Superblock.ROLE_SPARE : Superblock.ROLE_FAULTY;
      }
    }
  }

  /**
   * Returns whether a superblock serves only to let other nodes find a disk that is being added. A
   * superblock of this kind (an announcement) lists no members, not even its own disk.
   */
  public static boolean isAnnouncement(Superblock superblock) {
    return superblock.events() == 0 && superblock.devRoles().isEmpty();
  }
}

package io.mirrorctl.core.array.internal.assembly;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.DiskSizeCompatibilityChecker;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotInitializer;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.DataFlags;
import io.mirrorctl.core.format.MdLocklessBitmapDetector;
import io.mirrorctl.core.format.RebuildResumePoint;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockExtension;
import io.mirrorctl.core.format.SuperblockFeature;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.function.IntPredicate;
import java.util.function.Predicate;

/**
 * The state that is read from the disks when an array is assembled: which disks are members, and
 * the state of the bitmap. The bitmap is read from all in-sync members, and only from those
 * members. A bit that is set unnecessarily causes only an extra copy of its chunk, whereas a bit
 * that is wrongly clear can cause data loss.
 */
public final class AssembledArrayState {
  private static final long DEFAULT_CHUNK_BYTES = 64L << 20;

  private final CandidateDisks candidateDisks;
  private final AssemblyPlan plan;
  private final RollbackDetection traces;
  private final boolean hasOutdatedDisk;
  private final BitmapKind kind;
  private final SectorSize sectorSize;
  private final MemberSet members;
  private final BitmapHeader header;

  /**
   * Selects the bitmap slots that this node loads: its own slot, or all slots if no other node is
   * using the array.
   */
  private final IntPredicate isOwnedSlot;

  private final boolean bitmapLost;

  /**
   * Whether the bitmap on disk is in Linux md's lockless format. Such a bitmap is replaced by an
   * ordinary internal one.
   */
  private final boolean wasLockless;

  private AssembledArrayState(
      CandidateDisks candidateDisks,
      AssemblyPlan plan,
      RollbackDetection traces,
      boolean hasOutdatedDisk,
      BitmapKind kind,
      SectorSize sectorSize,
      MemberSet members,
      BitmapHeader header,
      IntPredicate isOwnedSlot,
      boolean bitmapLost,
      boolean wasLockless) {
    this.candidateDisks = candidateDisks;
    this.plan = plan;
    this.traces = traces;
    this.hasOutdatedDisk = hasOutdatedDisk;
    this.kind = kind;
    this.sectorSize = sectorSize;
    this.members = members;
    this.header = header;
    this.isOwnedSlot = isOwnedSlot;
    this.bitmapLost = bitmapLost;
    this.wasLockless = wasLockless;
  }

  /**
   * Reads the array's metadata from the disks, for the node that {@code port} represents. If no
   * other node is using the array, this node is responsible for all bitmap slots. Otherwise it is
   * responsible only for its own slot. A standalone node refuses to assemble a clustered array
   * unless the options explicitly allow it.
   *
   * @param name the name of the array. If the array may start with missing members, the name is
   *     used to exclude the disks of other arrays
   */
  public static AssembledArrayState read(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      ClusterPort port,
      DiskWatchdog watchdog)
      throws IOException {
    // This node must not exclude a member to which other nodes write.
    boolean alone = port.otherSlots().isEmpty();
    CandidateDisks candidateDisks =
        CandidateDisks.read(name, devices, options.run() && alone, options.force());
    AssemblyPlan superblockPlan = AssemblyPlan.of(candidateDisks.candidates(), options, alone);
    RollbackDetection traces = RollbackDetection.read(candidateDisks.candidates());
    AssemblyPlan adjustedPlan =
        alone && options.force()
            ? CandidateDisks.rebuildReusedDisks(superblockPlan)
            : superblockPlan;
    AssemblyPlan plan = alone ? traces.excludeRolledBack(adjustedPlan) : adjustedPlan;
    Superblock freshest = plan.freshest();
    if (freshest.raidDisks() > MemberSet.MAX_MEMBERS) {
      throw ArrayException.failed(
          "the array has %d members, but at most %d are supported"
              .formatted(freshest.raidDisks(), MemberSet.MAX_MEMBERS));
    }
    BitmapKind kind = kind(plan);
    if (port.isShared() && kind != BitmapKind.CLUSTERED) {
      throw ArrayException.failed(
          "the array's bitmap is %s; only an array with a clustered bitmap can be used by several nodes"
              .formatted(kind.name().toLowerCase(Locale.ROOT)));
    }
    if (kind == BitmapKind.CLUSTERED
        && !port.isShared()
        && !options.force()
        && !options.readOnly()) {
      throw ArrayException.refused(
              "the array is clustered and other nodes may be using it; assemble it on a"
                  + " node of its cluster, or use --readonly. To use it on this node alone, first"
                  + " stop it on all other nodes, and then use --force. With --force, data is"
                  + " destroyed if another node writes to the array")
          .offering(ArrayException.Option.READ_ONLY, ArrayException.Option.FORCE)
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
    checkSupported(plan, kind, options.readOnly());
    SectorSize sectorSize =
        SectorSizeDetection.recorded(plan)
            .orElseGet(() -> SectorSizeDetection.infer(plan, kind, traces.highestTrace(0)));
    // A joining node skips this check, because the other nodes already serve the larger sector
    // size.
    if (port.isShared() && sectorSize.bytes() < maxSectorBytes(plan) && alone && !options.force()) {
      throw sectorsTooLarge(plan, sectorSize);
    }
    BitmapHeader header = kind == BitmapKind.NONE ? null : headerOnDisk(plan);
    IntPredicate isOwnedSlot = slot -> alone || slot == port.slot();
    boolean lost =
        kind != BitmapKind.NONE
            && (header == null || !areSlotsUsable(isOwnedSlot, plan, kind, header));
    return new AssembledArrayState(
        candidateDisks,
        plan,
        traces,
        !plan.equals(superblockPlan),
        kind,
        sectorSize,
        members(plan, disk -> !options.force() && traces.isCoveredByBitmap(disk, plan), watchdog),
        header != null ? header : newHeader(plan, kind),
        isOwnedSlot,
        lost,
        !options.readOnly()
            && plan.placements().stream().anyMatch(AssembledArrayState::isLockless));
  }

  private static ArrayException sectorsTooLarge(AssemblyPlan plan, SectorSize size) {
    List<String> disks =
        plan.placements().stream()
            .map(AssemblyPlan.Placement::candidate)
            .filter(candidate -> candidate.device().blockSizes().minimum() > size.bytes())
            .map(CandidateDisk::disk)
            .toList();
    return ArrayException.refused(
            "the array has %1$d-byte sectors, but a cluster cannot serve them from the %2$d-byte sectors of %3$s; use disks with %1$d-byte sectors. Alternatively, assemble the array with --force to serve it with %2$d-byte sectors, but only if its partitions and file systems were created for that sector size and no other host is using it"
                .formatted(size.bytes(), maxSectorBytes(plan), String.join(", ", disks)))
        .offering(ArrayException.Option.FORCE)
        .withRemedy(ArrayException.Remedy.OPERATOR);
  }

  /**
   * Refuses an on-disk layout that is ambiguous. A layout is also refused if writing to the array
   * would damage metadata that a newer program has written.
   */
  private static void checkSupported(AssemblyPlan plan, BitmapKind kind, boolean readOnly)
      throws ArrayException {
    long unit = maxSectorBytes(plan) / SectorRange.SECTOR_BYTES;
    int block = SectorSizeDetection.recorded(plan).map(SectorSize::logicalBlockSize).orElse(0);
    for (AssemblyPlan.Placement placement : plan.placements()) {
      CandidateDisk candidate = placement.candidate();
      Superblock superblock = candidate.superblock();
      int sector = candidate.device().blockSizes().minimum();
      if (!readOnly) {
        DiskSizeCompatibilityChecker.checkLogicalBlockSize(candidate.device(), 0);
      }
      if (superblock.dataOffset() * SectorRange.SECTOR_BYTES % sector != 0) {
        throw ArrayException.failed(
            "%s: the data offset, sector %d, is not aligned to the sector size of the disk (%d bytes)"
                .formatted(candidate.disk(), superblock.dataOffset(), sector));
      }
      if (kind == BitmapKind.CLUSTERED && placement.state().receives() && !readOnly) {
        DiskSizeCompatibilityChecker.checkSectorSize(candidate.device(), block);
      }
      long room = candidate.metadata().deviceSectors() - superblock.dataOffset();
      if (placement.state().receives()
          && Math.ceilDiv(plan.freshest().size(), unit) * unit > room) {
        throw ArrayException.failed(
            "the size of %s is not a multiple of %d bytes, which is the sector size of another member"
                .formatted(candidate.disk(), unit * SectorRange.SECTOR_BYTES));
      }
      if (placement.isInSync()
          && !readOnly
          && !isLockless(placement)
          && !candidate.metadata().bitmapHeaders().isEmpty()
          && candidate.metadata().bitmapHeaders().getFirst()
              instanceof BitmapHeaderReadResult.Unsupported(BitmapHeader _, String reason)) {
        throw ArrayException.failed(
                "%s: its write-intent bitmap cannot be used: %s; you can still assemble the array with --readonly"
                    .formatted(candidate.disk(), reason))
            .offering(ArrayException.Option.READ_ONLY);
      }
      if (kind != BitmapKind.NONE
          && !readOnly
          && !(placement.state() instanceof MemberState.Faulty)
          && !superblock.has(SuperblockFeature.BITMAP_OFFSET)
          && !hasUnrecordedBitmap(candidate, plan.freshest())) {
        throw ArrayException.failed(
            candidate.disk()
                + ": its superblock reserves no space for the array's write-intent bitmap; omit the disk and"
                + " add it again");
      }
    }
    if (kind == BitmapKind.CLUSTERED && !readOnly && headerOnDisk(plan) == null) {
      throw ArrayException.failed(
              "the number of bitmap slots is unknown, because no in-sync member has a"
                  + " readable bitmap header; use --readonly to assemble the array")
          .offering(ArrayException.Option.READ_ONLY);
    }
  }

  private static boolean isLockless(AssemblyPlan.Placement placement) {
    List<BitmapHeaderReadResult> headers = placement.candidate().metadata().bitmapHeaders();
    return placement.isInSync()
        && !headers.isEmpty()
        && MdLocklessBitmapDetector.isLockless(headers.getFirst());
  }

  /**
   * Returns the bitmap type according to the newest superblocks. After a crash during a change of
   * the type, the members might record different types.
   */
  private static BitmapKind kind(AssemblyPlan plan) {
    BitmapKind kind = BitmapKind.NONE;
    long newest = -1;
    for (AssemblyPlan.Placement placement : plan.placements()) {
      long events = placement.candidate().superblock().events();
      BitmapKind recordedKind = placement.candidate().metadata().bitmapKind();
      if (placement.isInSync()
          && (events > newest || (events == newest && recordedKind != BitmapKind.NONE))) {
        kind = recordedKind;
        newest = events;
      }
    }
    return kind;
  }

  /**
   * Returns whether the disk has a bitmap that is not recorded in the disk's superblock. This
   * happens if a node dies after writing the bitmap but before updating the superblock.
   */
  private static boolean hasUnrecordedBitmap(CandidateDisk candidate, Superblock freshest) {
    Superblock superblock = candidate.superblock();
    return freshest.has(SuperblockFeature.BITMAP_OFFSET)
        && !superblock.has(SuperblockFeature.BITMAP_OFFSET)
        && superblock.events() + 1 == freshest.events()
        && superblock.dataOffset() == freshest.dataOffset();
  }

  /**
   * Returns the members of a plan.
   *
   * @param resumes whether a disk's interrupted rebuild keeps its progress. It must not if the disk
   *     has been rolled back, or if a forced start may have accepted other data on it
   */
  private static MemberSet members(
      AssemblyPlan plan, Predicate<CandidateDisk> resumes, DiskWatchdog watchdog)
      throws ArrayException {
    Superblock freshest = plan.freshest();
    ImmutableList.Builder<MirrorLeg> legs = ImmutableList.builder();
    for (AssemblyPlan.Placement placement : plan.placements()) {
      CandidateDisk candidate = placement.candidate();
      Member member = Member.of(candidate, watchdog);
      if (hasUnrecordedBitmap(candidate, freshest)) {
        member.superblock(
            candidate.superblock().toBuilder()
                .bitmapOffset(freshest.bitmapOffset())
                .bblogSize(freshest.bblogSize())
                .bblogOffset(freshest.bblogOffset())
                .build());
      }
      if (placement.state() instanceof MemberState.Recovering && resumes.test(candidate)) {
        member.resumeOffset(RebuildResumePoint.of(candidate.superblock()));
      }
      legs.add(new MirrorLeg(member, placement.role(), placement.state()));
    }
    return new MemberSet(
        legs.build(),
        freshest.raidDisks(),
        freshest.size(),
        freshest.events(),
        DataFlags.of(freshest));
  }

  /**
   * Returns the bitmap header of slot 0 from an in-sync member, or null. The header's
   * events_cleared field is replaced with the highest value in any slot of any in-sync member. Each
   * node clears bits in its own slot, so the most recent clearing of any bit is recorded only in
   * the slot with the highest value.
   */
  private static BitmapHeader headerOnDisk(AssemblyPlan plan) {
    BitmapHeader first = null;
    long cleared = 0;
    for (AssemblyPlan.Placement placement : plan.placements()) {
      if (placement.isInSync()) {
        for (BitmapHeaderReadResult read : placement.candidate().metadata().bitmapHeaders()) {
          if (read instanceof BitmapHeaderReadResult.Valid(BitmapHeader header)) {
            first = first == null ? header : first;
            cleared = Math.max(cleared, header.eventsCleared());
          }
        }
      }
    }
    return first == null ? null : first.toBuilder().eventsCleared(cleared).build();
  }

  /**
   * Returns whether each of this node's bitmap slots can be read from an in-sync member. The bits
   * of an unreadable slot are unknown.
   */
  private static boolean areSlotsUsable(
      IntPredicate isOwnedSlot, AssemblyPlan plan, BitmapKind kind, BitmapHeader header) {
    for (int slot = 0; slot < header.slots(); slot++) {
      int number = slot;
      if (isOwnedSlot.test(slot)
          && plan.placements().stream()
              .noneMatch(placement ->
                  placement.isInSync() && isSlotUsable(placement.candidate(), number, kind))) {
        return false;
      }
    }
    return true;
  }

  /**
   * Returns whether a member's copy of a bitmap slot can be trusted. If the bitmap's event count is
   * lower than the superblock's, the bitmap has missed updates. The event counts are not compared
   * for a clustered bitmap, whose slots lag behind the superblock by design.
   */
  private static boolean isSlotUsable(CandidateDisk candidate, int slot, BitmapKind kind) {
    List<BitmapHeaderReadResult> headers = candidate.metadata().bitmapHeaders();
    if (slot >= headers.size()
        || !(headers.get(slot) instanceof BitmapHeaderReadResult.Valid valid)) {
      return false;
    }
    BitmapHeader found = valid.header();
    return !found.isStale()
        && found.uuid().equals(candidate.superblock().setUuid())
        && (kind == BitmapKind.CLUSTERED || found.events() >= candidate.superblock().events());
  }

  private static BitmapHeader newHeader(AssemblyPlan plan, BitmapKind kind) {
    Superblock freshest = plan.freshest();
    return BitmapHeader.builder()
        .version(
            kind == BitmapKind.CLUSTERED
                ? BitmapHeader.VERSION_CLUSTERED
                : BitmapHeader.VERSION_INTERNAL)
        .uuid(freshest.setUuid())
        .events(freshest.events())
        .eventsCleared(freshest.events())
        .syncSize(freshest.size())
        .chunksize(chunkThatFits(plan))
        .daemonSleep(5)
        .clusterName("")
        .build();
  }

  /**
   * Returns a chunk size that makes a new bitmap fit into the space of the old one. The same chunk
   * size is used for a bitmap that exists only in memory.
   */
  private static long chunkThatFits(AssemblyPlan plan) {
    Superblock freshest = plan.freshest();
    long chunk = DEFAULT_CHUNK_BYTES;
    boolean logFollowsBitmap =
        freshest.bblogSize() > 0 && freshest.bblogOffset() > freshest.bitmapOffset();
    long end =
        logFollowsBitmap ? freshest.bblogOffset() : freshest.dataOffset() - freshest.superOffset();
    long room = (end - freshest.bitmapOffset()) * SectorRange.SECTOR_BYTES;
    while (new BitmapGeometry(freshest.size(), chunk).strideBytes() > room) {
      chunk *= 2;
    }
    return chunk;
  }

  public AssemblyPlan plan() {
    return plan;
  }

  /** Returns notices for the operator, for example about disks that are stale or were excluded. */
  public ImmutableList<AssemblyNotice> notices() {
    ImmutableList.Builder<AssemblyNotice> notices =
        ImmutableList.<AssemblyNotice>builder()
            .addAll(candidateDisks.notices())
            .addAll(plan.notices());
    if (wasLockless) {
      notices.add(
          new AssemblyNotice.Remark(
              "its lockless bitmap was replaced by an internal bitmap; all data is copied"
                  + " once, because members may differ where nothing was ever written"));
    }
    return notices.build();
  }

  /**
   * Returns the disks that do not belong to the array, including former members. The content of
   * these disks is not used.
   */
  public List<BlockDevice> excludedDisks() {
    return ImmutableList.<BlockDevice>builder()
        .addAll(candidateDisks.excluded())
        .addAll(plan.superseded().stream().map(CandidateDisk::device).toList())
        .build();
  }

  public BitmapKind kind() {
    return kind;
  }

  public MemberSet members() {
    return members;
  }

  /**
   * Returns the bitmap header for this node's slot, with the array size taken from the superblocks.
   */
  public BitmapHeader header() {
    BitmapHeader.Builder own = header.toBuilder().syncSize(members.sizeSectors());
    return bitmapLost
        ? own.state(BitmapHeader.STATE_STALE)
            .eventsCleared(Math.max(header.eventsCleared(), plan.freshest().events()))
            .build()
        : own.state(0).build();
  }

  public BitmapGeometry geometry() {
    return new BitmapGeometry(members.sizeSectors(), header.chunksize());
  }

  /**
   * Returns the largest sector size to expect from current or future members, in bytes. The result
   * is at least 512. A request smaller than this size needs a read-modify-write.
   */
  public int maxSectorBytes() {
    return maxSectorBytes(plan);
  }

  private static int maxSectorBytes(AssemblyPlan plan) {
    int block = SectorSizeDetection.recorded(plan).map(SectorSize::bytes).orElse(0);
    boolean endsWithBlock =
        block != 0 && plan.freshest().size() * SectorRange.SECTOR_BYTES % block == 0;
    return plan.placements().stream()
        .mapToInt(placement -> placement.candidate().device().blockSizes().minimum())
        .reduce(endsWithBlock ? block : SectorRange.SECTOR_BYTES, Math::max);
  }

  public SectorSize sectorSize() {
    return sectorSize;
  }

  /** Returns whether checksums were enabled when mirrorctl last used the array. */
  public boolean expectsChecksums() {
    return SuperblockExtension.of(plan.freshest())
        .filter(SuperblockExtension::expectsChecksums)
        .isPresent();
  }

  /**
   * Returns whether the array has a bitmap that cannot be fully trusted. An untrusted bitmap causes
   * a resync of the whole array. The header of an untrusted bitmap stays marked as stale until
   * every chunk has been marked dirty on disk.
   */
  public boolean isBitmapLost() {
    return bitmapLost;
  }

  /**
   * Returns whether any disk needs a rebuild although its own superblock looks current. For
   * example, a disk might have been rolled back to a snapshot.
   */
  public boolean hasOutdatedDisk() {
    return hasOutdatedDisk;
  }

  /**
   * Returns the highest trace (rollback detection counter) that any disk stores for a bitmap slot.
   */
  public RollbackDetectionCounter lastTrace(int slot) {
    return traces.highestTrace(slot);
  }

  /** Returns whether the traces cannot show which in-sync member is older. */
  public boolean hasCrossedTraces() {
    return traces.areCrossed(plan);
  }

  public SharedArrayProperties sharedProperties() {
    return new SharedArrayProperties(
        plan.freshest().setUuid(),
        kind,
        kind == BitmapKind.CLUSTERED ? header.nodes() : 0,
        maxSectorBytes(),
        kind == BitmapKind.NONE ? 0 : header.chunksize(),
        plan.freshest().size() * SectorRange.SECTOR_BYTES,
        plan.keepsRedo(),
        plan.keepsChecksums());
  }

  /**
   * Loads this node's bitmap slots, and treats a bit as set if it is set on any in-sync member. If
   * the array has no bitmap, everything from resync_offset onward is marked as needing a resync.
   */
  public void loadBits(WriteIntentBitmap bitmap) throws IOException {
    if (kind == BitmapKind.NONE) {
      long from = plan.freshest().resyncOffset();
      if (Long.compareUnsigned(from, members.sizeSectors()) < 0) {
        bitmap.markNeeded(new SectorRange(from, members.sizeSectors()));
      }
      return;
    }
    if (bitmapLost) {
      byte[] all = new byte[Math.toIntExact(bitmap.geometry().bitmapBytes())];
      Arrays.fill(all, (byte) 0xFF);
      bitmap.load(ByteBuffer.wrap(all));
    }
    for (AssemblyPlan.Placement placement : plan.placements()) {
      if (placement.isInSync()) {
        loadSlots(placement.candidate(), bitmap);
      }
    }
  }

  private void loadSlots(CandidateDisk candidate, WriteIntentBitmap bitmap) throws IOException {
    for (int slot = 0; slot < slots(); slot++) {
      if (isOwnedSlot.test(slot) && isSlotUsable(candidate, slot, kind)) {
        BitmapSlotStorage.loadSlot(candidate, slot, bitmap, false);
      }
    }
  }

  private int slots() {
    return kind == BitmapKind.CLUSTERED ? header.nodes() : 1;
  }

  /**
   * Clears the bitmap slots that this node has taken over. The caller must first copy the bits of
   * those slots into this node's own slot, and make that slot durable.
   *
   * @param neverWritten whether the array has a valid never-written mark, which the slots then keep
   */
  public void clearAdoptedSlots(
      MemberWriteDispatcher writes, int ownSlot, long minTrace, boolean neverWritten)
      throws IOException {
    for (int slot = 0; slot < slots(); slot++) {
      if (slot != ownSlot && isOwnedSlot.test(slot)) {
        clearSlot(writes, slot, traces.highestTrace(slot).next(minTrace), neverWritten);
      }
    }
  }

  private void clearSlot(
      MemberWriteDispatcher writes, int slot, RollbackDetectionCounter trace, boolean neverWritten)
      throws IOException {
    BitmapHeader cleared = headerOf(slot);
    writes.runOnWritableMembers(leg -> {
      BlockDevice device = leg.member().device();
      BitmapSlotInitializer.write(
          device,
          BitmapSlotStorage.area(leg.member().superblock(), geometry(), slots()),
          slot,
          cleared,
          trace,
          neverWritten);
      device.flush();
    });
  }

  /**
   * Returns the header of a slot from an in-sync member. If no in-sync member has a readable header
   * for the slot, the result is derived from the header of slot 0.
   */
  private BitmapHeader headerOf(int slot) {
    for (AssemblyPlan.Placement placement : plan.placements()) {
      List<BitmapHeaderReadResult> headers = placement.candidate().metadata().bitmapHeaders();
      if (placement.isInSync()
          && slot < headers.size()
          && headers.get(slot) instanceof BitmapHeaderReadResult.Valid valid) {
        return valid.header().toBuilder().syncSize(members.sizeSectors()).build();
      }
    }
    return header.toBuilder().events(0).eventsCleared(0).syncSize(members.sizeSectors()).build();
  }

  public static void closeAll(List<? extends Closeable> devices, Throwable reason) {
    for (Closeable device : devices) {
      try {
        device.close();
      } catch (IOException e) {
        reason.addSuppressed(e);
      }
    }
  }
}

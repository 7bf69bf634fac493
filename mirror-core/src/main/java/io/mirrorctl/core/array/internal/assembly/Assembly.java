package io.mirrorctl.core.array.internal.assembly;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.io.MemberWrites;
import io.mirrorctl.core.array.internal.member.Candidate;
import io.mirrorctl.core.array.internal.member.DiskFit;
import io.mirrorctl.core.array.internal.member.DiskWatch;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.metadata.EmptySlot;
import io.mirrorctl.core.array.internal.metadata.SlotStorage;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderRead;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Feature;
import io.mirrorctl.core.format.LocklessBitmap;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockExtension;
import io.mirrorctl.core.format.Trace;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.function.IntPredicate;

/**
 * What the disks say when an array is assembled: which disks are its members, and the state of its
 * bitmap. Bits are taken from in-sync members only, and from all of them: one bit too many costs a
 * copy, one too few costs data.
 */
public final class Assembly {
  private static final long DEFAULT_CHUNK_BYTES = 64L << 20;

  private final Lineup lineup;
  private final AssemblyPlan plan;
  private final Traces traces;
  private final boolean isAnyOlder;
  private final BitmapKind kind;
  private final SectorSize sectorSize;
  private final MemberSet members;
  private final BitmapHeader header;

  /** The slots whose bits are this node's affair. */
  private final IntPredicate ours;

  private final boolean bitmapLost;

  /** Whether an internal bitmap takes the place of a lockless one. */
  private final boolean wasLockless;

  private Assembly(
      Lineup lineup,
      AssemblyPlan plan,
      Traces traces,
      boolean isAnyOlder,
      BitmapKind kind,
      SectorSize sectorSize,
      MemberSet members,
      BitmapHeader header,
      IntPredicate ours,
      boolean bitmapLost,
      boolean wasLockless) {
    this.lineup = lineup;
    this.plan = plan;
    this.traces = traces;
    this.isAnyOlder = isAnyOlder;
    this.kind = kind;
    this.sectorSize = sectorSize;
    this.members = members;
    this.header = header;
    this.ours = ours;
    this.bitmapLost = bitmapLost;
    this.wasLockless = wasLockless;
  }

  /**
   * Reads the disks for the node of this port: alone it answers for all slots, beside others for
   * its own. Without other nodes to notify, a clustered array is refused unless the options say
   * otherwise.
   *
   * @param name of the array, by which its disks are known among those of others, if it is to start
   *     whatever is missing
   */
  public static Assembly read(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      ClusterPort port,
      DiskWatch watch)
      throws IOException {
    // what other nodes write to all members must not be missed by this one
    boolean alone = port.otherSlots().isEmpty();
    Lineup lineup = Lineup.read(name, devices, options.run() && alone, options.force());
    AssemblyPlan told = AssemblyPlan.of(lineup.candidates(), options, alone);
    Traces traces = Traces.read(lineup.candidates());
    AssemblyPlan own = alone && options.force() ? Lineup.fillTaken(told) : told;
    AssemblyPlan plan = alone ? traces.judge(own) : own;
    Superblock freshest = plan.freshest();
    if (freshest.raidDisks() > MemberSet.MAX_MEMBERS) {
      throw ArrayException.failed(
          "the array has %d members, more than %d are not supported"
              .formatted(freshest.raidDisks(), MemberSet.MAX_MEMBERS));
    }
    BitmapKind kind = kind(plan);
    if (port.isShared() && kind != BitmapKind.CLUSTERED) {
      throw ArrayException.failed(
          "the array's bitmap is %s; only an array with a clustered one can be used by several nodes"
              .formatted(kind.name().toLowerCase(Locale.ROOT)));
    }
    if (kind == BitmapKind.CLUSTERED
        && !port.isShared()
        && !options.force()
        && !options.readOnly()) {
      throw ArrayException.refused(
              "the array is clustered and other nodes may be using it; assemble it on a node"
                  + " of its cluster, or use --readonly. Otherwise, stop it on all other nodes"
                  + " first: --force takes it for this node alone, which destroys data if another"
                  + " node writes to it")
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
    checkSupported(plan, kind, options.readOnly());
    SectorSize sectorSize =
        SectorSizeDetection.recorded(plan)
            .orElseGet(() -> SectorSizeDetection.infer(plan, kind, traces.last(0)));
    // A joining node follows the others, which already serve the larger size.
    if (port.isShared() && sectorSize.bytes() < unit(plan) && alone && !options.force()) {
      throw sectorsTooLarge(plan, sectorSize);
    }
    BitmapHeader header = kind == BitmapKind.NONE ? null : headerOnDisk(plan);
    IntPredicate ours = slot -> alone || slot == port.slot();
    boolean lost =
        kind != BitmapKind.NONE && (header == null || !areUsable(ours, plan, kind, header));
    return new Assembly(
        lineup,
        plan,
        traces,
        !plan.equals(told),
        kind,
        sectorSize,
        members(plan, watch),
        header != null ? header : newHeader(plan, kind),
        ours,
        lost,
        !options.readOnly() && plan.placed().stream().anyMatch(Assembly::isLockless));
  }

  private static ArrayException sectorsTooLarge(AssemblyPlan plan, SectorSize size) {
    List<String> disks =
        plan.placed().stream()
            .map(AssemblyPlan.Placed::candidate)
            .filter(candidate -> candidate.device().blockSizes().minimum() > size.bytes())
            .map(Candidate::disk)
            .toList();
    return ArrayException.refused(
            "the array has %1$d-byte sectors, which a cluster cannot serve from the %2$d-byte sectors of %3$s; use disks with %1$d-byte sectors. Only if its partitions and file systems were created for %2$d-byte sectors, and no other host is using it, assemble it with --force to serve it with those"
                .formatted(size.bytes(), unit(plan), String.join(", ", disks)))
        .withRemedy(ArrayException.Remedy.OPERATOR);
  }

  /** Refuses what would have to be guessed, or would harm what newer programs wrote. */
  private static void checkSupported(AssemblyPlan plan, BitmapKind kind, boolean readOnly)
      throws ArrayException {
    long unit = unit(plan) / SectorRange.SECTOR_BYTES;
    int block = SectorSizeDetection.recorded(plan).map(SectorSize::logicalBlockSize).orElse(0);
    for (AssemblyPlan.Placed place : plan.placed()) {
      Candidate candidate = place.candidate();
      Superblock own = candidate.superblock();
      int sector = candidate.device().blockSizes().minimum();
      if (!readOnly) {
        DiskFit.checkLogicalBlockSize(candidate.device(), 0);
      }
      if (own.dataOffset() * SectorRange.SECTOR_BYTES % sector != 0) {
        throw ArrayException.failed(
            "%s: its data begins at sector %d, inside a sector of its own %d bytes"
                .formatted(candidate.disk(), own.dataOffset(), sector));
      }
      if (kind == BitmapKind.CLUSTERED && place.state().receives() && !readOnly) {
        DiskFit.checkBlocks(candidate.device(), block);
      }
      long room = candidate.metadata().deviceSectors() - own.dataOffset();
      if (place.state().receives() && Math.ceilDiv(plan.freshest().size(), unit) * unit > room) {
        throw ArrayException.failed(
            "%s ends inside a sector of %d bytes, which another member has"
                .formatted(candidate.disk(), unit * SectorRange.SECTOR_BYTES));
      }
      if (place.isInSync()
          && !readOnly
          && !isLockless(place)
          && !candidate.metadata().bitmapHeaders().isEmpty()
          && candidate.metadata().bitmapHeaders().getFirst()
              instanceof BitmapHeaderRead.Unsupported(BitmapHeader _, String reason)) {
        throw ArrayException.failed(
            "%s: its write-intent bitmap cannot be used: %s; --readonly assembles the array"
                .formatted(candidate.disk(), reason));
      }
      if (kind != BitmapKind.NONE
          && !readOnly
          && !(place.state() instanceof MemberState.Faulty)
          && !own.has(Feature.BITMAP_OFFSET)
          && !isUntold(candidate, plan.freshest())) {
        throw ArrayException.failed(
            candidate.disk()
                + ": has no place for the array's write-intent bitmap; leave the disk out and add"
                + " it again");
      }
    }
    if (kind == BitmapKind.CLUSTERED && !readOnly && headerOnDisk(plan) == null) {
      throw ArrayException.failed(
          "no in-sync member has a readable header of bitmap slot 0, so nobody knows how many slots"
              + " there are; --readonly assembles the array");
    }
  }

  private static boolean isLockless(AssemblyPlan.Placed place) {
    List<BitmapHeaderRead> headers = place.candidate().metadata().bitmapHeaders();
    return place.isInSync() && !headers.isEmpty() && LocklessBitmap.isIn(headers.getFirst());
  }

  /**
   * After a crash during a change of kind, the members record both kinds: the newest superblocks
   * count.
   */
  private static BitmapKind kind(AssemblyPlan plan) {
    BitmapKind kind = BitmapKind.NONE;
    long newest = -1;
    for (AssemblyPlan.Placed place : plan.placed()) {
      long events = place.candidate().superblock().events();
      BitmapKind told = place.candidate().metadata().bitmapKind();
      if (place.isInSync() && (events > newest || (events == newest && told != BitmapKind.NONE))) {
        kind = told;
        newest = events;
      }
    }
    return kind;
  }

  /** Whether the disk has a bitmap that a node died before recording in the disk's superblock. */
  private static boolean isUntold(Candidate candidate, Superblock freshest) {
    Superblock own = candidate.superblock();
    return freshest.has(Feature.BITMAP_OFFSET)
        && !own.has(Feature.BITMAP_OFFSET)
        && own.events() + 1 == freshest.events()
        && own.dataOffset() == freshest.dataOffset();
  }

  private static MemberSet members(AssemblyPlan plan, DiskWatch watch) throws ArrayException {
    Superblock freshest = plan.freshest();
    ImmutableList.Builder<Leg> legs = ImmutableList.builder();
    for (AssemblyPlan.Placed place : plan.placed()) {
      Candidate candidate = place.candidate();
      Member member = Member.of(candidate, watch);
      if (isUntold(candidate, freshest)) {
        member.superblock(
            candidate.superblock().toBuilder()
                .bitmapOffset(freshest.bitmapOffset())
                .bblogSize(freshest.bblogSize())
                .bblogOffset(freshest.bblogOffset())
                .build());
      }
      legs.add(new Leg(member, place.role(), place.state()));
    }
    return new MemberSet(legs.build(), freshest.raidDisks(), freshest.size(), freshest.events());
  }

  /**
   * The header of slot 0 of an in-sync member, or null. Its events_cleared is the highest of all
   * slots of all in-sync members: what any node cleared is cleared.
   */
  private static BitmapHeader headerOnDisk(AssemblyPlan plan) {
    BitmapHeader first = null;
    long cleared = 0;
    for (AssemblyPlan.Placed place : plan.placed()) {
      if (place.isInSync()) {
        for (BitmapHeaderRead read : place.candidate().metadata().bitmapHeaders()) {
          if (read instanceof BitmapHeaderRead.Valid(BitmapHeader header)) {
            first = first == null ? header : first;
            cleared = Math.max(cleared, header.eventsCleared());
          }
        }
      }
    }
    return first == null ? null : first.toBuilder().eventsCleared(cleared).build();
  }

  /** If no in-sync member can supply the bits of a slot, they may have any value. */
  private static boolean areUsable(
      IntPredicate ours, AssemblyPlan plan, BitmapKind kind, BitmapHeader header) {
    for (int slot = 0; slot < header.slots(); slot++) {
      int number = slot;
      if (ours.test(slot)
          && plan.placed().stream()
              .noneMatch(place -> place.isInSync() && isUsable(place.candidate(), number, kind))) {
        return false;
      }
    }
    return true;
  }

  /**
   * Whether a member's copy of a slot may be believed. A bitmap with fewer events than its
   * superblock missed updates; clustered slots lag by design.
   */
  private static boolean isUsable(Candidate candidate, int slot, BitmapKind kind) {
    List<BitmapHeaderRead> headers = candidate.metadata().bitmapHeaders();
    if (slot >= headers.size() || !(headers.get(slot) instanceof BitmapHeaderRead.Valid valid)) {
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

  /** For a bitmap that is made anew in the old one's room, or in memory only. */
  private static long chunkThatFits(AssemblyPlan plan) {
    Superblock freshest = plan.freshest();
    long chunk = DEFAULT_CHUNK_BYTES;
    boolean logBehind =
        freshest.bblogSize() > 0 && freshest.bblogOffset() > freshest.bitmapOffset();
    long end = logBehind ? freshest.bblogOffset() : freshest.dataOffset() - freshest.superOffset();
    long room = (end - freshest.bitmapOffset()) * SectorRange.SECTOR_BYTES;
    while (new BitmapGeometry(freshest.size(), chunk).strideBytes() > room) {
      chunk *= 2;
    }
    return chunk;
  }

  public AssemblyPlan plan() {
    return plan;
  }

  /** What people should know, for example which disks are stale or were left out. */
  public ImmutableList<String> notices() {
    ImmutableList.Builder<String> notices =
        ImmutableList.<String>builder().addAll(lineup.notices()).addAll(plan.notices());
    if (wasLockless) {
      notices.add(
          "it has an internal bitmap now, in place of its lockless one; all data is copied once, as members may differ where nothing was ever written");
    }
    return notices.build();
  }

  /** Disks that do not belong to the array, or not any more; nothing of theirs is used. */
  public List<BlockDevice> leftOut() {
    return ImmutableList.<BlockDevice>builder()
        .addAll(lineup.leftOut())
        .addAll(plan.superseded().stream().map(Candidate::device).toList())
        .build();
  }

  public BitmapKind kind() {
    return kind;
  }

  public MemberSet members() {
    return members;
  }

  /** The header for this node's slot, for the size that the superblocks say. */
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
   * Bytes in the largest sector of all members that the array has or may get, at least 512: smaller
   * requests are read, changed and written.
   */
  public int unit() {
    return unit(plan);
  }

  private static int unit(AssemblyPlan plan) {
    int block = SectorSizeDetection.recorded(plan).map(SectorSize::bytes).orElse(0);
    boolean endsWithBlock =
        block != 0 && plan.freshest().size() * SectorRange.SECTOR_BYTES % block == 0;
    return plan.placed().stream()
        .mapToInt(place -> place.candidate().device().blockSizes().minimum())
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
   * Whether there is a bitmap but not all of it may be believed: everything is resynced, and the
   * header says stale until all bits are set on the members.
   */
  public boolean isBitmapLost() {
    return bitmapLost;
  }

  /** Whether a disk is to be filled that does not know of it. */
  public boolean isAnyOlder() {
    return isAnyOlder;
  }

  /** The highest trace of a slot that any disk has. */
  public Trace lastTrace(int slot) {
    return traces.last(slot);
  }

  public ArrayIdentity identity() {
    return new ArrayIdentity(
        plan.freshest().setUuid(),
        kind,
        kind == BitmapKind.CLUSTERED ? header.nodes() : 0,
        unit(),
        kind == BitmapKind.NONE ? 0 : header.chunksize(),
        plan.freshest().size() * SectorRange.SECTOR_BYTES,
        plan.keepsRedo(),
        plan.keepsChecksums());
  }

  /**
   * Every bit of this node's slots that an in-sync member has; without a bitmap all that
   * resync_offset does not vouch for.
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
    for (AssemblyPlan.Placed place : plan.placed()) {
      if (place.isInSync()) {
        loadSlots(place.candidate(), bitmap);
      }
    }
  }

  private void loadSlots(Candidate candidate, WriteIntentBitmap bitmap) throws IOException {
    for (int slot = 0; slot < slots(); slot++) {
      if (ours.test(slot) && isUsable(candidate, slot, kind)) {
        SlotStorage.loadSlot(candidate, slot, bitmap, false);
      }
    }
  }

  private int slots() {
    return kind == BitmapKind.CLUSTERED ? header.nodes() : 1;
  }

  /** Empties the slots taken over; this node's own slot has to hold their bits durably by then. */
  public void clearAdoptedSlots(MemberWrites writes, int own, long leastTrace) throws IOException {
    for (int slot = 0; slot < slots(); slot++) {
      if (slot != own && ours.test(slot)) {
        clearSlot(writes, slot, traces.last(slot).next(leastTrace));
      }
    }
  }

  private void clearSlot(MemberWrites writes, int slot, Trace trace) throws IOException {
    BitmapHeader cleared = headerOf(slot);
    writes.toReceivers(leg -> {
      BlockDevice device = leg.member().device();
      EmptySlot.write(
          device,
          SlotStorage.area(leg.member().superblock(), geometry(), slots()),
          slot,
          cleared,
          trace);
      device.flush();
    });
  }

  /** As found on an in-sync member; where none can be read, made from slot 0's. */
  private BitmapHeader headerOf(int slot) {
    for (AssemblyPlan.Placed place : plan.placed()) {
      List<BitmapHeaderRead> headers = place.candidate().metadata().bitmapHeaders();
      if (place.isInSync()
          && slot < headers.size()
          && headers.get(slot) instanceof BitmapHeaderRead.Valid valid) {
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

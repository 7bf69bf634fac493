package io.mirrorctl.core.array.internal.management;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.array.internal.assembly.RollbackDetection;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.DiskSizeCompatibilityChecker;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.DiskFailureRecorder;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotInitializer;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.array.internal.metadata.MetadataAreaLocator;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.array.internal.ownership.InUseDiskGuard;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BadBlockLogLayout;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.RebuildResumePoint;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.format.content.DiskReuseDetector;
import io.mirrorctl.core.format.content.ExistingDataDetector;
import io.mirrorctl.core.readd.DiskFailureRecord;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.IntPredicate;

/**
 * An initializer that prepares a new disk to join a running array. This class writes the bitmap
 * slots and the bad-block log. The superblock is written later, by the membership change that adds
 * the disk. In a shared array, the other nodes must find the disk before it joins. This node
 * therefore writes an <em>announcement</em> to the disk: a temporary superblock that lists no
 * members. The announcement is removed if the disk does not become a member.
 */
public final class NewMemberDiskInitializer {
  private final String name;
  private final UUID uuid;
  private final BitmapKind kind;
  private final SectorSize sectorSize;
  private final MaxMemberSectorSize maxSectorSize;
  private final MemberSetManager members;
  private final ResyncThreadCoordinator resyncCoordinator;
  private final WriteIntentBitmap bitmap;
  private final BitmapSlotStorage storage;
  private final MetadataAreaLocator areas;
  private final DiskWatchdog watchdog;
  private final DiskIdentityMonitor identityMonitor;
  private final ClusterPort cluster;
  private final Env env;
  private final ArrayChecksumManager checksums;
  private final Set<Integer> missingAtStart;

  public NewMemberDiskInitializer(
      ArrayContext context,
      SectorSize sectorSize,
      MaxMemberSectorSize maxSectorSize,
      MemberSetManager members,
      ResyncThreadCoordinator resyncCoordinator,
      WriteIntentBitmap bitmap,
      BitmapSlotStorage storage,
      MetadataAreaLocator areas,
      DiskWatchdog watchdog,
      DiskIdentityMonitor identityMonitor,
      ArrayChecksumManager checksums,
      Set<Integer> missingAtStart) {
    this.name = context.name();
    this.uuid = context.uuid();
    this.kind = context.kind();
    this.sectorSize = sectorSize;
    this.maxSectorSize = maxSectorSize;
    this.members = members;
    this.resyncCoordinator = resyncCoordinator;
    this.bitmap = bitmap;
    this.storage = storage;
    this.areas = areas;
    this.watchdog = watchdog;
    this.identityMonitor = identityMonitor;
    this.cluster = context.cluster();
    this.env = context.env();
    this.checksums = checksums;
    this.missingAtStart = missingAtStart;
  }

  /**
   * Verifies that it is safe to overwrite the disk. The check can take several seconds.
   *
   * @param force whether to accept a disk that contains data
   */
  public void checkOverwritable(BlockDevice device, boolean force) throws IOException {
    checkNoExistingData(device, force);
    InUseDiskGuard.check(device, env);
  }

  private void checkNoExistingData(BlockDevice device, boolean force) throws IOException {
    Optional<String> foreign = ExistingDataDetector.find(device);
    if (foreign.isPresent() && !force && !hasAnnouncement(device)) {
      throw ArrayException.refused(
              device.name()
                  + " holds "
                  + foreign.get()
                  + "; use an empty disk, or back this one up first; --force overwrites it, and its"
                  + " contents are lost")
          .offering(ArrayException.Option.FORCE);
    }
  }

  /**
   * Returns whether the disk has the temporary superblock that this array writes while adding a
   * disk. The temporary superblock lists no members. A node leaves the temporary superblock behind
   * if it dies while adding the disk.
   */
  private boolean hasAnnouncement(BlockDevice device) throws IOException {
    return MemberMetadata.read(device).superblock()
            instanceof SuperblockReadResult.Valid(Superblock s)
        && SuperblockWriter.isAnnouncement(s)
        && s.setUuid().equals(uuid);
  }

  /**
   * Writes the metadata that must be present before the disk joins the array. Other nodes must not
   * change the array during this call, because one of them might try to add the same disk.
   *
   * @param force whether to accept a disk that contains data
   */
  public DiskBeingAdded prepare(BlockDevice device, boolean force) throws IOException {
    MemberSet set = members.current();
    checkNoExistingData(device, force);
    Superblock template = set.superblock();
    long room = checkCapacity(device, template.dataOffset());
    // Erase any older superblock at the end of the disk. Linux would use that superblock, and the
    // array's data might never overwrite it.
    if (force) {
      DiskReuseDetector.eraseForNewMember(device, device.sizeBytes() / SectorRange.SECTOR_BYTES);
    }
    boolean hasBadBlockLog =
        kind != BitmapKind.CLUSTERED
            || (BadBlockLogLayout.hasClusteredLog(template)
                && !BadBlockLogLayout.isTemporary(template, bitmap.header().slots()));
    Superblock superblock =
        template.toBuilder()
            .without(SuperblockFeature.BAD_BLOCKS)
            .dataSize(room)
            .devNumber(freeDeviceNumber(set))
            .deviceUuid(env.randomUuid())
            .devflags(0)
            .cntCorrectedRead(0)
            .recoveryOffset(0)
            .events(0)
            .devRoles(ImmutableIntArray.of())
            .bblogSize(hasBadBlockLog ? template.bblogSize() : 0)
            .bblogOffset(hasBadBlockLog ? template.bblogOffset() : 0)
            .build();
    Member member = new Member(watchdog.wrap(device), superblock, BadBlockLog.EMPTY);
    identityMonitor.add(device, member.uuid());
    // Each node writes its own slot when the disk starts to receive writes.
    if (cluster.isShared()) {
      return DiskBeingAdded.announce(member, hasAnnouncement(device));
    }
    writeSlots(member);
    if (superblock.bblogSize() > 0) {
      device.write(
          (superblock.superOffset() + superblock.bblogOffset()) * SectorRange.SECTOR_BYTES,
          BadBlockLog.EMPTY.encode(superblock.bblogShift(), superblock.bblogSize()),
          WriteOption.NONE);
    }
    device.flush();
    return DiskBeingAdded.unannounced(member);
  }

  /** Rejects a disk that is too small or whose sectors are too large. */
  public void checkCapacity(BlockDevice device) throws IOException {
    long _ = checkCapacity(device, members.current().superblock().dataOffset());
  }

  private long checkCapacity(BlockDevice device, long dataOffset) throws IOException {
    int sector = device.blockSizes().minimum();
    boolean alone = kind != BitmapKind.CLUSTERED;
    if (!alone) {
      checkNoPartialSectorWrites(device, sector);
    } else if (sector > maxSectorSize.bytes()) {
      checkSectorsFit(device, sector);
    }
    long size = checksums.neededSectors();
    long room = device.sizeBytes() / SectorRange.SECTOR_BYTES - dataOffset;
    if (room < size) {
      // A faulty member stays open, and nothing has measured it since the array grew.
      room = device.remeasure() / SectorRange.SECTOR_BYTES - dataOffset;
    }
    if (room < size && room > size / 2) {
      throw ArrayException.failed(
          ("%s; use a larger disk. Alternatively, shrink the file system first, because"
                  + " data beyond the new size is lost, and then run mirrorctl grow %s --size %dM"
                  + " --force")
              .formatted(
                  DiskSizeCompatibilityChecker.tooSmallMessage(device, size, dataOffset, room),
                  name,
                  (checksums.largestArray(room) * SectorRange.SECTOR_BYTES) >> 20));
    }
    int unitBytes = maxSectorSize.bytes();
    return DiskSizeCompatibilityChecker.checkCapacity(
        device, dataOffset, size, alone ? Math.max(sector, unitBytes) : unitBytes);
  }

  /**
   * Rejects a disk whose sectors are larger than a client's smallest write. Writing part of a
   * sector requires read-modify-write, which could undo another node's write to the same sector.
   */
  private void checkNoPartialSectorWrites(BlockDevice device, int sector) throws ArrayException {
    int block = sectorSize.bytes();
    if (sector > maxSectorSize.bytes() && block >= sector) {
      long step = sector / SectorRange.SECTOR_BYTES;
      throw ArrayException.failed(
          ("%s has sectors of %d bytes, and the size of the array is not a multiple of"
                  + " that; use a disk with smaller sectors. Alternatively, shrink the file"
                  + " system first, because data beyond the new size is lost. Then run mirrorctl"
                  + " grow %s --size %dK --force, stop the array and assemble it again")
              .formatted(
                  device.name(), sector, name, members.current().sizeSectors() / step * step / 2));
    }
    if (sector > block) {
      throw ArrayException.failed(
          "%1$s has sectors of %2$d bytes, so a cluster cannot use it to serve the array's %3$d-byte sectors; use a disk with %3$d-byte sectors. Alternatively, run mirrorctl grow %4$s --logical-block-size 4096, but only if the array has no partition table and its file system supports 4096-byte sectors"
              .formatted(device.name(), sector, block, name));
    }
  }

  /**
   * Verifies that all members can be written in sectors of the given size. The array will use this
   * sector size once the new disk has been added.
   */
  private void checkSectorsFit(BlockDevice device, int sector) throws ArrayException {
    long step = sector / SectorRange.SECTOR_BYTES;
    MemberSet set = members.current();
    if (set.superblock().bitmapOffset() % step != 0) {
      throw ArrayException.failed(
          ("%s has sectors of %d bytes, and the array's bitmap is not aligned to them;"
                  + " mirrorctl grow %s --bitmap none removes the bitmap, and --bitmap internal"
                  + " recreates it at an aligned position")
              .formatted(device.name(), sector, name));
    }
    long size = set.sizeSectors();
    for (MirrorLeg leg : set.legs()) {
      long room =
          leg.member().device().sizeBytes() / SectorRange.SECTOR_BYTES
              - leg.member().superblock().dataOffset();
      if (!leg.isFaulty() && room < Math.ceilDiv(size, step) * step) {
        throw ArrayException.failed(
            ("%s has sectors of %d bytes, but the size of the array is not a multiple of"
                    + " that, and %s is too small for the next multiple; use a disk with sectors of %d"
                    + " bytes. Alternatively, shrink the file system first, because data beyond the"
                    + " new size is lost, and then run mirrorctl grow %s --size %dK --force")
                .formatted(
                    device.name(),
                    sector,
                    leg.member(),
                    maxSectorSize.bytes(),
                    name,
                    size / step * step / 2));
      }
    }
  }

  /**
   * Prepares a returning disk that still has its old superblock.
   *
   * @param attached the faulty member that corresponds to the disk, if it is still attached to the
   *     array
   * @param byBitmap whether the bitmap covers the writes that the disk has missed
   */
  Member prepareReturningDisk(CandidateDisk candidate, Member attached, boolean byBitmap)
      throws IOException {
    checkCapacity(candidate.device(), candidate.superblock().dataOffset());
    Member member = Member.of(candidate, watchdog);
    identityMonitor.add(member, true);
    MemberSet set = members.current();
    placeBitmap(member, set);
    if (set.minus(attached).findByNumber(member.devNumber()).isPresent()) {
      member.superblock(
          member.superblock().toBuilder()
              .devNumber(freeDeviceNumber(set))
              .devRoles(ImmutableIntArray.of())
              .build());
    }
    if (byBitmap) {
      adoptBits(candidate);
    }
    // In a shared array, each node writes its own slot when the change is applied.
    if (!cluster.isShared()) {
      if (!byBitmap) {
        markForFullRebuild(candidate);
      }
      writeSlots(member);
      member.device().flush();
    }
    return member;
  }

  /**
   * Places the disk's bitmap at the same offset as on the other members, even if the disk was
   * offline when the bitmap was created.
   */
  private void placeBitmap(Member member, MemberSet set) throws ArrayException {
    if (kind == BitmapKind.NONE) {
      return;
    }
    Superblock template = set.superblock();
    Superblock superblock =
        member.superblock().toBuilder().bitmapOffset(template.bitmapOffset()).build();
    SectorRange area = areas.slotArea(superblock).range();
    long log = superblock.superOffset() + superblock.bblogOffset();
    boolean overlapsLog =
        superblock.bblogSize() > 0
            && area.overlaps(SectorRange.ofLength(log, superblock.bblogSize()));
    if (area.end() > superblock.dataOffset() || (overlapsLog && !member.badBlocks().isEmpty())) {
      throw ArrayException.failed(
          member.disk()
              + " has no room for the array's write-intent bitmap; add an empty disk instead,"
              + " or run zero-superblock on this disk and add it, in which case its old contents"
              + " are lost");
    }
    member.superblock(
        overlapsLog ? superblock.toBuilder().bblogSize(0).bblogOffset(0).build() : superblock);
  }

  /**
   * Returns whether the disk can be rebuilt from the bitmap. The disk must have been in sync when
   * it left the array. The bitmap must still record every change made since the disk left.
   *
   * @param traces the traces (rollback detection counters) that the disk had when it returned
   */
  public boolean canRebuildFromBitmap(CandidateDisk candidate, RollbackDetection traces)
      throws IOException {
    Superblock superblock = candidate.superblock();
    boolean wasInSync =
        superblock.isActive()
            && superblock.events() > 0
            && !superblock.has(SuperblockFeature.REPLACEMENT)
            && (!superblock.has(SuperblockFeature.RECOVERY_OFFSET)
                || superblock.has(SuperblockFeature.RECOVERY_BITMAP)
                || Long.compareUnsigned(superblock.recoveryOffset(), superblock.size()) >= 0);
    return wasInSync && areMissedWritesKnown(candidate, traces);
  }

  /** Returns the sector at which a returning disk can resume its interrupted full rebuild. */
  long resumeOffset(CandidateDisk candidate, RollbackDetection traces) throws IOException {
    Superblock superblock = candidate.superblock();
    long checkpoint = Math.max(rebuildCheckpoint(superblock), RebuildResumePoint.of(superblock));
    return checkpoint > 0 && areMissedWritesKnown(candidate, traces) ? checkpoint : 0;
  }

  /**
   * Returns the progress of a full rebuild as recorded in the superblock, or 0 if the superblock
   * records none.
   */
  public static long rebuildCheckpoint(Superblock superblock) {
    return superblock.isActive()
            && AssemblyPlan.activeState(superblock) instanceof MemberState.Recovering state
            && !state.replacement()
        ? state.recoveryOffset()
        : 0;
  }

  private boolean areMissedWritesKnown(CandidateDisk candidate, RollbackDetection traces)
      throws IOException {
    List<BitmapHeaderReadResult> headers = candidate.metadata().bitmapHeaders();
    boolean sameGeometry =
        !headers.isEmpty()
            && headers.getFirst() instanceof BitmapHeaderReadResult.Valid valid
            && valid.header().geometry().equals(bitmap.geometry());
    // The returning disk may be an older snapshot of the disk that dropped out.
    return kind != BitmapKind.NONE
        && sameGeometry
        && candidate.superblock().size() == members.current().sizeSectors()
        && candidate.superblock().events() >= eventsCleared()
        && traces.isCoveredByLiveBitmap(
            candidate, CandidateDisk.read(members.current().inSync().getFirst().member().device()));
  }

  /** Returns the array's event count at the last time that any node cleared a bitmap bit. */
  private long eventsCleared() throws IOException {
    long own = bitmap.header().eventsCleared();
    return cluster.isShared() ? Math.max(own, storage.maxEventsCleared()) : own;
  }

  /**
   * Records in the disk's superblock that the disk needs a full rebuild. Call this method before
   * overwriting the disk's bitmap slots. If the disk was restored from a snapshot, the old slots
   * contain the evidence. If the re-add is interrupted after the slots are overwritten, only the
   * superblock shows that the disk needs a full rebuild.
   */
  static void markForFullRebuild(CandidateDisk candidate) throws IOException {
    Superblock.Builder own =
        candidate.superblock().toBuilder().without(SuperblockFeature.RECOVERY_BITMAP);
    Superblock marked = own.with(SuperblockFeature.RECOVERY_OFFSET).recoveryOffset(0).build();
    SuperblockWriter.store(candidate.device(), RebuildResumePoint.set(marked, 0));
  }

  /**
   * Merges the disk's bitmap into the array's bitmap. The merge ensures that the rebuild also
   * covers writes that were in flight when the disk left the array.
   */
  private void adoptBits(CandidateDisk candidate) throws IOException {
    List<BitmapHeaderReadResult> headers = candidate.metadata().bitmapHeaders();
    try {
      for (int slot = 0; slot < headers.size(); slot++) {
        if (headers.get(slot) instanceof BitmapHeaderReadResult.Valid) {
          BitmapSlotStorage.loadSlot(candidate, slot, bitmap, true);
        }
      }
      bitmap.rewriteAll();
    } finally {
      resyncCoordinator.wake(); // The chunks need a resync even if the re-add does not complete.
    }
  }

  /**
   * Writes empty bitmap slots to the disk. This node's own slot is written later, before the member
   * is activated.
   */
  private void writeSlots(Member member) throws IOException {
    if (kind == BitmapKind.NONE) {
      return;
    }
    BitmapHeader header = bitmap.header();
    int slots = kind == BitmapKind.CLUSTERED ? header.nodes() : 1;
    BitmapArea area = BitmapSlotStorage.area(member.superblock(), bitmap.geometry(), slots);
    BitmapHeader vacant = header.toBuilder().events(0).eventsCleared(0).build();
    BitmapSlotInitializer.writeAll(member.device(), area, slots == 1 ? header : vacant, true);
  }

  /**
   * Verifies that the disk that is being added is still compatible with the array. The disk gets a
   * new device number if its original number has since been taken by another disk.
   *
   * @param set the current set of members, which no other node may change during the call
   */
  public Member revalidate(DiskBeingAdded announced, MemberSet set) throws IOException {
    Member member = announced.member();
    long _ = checkCapacity(member.device(), member.superblock().dataOffset());
    if (set.sizeSectors() != member.superblock().size()) {
      throw ArrayException.failed("the size of the array changed during the operation; try again");
    }
    announced.checkAnnouncementIntact();
    if (set.findByNumber(member.devNumber()).isPresent()) {
      announced.setDeviceNumber(freeDeviceNumber(set));
    }
    return member;
  }

  /**
   * Returns a device number that no member uses. An absent member may still return, so its number
   * is reused only as a last resort.
   */
  private int freeDeviceNumber(MemberSet set) {
    IntPredicate isReserved = reservedNumbers();
    Superblock any = set.superblock();
    int lowest = -1;
    for (int number = 0; number < Superblock.MAX_DEV; number++) {
      if (set.findByNumber(number).isEmpty()) {
        if (any.roleOf(number) == Superblock.ROLE_SPARE && !isReserved.test(number)) {
          return number;
        }
        lowest = lowest < 0 ? number : lowest;
      }
    }
    return lowest;
  }

  /**
   * Selects the numbers of absent disks, which the superblocks list as unused. Without a failure
   * record, only the members that were missing at this start are known.
   */
  private IntPredicate reservedNumbers() {
    DiskFailureRecorder recorder = members.failureLog();
    Optional<DiskFailureRecord> record = recorder.isOpen() ? recorder.tryRead() : Optional.empty();
    return record.isPresent() ? record.get()::isReserved : missingAtStart::contains;
  }
}

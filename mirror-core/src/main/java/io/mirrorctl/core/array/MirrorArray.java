package io.mirrorctl.core.array;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.assembly.AssembledArrayState;
import io.mirrorctl.core.array.internal.assembly.MissingMemberCheck;
import io.mirrorctl.core.array.internal.atomic.AtomicWriteCrashRecovery;
import io.mirrorctl.core.array.internal.atomic.AtomicWrites;
import io.mirrorctl.core.array.internal.atomic.DeadNodeAtomicWriteReplayer;
import io.mirrorctl.core.array.internal.atomic.RedoAreaReservation;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.integrity.ChecksumIoInterceptor;
import io.mirrorctl.core.array.internal.integrity.ChecksumSubsystem;
import io.mirrorctl.core.array.internal.integrity.ChecksumSubsystemFactory;
import io.mirrorctl.core.array.internal.integrity.DamageLog;
import io.mirrorctl.core.array.internal.integrity.DamageRecordStorage;
import io.mirrorctl.core.array.internal.integrity.HoleVerifyingExtentReader;
import io.mirrorctl.core.array.internal.integrity.MemberRangeBuffers;
import io.mirrorctl.core.array.internal.integrity.OnDemandBlockReconciler;
import io.mirrorctl.core.array.internal.integrity.TransientCorruptionDetector;
import io.mirrorctl.core.array.internal.io.ArrayDevice;
import io.mirrorctl.core.array.internal.io.ArrayIoHalter;
import io.mirrorctl.core.array.internal.io.ArrayIoPath;
import io.mirrorctl.core.array.internal.io.AsyncArrayIoPath;
import io.mirrorctl.core.array.internal.io.BadBlockRepair;
import io.mirrorctl.core.array.internal.io.BitmapTrackedWrite;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.MirroredWriteOperation;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.array.internal.io.ReadMemberSelector;
import io.mirrorctl.core.array.internal.io.ReadRepair;
import io.mirrorctl.core.array.internal.io.SectorAlignmentAdapter;
import io.mirrorctl.core.array.internal.io.SuspendedWriteRanges;
import io.mirrorctl.core.array.internal.lifecycle.ArrayLifecycle;
import io.mirrorctl.core.array.internal.lifecycle.ArrayShutdownMetadataWriter;
import io.mirrorctl.core.array.internal.lifecycle.ArrayStartupMetadataWriter;
import io.mirrorctl.core.array.internal.management.ArrayResizer;
import io.mirrorctl.core.array.internal.management.AutomaticReAdd;
import io.mirrorctl.core.array.internal.management.DiskFailureRecordUpdater;
import io.mirrorctl.core.array.internal.management.NewMemberDiskInitializer;
import io.mirrorctl.core.array.internal.management.PendingMemberChange;
import io.mirrorctl.core.array.internal.management.ReAddEligibility;
import io.mirrorctl.core.array.internal.member.AbandonableDevice;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.membership.AdminCommandLock;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.DiskServerShutdownHandler;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.RemovedDiskIoTracker;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.array.internal.membership.UnreachableDiskHandler;
import io.mirrorctl.core.array.internal.membership.UnresponsiveDiskPolicy;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.array.internal.metadata.MemberMetadataVerifier;
import io.mirrorctl.core.array.internal.metadata.MemberSetChangeApplier;
import io.mirrorctl.core.array.internal.metadata.MetadataAreaLocator;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.array.internal.peer.PeerRequestHandler;
import io.mirrorctl.core.array.internal.sync.ResyncRangeCopier;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import java.io.Closeable;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/**
 * An assembled RAID1 array on this node.
 *
 * <p>This class creates and connects the array's components, and delegates all work to them. The
 * components are in the subpackages of {@code internal}. The package description lists the layers.
 *
 * <p>Threading: thread-safe. Failure: errors of individual members are handled internally. An
 * exception means that the request was not executed or, for a write, that the outcome is unknown.
 */
public final class MirrorArray implements Closeable {
  // These components are package-private because tests inspect them.
  final DiskWatchdog watchdog;
  final MemberSetManager members;
  final UnresponsiveDiskPolicy unresponsivePolicy;
  final MemberIoQuiesceGate gate;
  final ResyncThreadCoordinator resyncCoordinator;
  final RangeLock rangeLock = new RangeLock();
  final SuspendedWriteRanges suspended;
  final WriteIntentBitmap bitmap;
  final DiskIdentityMonitor identityMonitor;
  final ReadMemberSelector readSelector;
  final ArrayChecksumManager checksums;
  final RedoAreaReservation redo;

  private final ArrayAccessMode access;
  private final BitmapKind kind;
  private final SectorSize sectorSize;
  private final MaxMemberSectorSize maxSectorSize;
  private final ClusterPort cluster;
  private final Env env;
  private final EventListeners events = new EventListeners();
  private final MemberWriteDispatcher writes;
  private final ArrayIoPath ioPath;
  private final SectorAlignmentAdapter aligned;
  private final AsyncArrayIoPath asyncIoPath;
  private final AtomicWrites atomic;
  private final AtomicWriteCrashRecovery atomicRecovery;
  private final SyncWork sync;
  private final Scrubbing scrubbing;
  private final ArrayNote note;
  private final ArrayShutdownMetadataWriter shutdownWriter;
  private final ArrayLifecycle lifecycle;
  private final ArrayControl control;
  private final Members disks;
  private final AutomaticReAdd reAdd;

  /**
   * Builds the components from the lowest layer to the highest. The constructor performs no I/O,
   * and no component refers to this object.
   */
  private MirrorArray(
      String name,
      AssembledArrayState assembly,
      ArrayOptions requested,
      ClusterPort cluster,
      DiskWatchdog watchdog,
      Env env) {
    boolean isShared = cluster.isShared();
    ArrayOptions options = isShared ? requested.withReadPolicy(ReadPolicy.CLUSTERED) : requested;
    UUID uuid = assembly.sharedProperties().uuid();
    this.access = new ArrayAccessMode(name, options.readOnly());
    this.kind = assembly.kind();
    this.sectorSize = assembly.sectorSize();
    this.maxSectorSize = new MaxMemberSectorSize(assembly.maxSectorBytes());
    this.cluster = cluster;
    this.watchdog = watchdog;
    this.env = env;

    // The set of members, and the locks that guard it.
    this.gate = new MemberIoQuiesceGate(env.ticker());
    this.members =
        new MemberSetManager(assembly.members(), gate, cluster, !options.readOnly(), env);
    this.suspended = new SuspendedWriteRanges(isShared, env.ticker());
    this.resyncCoordinator = new ResyncThreadCoordinator(cluster);
    this.unresponsivePolicy = new UnresponsiveDiskPolicy(members, gate, watchdog, cluster, env);
    this.writes =
        new MemberWriteDispatcher(
            new MirroredWriteOperation.Context(members, gate, suspended, env), events);
    var commandLock = new AdminCommandLock();
    var halter = new ArrayIoHalter(gate, suspended);

    // The metadata on the members.
    boolean inMemory = kind == BitmapKind.NONE || options.readOnly();
    var storage =
        new BitmapSlotStorage(writes, members, cluster.slot(), assembly.geometry(), inMemory);
    this.bitmap = new WriteIntentBitmap(assembly.geometry(), assembly.header(), storage, env);
    boolean isSoleWriter = !isShared && !options.readOnly();
    var memberVerifier =
        new MemberMetadataVerifier(members, bitmap, cluster.slot(), isShared, isSoleWriter);
    this.identityMonitor =
        new DiskIdentityMonitor(members, memberVerifier, isShared, events, env.ticker());
    var areas = new MetadataAreaLocator(kind, bitmap);
    var superblocks = new SuperblockWriter(kind, sectorSize, env);
    superblocks.setChecksumsPending(assembly.expectsChecksums());
    superblocks.resyncOffset(assembly.plan().freshest().resyncOffset());
    superblocks.setKeepsRedo(assembly.plan().keepsRedo());
    var pendingChange = new PendingMemberChange(watchdog, env);
    members
        .committer()
        .setApplier(
            new MemberSetChangeApplier(
                access,
                kind,
                members,
                resyncCoordinator,
                writes,
                bitmap,
                storage,
                superblocks,
                events,
                cluster,
                env,
                pendingChange::onApplied));
    writes.setLossListener(bitmap::markDirtyUntracked);
    storage.setDiskCheck(identityMonitor::check);

    // The data path, with the checksums that verify it.
    ReadBalancingStrategy policy = ReadBalancingStrategy.of(options.readPolicy());
    this.readSelector = new ReadMemberSelector(policy, members, rangeLock, bitmap);
    var repair =
        new ReadRepair(
            options, maxSectorSize, members, gate, rangeLock, writes, bitmap, events, cluster);
    var copyReader = new MemberRangeBuffers.Reader(members, gate, repair, env.io());
    this.checksums =
        new ArrayChecksumManager(
            access,
            uuid,
            kind,
            members,
            gate,
            rangeLock,
            resyncCoordinator,
            commandLock,
            writes,
            bitmap,
            superblocks,
            events,
            cluster,
            env,
            new DamageRecordStorage(
                uuid, members, gate, writes, identityMonitor, areas::damageArea),
            new ChecksumSubsystemFactory(
                access,
                uuid,
                members,
                gate,
                writes,
                bitmap,
                storage,
                identityMonitor,
                cluster,
                env,
                copyReader));
    var verifier = new ChecksumIoInterceptor(rangeLock, cluster, checksums);
    this.ioPath = createIoPath(repair, verifier);
    this.aligned = new SectorAlignmentAdapter(rangeLock, ioPath);
    this.asyncIoPath =
        new AsyncArrayIoPath(members, gate, rangeLock, writes, watchdog, env, ioPath, readSelector);

    // Atomic writes.
    this.redo =
        new RedoAreaReservation(
            access, uuid, kind, members, rangeLock, bitmap, superblocks, cluster, ioPath);
    this.atomicRecovery = new AtomicWriteCrashRecovery(redo, options, cluster, ioPath);
    this.atomic = new AtomicWrites(redo, name, rangeLock, halter, cluster, env, ioPath);

    // Copying and comparing.
    this.sync =
        new SyncWork(
            maxSectorSize,
            members,
            resyncCoordinator,
            writes,
            bitmap,
            storage,
            cluster,
            new ResyncRangeCopier(
                policy,
                maxSectorSize,
                members,
                gate,
                rangeLock,
                writes,
                areas,
                cluster,
                env,
                repair,
                checksums),
            checksums);
    this.scrubbing =
        new Scrubbing(
            policy,
            maxSectorSize,
            members,
            rangeLock,
            writes,
            bitmap,
            copyReader,
            new BadBlockRepair(members, gate, repair),
            checksums,
            verifier);

    // Start, stop, and the requests of other nodes.
    var removedDisks = new RemovedDiskIoTracker();
    this.note = new ArrayNote(access, uuid, members, writes, areas, identityMonitor, cluster, env);
    this.shutdownWriter =
        new ArrayShutdownMetadataWriter(
            access,
            kind,
            sectorSize,
            members,
            writes,
            bitmap,
            superblocks,
            cluster,
            ioPath,
            redo,
            checksums);
    this.lifecycle =
        new ArrayLifecycle(
            name,
            uuid,
            kind,
            options,
            members,
            gate,
            halter,
            writes,
            bitmap,
            areas,
            identityMonitor,
            pendingChange,
            events,
            cluster,
            env,
            assembly,
            checksums,
            atomicRecovery,
            new ArrayStartupMetadataWriter(
                kind, options, members, writes, bitmap, storage, superblocks, cluster, env),
            shutdownWriter,
            note::seal,
            unresponsivePolicy,
            ioPath::requestCount);
    this.control =
        new PeerRequestHandler(
            maxSectorSize,
            members,
            gate,
            rangeLock,
            suspended,
            resyncCoordinator,
            halter,
            writes,
            bitmap,
            storage,
            superblocks,
            watchdog,
            identityMonitor,
            pendingChange,
            cluster,
            env,
            removedDisks,
            checksums,
            new DeadNodeAtomicWriteReplayer(redo, rangeLock, suspended, ioPath),
            lifecycle);

    // Disk management.
    var diskInitializer =
        new NewMemberDiskInitializer(
            name,
            uuid,
            kind,
            sectorSize,
            maxSectorSize,
            members,
            resyncCoordinator,
            bitmap,
            storage,
            areas,
            watchdog,
            identityMonitor,
            cluster,
            env,
            checksums);
    this.disks =
        new Members(
            access,
            maxSectorSize,
            members,
            rangeLock,
            resyncCoordinator,
            commandLock,
            watchdog,
            identityMonitor,
            cluster,
            env,
            removedDisks,
            control,
            diskInitializer,
            new ReAddEligibility(uuid, members, cluster, diskInitializer),
            new ArrayResizer(
                access,
                kind,
                maxSectorSize,
                members,
                rangeLock,
                resyncCoordinator,
                bitmap,
                storage,
                superblocks,
                cluster,
                checksums,
                redo));
    var recordUpdater =
        new DiskFailureRecordUpdater(
            members,
            MissingMemberCheck.of(assembly.plan().placements(), assembly.plan().freshest())
                .numbers(),
            cluster.otherSlots().isEmpty(),
            options.run() && options.force());
    this.reAdd =
        new AutomaticReAdd(
            name,
            members,
            disks.reAddCommands(),
            recordUpdater,
            cluster,
            () -> watchdog.isClosing() || gate.isClosed(),
            env);

    // The callbacks from lower layers to higher ones.
    suspended.onChange(checksums.damage()::windowsChanged);
    repair.setVerifier(() -> checksums.subsystem().map(ChecksumSubsystem::verifier));
    storage.setPreFlushTask(checksums::writeMarks);
    identityMonitor.setLossListeners(lifecycle::onChangedByOtherOwner, lifecycle::overruled);
    events.add(note::onEvent);
    watchdog.setTimeoutHandler(unresponsivePolicy::onTimeout);
  }

  /** Builds the array's I/O path, with the hooks that verify data against the checksums. */
  private ArrayIoPath createIoPath(ReadRepair repair, ChecksumIoInterceptor verifier) {
    Supplier<Optional<ChecksumSubsystem>> unshared =
        cluster.isShared() ? Optional::empty : checksums::subsystem;
    var guard =
        new OnDemandBlockReconciler(
            unshared, checksums.reconciler(), members, readSelector, rangeLock, bitmap);
    var corruptionDetector =
        new TransientCorruptionDetector(unshared, verifier, checksums.corruptionReporter());
    var extents =
        new HoleVerifyingExtentReader(members, gate, checksums::subsystem, cluster.isShared());
    var writeState =
        new BitmapTrackedWrite.SharedState(
            new AtomicLong(),
            resyncCoordinator::wake,
            events,
            range -> {
              corruptionDetector.recordWrite(range);
              checksums.damage().rewritten(range);
            });
    return new ArrayIoPath(
        members,
        gate,
        rangeLock,
        writes,
        bitmap,
        maxSectorSize,
        writeState,
        readSelector,
        repair,
        verifier,
        guard,
        corruptionDetector,
        extents);
  }

  private void watchDiskServers() {
    BooleanSupplier isReAddEnabled = () -> reAdd().isActive() && kind != BitmapKind.NONE;

    var shutdownHandler =
        new DiskServerShutdownHandler(members, gate, isReAddEnabled, reAdd()::status, env);
    var unreachable = new UnreachableDiskHandler(members, cluster, isReAddEnabled, env.ticker());
    watchdog.setShutdownVoter(shutdownHandler::vote);
    watchdog.setUnreachableListener(unreachable::check);
  }

  /**
   * Assembles an array from the given disks and starts it.
   *
   * @param devices the disks, opened with the access that the options require; they are closed if
   *     this method fails
   */
  public static MirrorArray assemble(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      ClusterPort cluster,
      Env env)
      throws IOException {
    var watchdog = new DiskWatchdog(options.diskTimeout(), cluster.isShared(), env);
    List<AbandonableDevice> disks = devices.stream().map(watchdog::wrap).toList();
    try {
      AssembledArrayState assembly =
          AssembledArrayState.read(name, disks, options, cluster, watchdog);
      var array = new MirrorArray(name, assembly, options, cluster, watchdog, env);
      array.start(assembly);
      return array;
    } catch (IOException | RuntimeException | Error e) {
      AssembledArrayState.closeAll(disks, e);
      throw e;
    }
  }

  private void start(AssembledArrayState assembly) throws IOException {
    assembly.excludedDisks().forEach(disk -> IoTask.closeQuietly(disk, disk.name()));
    for (MirrorLeg leg : members.current().legs()) {
      identityMonitor.add(leg.member());
    }
    assembly.loadBits(bitmap);
    lifecycle.start(assembly);
    watchDiskServers();
  }

  /** Returns the interface through which the cluster controls this array. */
  public ArrayControl control() {
    return control;
  }

  /** Returns the name of the array on this node. */
  public String name() {
    return access.name();
  }

  /**
   * Returns the notices that were raised during assembly and still apply, such as a notice that a
   * disk is stale.
   */
  public ImmutableList<String> notices() {
    ImmutableList.Builder<String> notices =
        ImmutableList.<String>builder().addAll(lifecycle.notices());
    sectorSize.warning(name(), maxSectorSize.bytes(), cluster.isShared()).ifPresent(notices::add);
    return notices.build();
  }

  /**
   * Returns the block device through which clients access the array. The device's minimum block
   * size is the array's {@linkplain #sectorBytes sector size}. However, an array with 512-byte
   * sectors accepts unaligned requests and reports a minimum block size of 1. Closing the device
   * does nothing.
   */
  public BlockDevice device() {
    return device(sectorBytes() > SectorRange.SECTOR_BYTES ? sectorBytes() : 1);
  }

  private BlockDevice device(int alignment) {
    return new ArrayDevice(
        access,
        sectorSize,
        maxSectorSize,
        cluster,
        ioPath,
        aligned,
        asyncIoPath,
        atomic,
        atomicRecovery.interruptedWrites(),
        alignment);
  }

  /**
   * Returns a variant of {@link #device()} that accepts unaligned requests. Requests must still be
   * aligned if the array is shared, or if its superblocks record a logical block size for md. The
   * returned device does not advertise the sector size, so do not export the device to hosts.
   */
  public BlockDevice unalignedDevice() {
    return device(1);
  }

  /**
   * Returns the redo area, which is the journal at the end of the array. The redo area is reserved
   * for {@link BlockDevice#writeAtomically}.
   */
  public ArrayRedo redo() {
    return new ArrayRedo(redo);
  }

  /**
   * Returns the interface for managing checksums and querying the errors that they have detected.
   */
  public Checksums checksums() {
    return new Checksums(checksums);
  }

  /** Returns the persistent log of damaged sectors found by checks, reads and recoveries. */
  public DamageLog damage() {
    return checksums.damage();
  }

  /**
   * Returns the interface for accessing the array's note. The note is a small record that a higher
   * layer stores on the member disks.
   */
  public ArrayNote note() {
    return note;
  }

  /**
   * Returns the interface for adding, failing, removing, replacing and re-adding members, and for
   * resizing the array.
   */
  public Members members() {
    return disks;
  }

  /**
   * Returns the background loop that automatically re-adds failed disks when they return. The node
   * starts the loop. This method is not part of the API.
   */
  public AutomaticReAdd reAdd() {
    return reAdd;
  }

  /**
   * Returns whether, in the last 10 seconds, a write has failed because no in-sync member had free
   * space.
   */
  public boolean isOutOfSpace() {
    return writes.isOutOfSpace();
  }

  /** Returns the interface for copying data between members during resyncs and rebuilds. */
  public SyncWork sync() {
    return sync;
  }

  /** Returns the interface for comparing members. */
  public Scrubbing scrubbing() {
    return scrubbing;
  }

  public boolean isReadOnly() {
    return access.isReadOnly();
  }

  /** Registers a listener for all future events. */
  public void listen(ArrayEvent.Listener listener) {
    events.add(listener);
  }

  /** Notifies the listeners. An exception from a listener does not affect the caller. */
  public void happened(ArrayEvent event) {
    events.accept(event);
  }

  /** Returns the number of client requests since assembly. */
  public long clientRequests() {
    return ioPath.requestCount();
  }

  /**
   * Returns the conditions that currently block requests, or would block new requests. The list is
   * empty if nothing blocks requests.
   */
  public List<ArrayWait> waits() {
    List<ArrayWait> waits = new ArrayList<>();
    gate.currentPause().ifPresent(waits::add);
    waits.addAll(suspended.waits());
    waits.addAll(identityMonitor.waits());
    members.pendingFailureWait().ifPresent(waits::add);
    bitmap
        .pagesInFlight()
        .map(pages -> new ArrayWait.BitmapWritesInFlight(pages.waiting(), pages.millis()))
        .ifPresent(waits::add);
    return List.copyOf(waits);
  }

  /**
   * Returns the ranges that other nodes are currently copying, keyed by the slot of the copying
   * node. This node suspends its writes to those ranges.
   */
  public Map<Integer, List<SectorRange>> windows() {
    return suspended.windows();
  }

  /** Returns the disks that are connected and in use, and whose servers are not shutting down. */
  public List<String> availableDisks() {
    return members.current().writable().stream()
        .map(MirrorLeg::member)
        .filter(member -> member.device().isAvailable())
        .map(Member::disk)
        .toList();
  }

  /** Returns the current status of the array. */
  public ArrayStatus status() {
    MemberSet set = members.current();
    Superblock any = set.legs().getFirst().member().superblock();
    return new ArrayStatus(
        any.setUuid(),
        any.setName(),
        set.sizeSectors(),
        set.events(),
        set.raidDisks(),
        access.isReadOnly(),
        set.isDegraded(),
        sectorSize.logicalBlockSize(),
        kind,
        kind == BitmapKind.NONE ? 0 : bitmap.geometry().chunkBytes(),
        kind == BitmapKind.CLUSTERED ? bitmap.header().nodes() : kind == BitmapKind.NONE ? 0 : 1,
        cluster.slot(),
        bitmap.dirtyChunks(),
        bitmap.neededChunks(),
        set.legs().stream().map(MirrorArray::status).collect(toImmutableList()));
  }

  private static ArrayStatus.MemberStatus status(MirrorLeg leg) {
    Member member = leg.member();
    return new ArrayStatus.MemberStatus(
        member.disk(),
        member.devNumber(),
        leg.role(),
        leg.state(),
        member.readErrors().get(),
        member.badBlocks().log().sectors(),
        member.isWriteMostly(),
        member.uuid());
  }

  /**
   * Returns the number of bitmap pages written since assembly. Each page is written to all members.
   */
  public long bitmapWrites() {
    return kind == BitmapKind.NONE ? 0 : bitmap.pagesWritten();
  }

  /**
   * Clears the bitmap bits of chunks that are idle and identical on all members. This method does
   * not wait for the next sweep of the bitmap.
   */
  public void clearIdleBits() throws IOException {
    bitmap.flushClean();
  }

  /**
   * Schedules a bitmap change, which is made when the array stops. The change is skipped if other
   * nodes are using the array when it stops. The change takes effect at the next assembly. An
   * existing bitmap can only be removed; an array without a bitmap can get any kind of bitmap.
   *
   * @throws ArrayException if the array can never have this bitmap, or cannot have it in its
   *     current state
   */
  public void changeBitmapAtStop(NextBitmap next) throws IOException {
    shutdownWriter.changeBitmap(next);
  }

  /** Checks whether the array can have this bitmap, and throws an exception if it cannot. */
  public void checkBitmap(NextBitmap next) throws IOException {
    shutdownWriter.checkBitmap(next);
  }

  /**
   * Schedules a new logical block size, which is written to the superblocks when the array stops.
   * The change is skipped if other nodes are using the array when it stops. The change takes effect
   * at the next assembly.
   *
   * @param bytes a power of two from 512 to 4096, or 0 to record no size
   * @throws ArrayException if a member's sectors are larger than {@code bytes}
   */
  public void changeLogicalBlockSizeAtStop(int bytes) throws IOException {
    shutdownWriter.changeLogicalBlockSize(bytes);
  }

  /**
   * Checks whether the array can have this logical block size, and throws an exception if it
   * cannot.
   */
  public void checkLogicalBlockSize(int bytes) throws IOException {
    shutdownWriter.checkLogicalBlockSize(bytes);
  }

  /** Returns the logical sector size that the array presents to its clients, in bytes. */
  public int sectorBytes() {
    return sectorSize.bytes();
  }

  /**
   * Schedules a new sector size, which is recorded when the array stops. The change is skipped if
   * other nodes are using the array when it stops. The data is not converted. If the superblocks
   * also store Linux md's own logical block size, that field is updated too.
   *
   * @param bytes 512, 1024, 2048 or 4096
   * @throws ArrayException if {@link #checkSectorSize} rejects the size
   */
  public void changeSectorSizeAtStop(int bytes) throws IOException {
    shutdownWriter.changeSectorSize(bytes);
  }

  /**
   * Checks whether the array can have this sector size.
   *
   * @throws ArrayException if the size is invalid. A size below a member's sector size is also
   *     refused if the array is clustered or records md's logical block size
   */
  public void checkSectorSize(int bytes) throws IOException {
    shutdownWriter.checkSectorSize(bytes);
  }

  /**
   * Stops the array. This method lets in-flight writes complete and clears the bitmap bits of clean
   * chunks. If all members are identical, this method also marks the superblocks clean. All copying
   * between members must have stopped before the call. The thread's interrupt status is preserved.
   *
   * <p>This method waits only a few seconds for an unresponsive disk, even if that disk is the last
   * member.
   */
  @Override
  public void close() throws IOException {
    aboutToClose();
    try (Closeable _ = lifecycle::stop) {
      if (!cluster.isShared() && !gate.isClosed()) {
        finishChecksums();
      }
    } finally {
      // A shared array needs no flush here, because it stores the causes of failures before each
      // member change.
      if (!cluster.isShared()) {
        members.failureLog().flush();
      }
    }
  }

  /**
   * Computes the checksums of recently written blocks, and stops after a few seconds at most. For
   * an unshared array, {@link #close} calls this method. For a shared array, call this method
   * before acquiring the cluster lock that serializes changes to the array (the token).
   */
  public void finishChecksums() {
    new ShutdownChecksumUpdater(checksums.updater(), scrubbing, cluster, env.ticker()).run();
  }

  /** Returns whether the array was closed with all client writes on stable storage. */
  public boolean hasKeptAll() {
    return lifecycle.stoppedDurably();
  }

  /** Returns whether the storage has lost client writes since the last successful flush. */
  public boolean hasLost() {
    return writes.hasLostWrites();
  }

  /**
   * Prepares for {@link #close} by shortening the disk timeout. Call this method before stopping
   * other work, so that a hung disk does not block that work for long.
   */
  public void aboutToClose() {
    watchdog.markClosing();
  }
}

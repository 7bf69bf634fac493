package io.mirrorctl.core.array;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.assembly.AssembledArrayState;
import io.mirrorctl.core.array.internal.atomic.AtomicLayer;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.integrity.DamageLog;
import io.mirrorctl.core.array.internal.integrity.IntegrityLayer;
import io.mirrorctl.core.array.internal.io.ArrayDevice;
import io.mirrorctl.core.array.internal.io.BusyTime;
import io.mirrorctl.core.array.internal.io.IoLayer;
import io.mirrorctl.core.array.internal.lifecycle.ArrayLifecycle;
import io.mirrorctl.core.array.internal.lifecycle.ArrayShutdownMetadataWriter;
import io.mirrorctl.core.array.internal.lifecycle.LifecycleLayer;
import io.mirrorctl.core.array.internal.management.AutomaticReAdd;
import io.mirrorctl.core.array.internal.management.DiskFailureRecordUpdater;
import io.mirrorctl.core.array.internal.management.ManagementLayer;
import io.mirrorctl.core.array.internal.management.PendingMemberChange;
import io.mirrorctl.core.array.internal.member.AbandonableDevice;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MemberLayer;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.DiskServerShutdownHandler;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.array.internal.membership.UnreachableDiskHandler;
import io.mirrorctl.core.array.internal.metadata.MetadataLayer;
import io.mirrorctl.core.array.internal.metadata.NeverWrittenCheck;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.array.internal.peer.PeerRequestHandler;
import io.mirrorctl.core.array.internal.sync.SyncLayer;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import java.io.Closeable;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.BooleanSupplier;

/**
 * An assembled RAID1 array on this node.
 *
 * <p>This class calls the factory of each layer, and delegates all work to the components that they
 * create. The components are in the subpackages of {@code internal}. The package description lists
 * the layers.
 *
 * <p>Threading: thread-safe. Failure: errors of individual members are handled internally. An
 * exception means that the request was not executed or, for a write, that the outcome is unknown.
 */
@Api
public final class MirrorArray implements Closeable {
  // These layers are package-private because tests inspect their components.
  final MemberLayer member;
  final MembershipLayer membership;
  final IoLayer io;
  final MetadataLayer metadata;
  final IoLayer.Reads reads;
  final IntegrityLayer integrity;
  final AtomicLayer atomic;

  private final ArrayContext context;
  private final EventListeners events = new EventListeners();
  private final IoLayer.Clients clients;
  private final BusyTime clientBusyTime;
  private final ArrayNote note;
  private final IncompleteFlag incomplete;
  private final ArrayShutdownMetadataWriter shutdownWriter;
  private final ArrayLifecycle lifecycle;
  private final DiskFailureRecordUpdater recordUpdater;
  private final ArrayControl control;
  private final FacadeLayer facade;

  /**
   * Builds the layers from the lowest to the highest. The constructor performs no I/O, and no
   * component refers to this object.
   */
  private MirrorArray(
      String name,
      AssembledArrayState assembly,
      ArrayOptions requested,
      ClusterPort cluster,
      DiskWatchdog watchdog,
      Env env) {
    ArrayOptions options =
        cluster.isShared() ? requested.withReadPolicy(ReadPolicy.CLUSTERED) : requested;
    UUID uuid = assembly.sharedProperties().uuid();
    context = new ArrayContext(name, uuid, assembly.kind(), options, events, cluster, env);
    var maxSectorSize = new MaxMemberSectorSize(assembly.maxSectorBytes());
    member = new MemberLayer(watchdog, assembly.sectorSize(), maxSectorSize);
    membership = MembershipLayer.create(context, watchdog, assembly.members());
    io = IoLayer.create(context, membership);

    var pendingChange = new PendingMemberChange(watchdog, env);
    metadata = createMetadata(assembly, pendingChange);
    WriteIntentBitmap bitmap = metadata.bitmap();
    reads = IoLayer.Reads.create(context, member, membership, io, bitmap);
    integrity = IntegrityLayer.create(context, membership, io, metadata, reads.repair());
    ArrayChecksumManager checksums = integrity.checksums();
    IoLayer.Hooks hooks = integrity.createHooks(context, membership, io, bitmap, reads.selector());
    clients = IoLayer.Clients.create(context, member, membership, io, bitmap, reads, hooks);
    clientBusyTime = new BusyTime(env.ticker());
    incomplete = new IncompleteFlag(context.access(), membership.members(), clients.ioPath());
    atomic = AtomicLayer.create(context, membership.members(), io, metadata, clients.ioPath());

    var sync = SyncLayer.create(context, member, membership, io, reads, metadata, checksums);
    var management =
        ManagementLayer.create(
            context, member, membership, io, metadata, assembly.plan(), checksums, atomic.redo());
    recordUpdater = management.recordUpdater();
    note = createNote();
    var lifecycleLayer =
        LifecycleLayer.create(
            context,
            membership,
            io,
            metadata,
            assembly,
            clients.ioPath(),
            checksums,
            atomic,
            pendingChange,
            note::seal);
    lifecycle = lifecycleLayer.lifecycle();
    shutdownWriter = lifecycleLayer.shutdownWriter();
    control =
        new PeerRequestHandler(
            context,
            member,
            membership,
            io,
            metadata,
            checksums,
            atomic.replayer(),
            pendingChange,
            lifecycle);
    facade =
        FacadeLayer.create(
            context, member, membership, io, reads, metadata, integrity, sync, management, control);

    events.add(note::onEvent);
  }

  /** Creates the metadata layer with the state that was read from the disks. */
  private MetadataLayer createMetadata(
      AssembledArrayState assembly, PendingMemberChange pendingChange) {
    var layer =
        MetadataLayer.create(
            context,
            member,
            membership,
            io.writes(),
            assembly.geometry(),
            assembly.header(),
            pendingChange::onApplied);
    SuperblockWriter superblocks = layer.superblocks();
    superblocks.setChecksumsPending(assembly.expectsChecksums());
    superblocks.resyncOffset(assembly.plan().freshest().resyncOffset());
    superblocks.setKeepsRedo(assembly.plan().keepsRedo());
    return layer;
  }

  private ArrayNote createNote() {
    return new ArrayNote(
        context.access(),
        context.uuid(),
        membership.members(),
        io.writes(),
        metadata.areas(),
        metadata.identityMonitor(),
        context.cluster(),
        context.env());
  }

  private void watchDiskServers() {
    BooleanSupplier isReAddEnabled = () -> reAdd().isActive() && context.kind() != BitmapKind.NONE;

    var shutdownHandler =
        new DiskServerShutdownHandler(
            membership.members(),
            membership.gate(),
            isReAddEnabled,
            reAdd()::status,
            context.env());
    var unreachable =
        new UnreachableDiskHandler(
            membership.members(), context.cluster(), isReAddEnabled, context.env().ticker());
    member.watchdog().setShutdownVoter(shutdownHandler::vote);
    member.watchdog().setUnreachableListener(unreachable::check);
  }

  /**
   * Assembles an array from the given disks and starts it.
   *
   * @param devices the disks, opened with the access that the options require; they are closed if
   *     this method fails
   */
  @Internal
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
    // Only the first node has read traces that nobody was writing.
    boolean crossed = context.cluster().otherSlots().isEmpty() && assembly.hasCrossedTraces();
    for (MirrorLeg leg : membership.members().current().legs()) {
      metadata.identityMonitor().add(leg.member(), !crossed);
    }
    assembly.loadBits(metadata.bitmap());
    if (!isReadOnly()) {
      context
          .cluster()
          .failureRecording(context.uuid())
          .ifPresent(recording ->
              recordUpdater.prepareStart(recording, context.env().wallClock().instant()));
    }
    lifecycle.start(assembly);
    watchDiskServers();
  }

  /** Returns the interface through which the cluster controls this array. */
  @Internal
  public ArrayControl control() {
    return control;
  }

  /** Returns the name of the array on this node. */
  public String name() {
    return context.name();
  }

  /**
   * Returns the notices that were raised during assembly and still apply, such as a notice that a
   * disk is stale.
   */
  public ImmutableList<String> notices() {
    ImmutableList.Builder<String> notices =
        ImmutableList.<String>builder().addAll(lifecycle.notices());
    member
        .sectorSize()
        .warning(name(), member.maxSectorSize().bytes(), context.cluster().isShared())
        .ifPresent(notices::add);
    return notices.build();
  }

  /**
   * Returns the block device through which clients access the array. The device's minimum block
   * size is the array's {@linkplain #sectorBytes sector size}. However, an array with 512-byte
   * sectors accepts unaligned requests and reports a minimum block size of 1. Closing the device
   * does nothing. During a rollback, requests fail with {@link IncompleteArrayException}.
   */
  public BlockDevice device() {
    return incomplete.guard(maintenanceDevice());
  }

  /**
   * Returns a variant of {@link #device()} that ignores the {@link #incomplete} flag. Never give it
   * to a client. This method is not part of the API.
   */
  @Internal
  public BlockDevice maintenanceDevice() {
    return newDevice(sectorBytes() > SectorRange.SECTOR_BYTES ? sectorBytes() : 1);
  }

  private BlockDevice newDevice(int alignment) {
    return new ArrayDevice(
        context.access(),
        member.sectorSize(),
        member.maxSectorSize(),
        context.cluster(),
        clients.ioPath(),
        clients.aligned(),
        clients.asyncIoPath(),
        atomic.writes(),
        atomic.recovery().interruptedWrites(),
        clientBusyTime,
        alignment);
  }

  /**
   * Returns a variant of {@link #device()} that accepts unaligned requests. Requests must still be
   * aligned if the array is shared, or if its superblocks record a logical block size for md. The
   * returned device does not advertise the sector size, so do not export the device to hosts.
   */
  @Internal
  public BlockDevice unalignedDevice() {
    return incomplete.guard(newDevice(1));
  }

  /** Returns the flag of an unfinished rollback. This method is not part of the API. */
  @Internal
  public IncompleteFlag incomplete() {
    return incomplete;
  }

  /**
   * Returns the redo area, which is the journal at the end of the array. The redo area is reserved
   * for {@link BlockDevice#writeAtomically}.
   */
  @Internal
  public ArrayRedo redo() {
    return new ArrayRedo(atomic.redo());
  }

  /**
   * Returns the interface for managing checksums and querying the errors that they have detected.
   */
  @Internal
  public Checksums checksums() {
    return new Checksums(integrity.checksums());
  }

  /** Returns the persistent log of damaged sectors found by checks, reads and recoveries. */
  @Internal
  public DamageLog damage() {
    return integrity.checksums().damage();
  }

  /**
   * Returns the interface for accessing the array's note. The note is a small record that a higher
   * layer stores on the member disks.
   */
  @Internal
  public ArrayNote note() {
    return note;
  }

  /**
   * Returns the interface for adding, failing, removing, replacing and re-adding members, and for
   * resizing the array.
   */
  @Internal
  public Members members() {
    return facade.disks();
  }

  /**
   * Returns the background loop that automatically re-adds failed disks when they return. The node
   * starts the loop. This method is not part of the API.
   */
  @Internal
  public AutomaticReAdd reAdd() {
    return facade.reAdd();
  }

  /**
   * Returns whether, in the last 10 seconds, a write has failed because no in-sync member had free
   * space.
   */
  public boolean isOutOfSpace() {
    return io.writes().isOutOfSpace();
  }

  /**
   * Returns whether the disks prove that no program has written to the array since it was created
   * without force on disks that looked blank. A result of false proves nothing. This method reads
   * the metadata of the members.
   */
  @Internal
  public boolean isNeverWritten() {
    return NeverWrittenCheck.passes(membership.members().current());
  }

  /** Returns the interface for copying data between members during resyncs and rebuilds. */
  @Internal
  public SyncWork sync() {
    return facade.sync();
  }

  /** Returns the interface for comparing members. */
  @Internal
  public Scrubbing scrubbing() {
    return facade.scrubbing();
  }

  public boolean isReadOnly() {
    return context.options().readOnly();
  }

  /** Registers a listener for all future events. */
  public void listen(ArrayEvent.Listener listener) {
    events.add(listener);
  }

  /** Notifies the listeners. An exception from a listener does not affect the caller. */
  @Internal
  public void happened(ArrayEvent event) {
    events.accept(event);
  }

  /** Returns the time since assembly during which at least one client request was in flight. */
  @Internal
  public long clientBusyNanos() {
    return clientBusyTime.nanos();
  }

  /** Returns the number of client requests since assembly. */
  @Internal
  public long clientRequests() {
    return clients.ioPath().requestCount();
  }

  /**
   * Returns the conditions that currently block requests, or would block new requests. The list is
   * empty if nothing blocks requests.
   */
  @Internal
  public List<ArrayWait> waits() {
    List<ArrayWait> waits = new ArrayList<>();
    membership.gate().currentPause().ifPresent(waits::add);
    waits.addAll(io.suspended().waits());
    waits.addAll(metadata.identityMonitor().waits());
    membership.members().pendingFailureWait().ifPresent(waits::add);
    metadata
        .bitmap()
        .pagesInFlight()
        .map(pages -> new ArrayWait.BitmapWritesInFlight(pages.waiting(), pages.millis()))
        .ifPresent(waits::add);
    return List.copyOf(waits);
  }

  /**
   * Returns the ranges that other nodes are currently copying, keyed by the slot of the copying
   * node. This node suspends its writes to those ranges.
   */
  @Internal
  public Map<Integer, List<SectorRange>> windows() {
    return io.suspended().windows();
  }

  /** Returns the disks that are connected and in use, and whose servers are not shutting down. */
  @Internal
  public List<String> availableDisks() {
    return membership.members().current().writable().stream()
        .map(MirrorLeg::member)
        .filter(member -> member.device().isAvailable())
        .map(Member::disk)
        .toList();
  }

  /** Returns the current status of the array. */
  public ArrayStatus status() {
    BitmapKind kind = context.kind();
    WriteIntentBitmap bitmap = metadata.bitmap();
    MemberSet set = membership.members().current();
    Superblock any = set.legs().getFirst().member().superblock();
    return new ArrayStatus(
        any.setUuid(),
        any.setName(),
        set.sizeSectors(),
        set.events(),
        set.raidDisks(),
        context.options().readOnly(),
        set.isDegraded(),
        member.sectorSize().logicalBlockSize(),
        kind,
        kind == BitmapKind.NONE ? 0 : bitmap.geometry().chunkBytes(),
        kind == BitmapKind.CLUSTERED ? bitmap.header().nodes() : kind == BitmapKind.NONE ? 0 : 1,
        context.cluster().slot(),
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
  @Internal
  public long bitmapWrites() {
    return context.kind() == BitmapKind.NONE ? 0 : metadata.bitmap().pagesWritten();
  }

  /**
   * Clears the bitmap bits of chunks that are idle and identical on all members. This method does
   * not wait for the next sweep of the bitmap.
   */
  @Internal
  public void clearIdleBits() throws IOException {
    metadata.bitmap().flushClean();
  }

  /**
   * Schedules a bitmap change, which is made when the array stops. The change is skipped if other
   * nodes are using the array when it stops. The change takes effect at the next assembly. An
   * existing bitmap can only be removed; an array without a bitmap can get any kind of bitmap.
   *
   * @throws ArrayException if the array can never have this bitmap, or cannot have it in its
   *     current state
   */
  @Internal
  public void changeBitmapAtStop(NextBitmap next) throws IOException {
    shutdownWriter.changeBitmap(next);
  }

  /** Checks whether the array can have this bitmap, and throws an exception if it cannot. */
  @Internal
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
  @Internal
  public void changeLogicalBlockSizeAtStop(int bytes) throws IOException {
    shutdownWriter.changeLogicalBlockSize(bytes);
  }

  /**
   * Checks whether the array can have this logical block size, and throws an exception if it
   * cannot.
   */
  @Internal
  public void checkLogicalBlockSize(int bytes) throws IOException {
    shutdownWriter.checkLogicalBlockSize(bytes);
  }

  /** Returns the logical sector size that the array presents to its clients, in bytes. */
  public int sectorBytes() {
    return member.sectorSize().bytes();
  }

  /**
   * Schedules a new sector size, which is recorded when the array stops. The change is skipped if
   * other nodes are using the array when it stops. The data is not converted. If the superblocks
   * also store Linux md's own logical block size, that field is updated too.
   *
   * @param bytes 512, 1024, 2048 or 4096
   * @throws ArrayException if {@link #checkSectorSize} rejects the size
   */
  @Internal
  public void changeSectorSizeAtStop(int bytes) throws IOException {
    shutdownWriter.changeSectorSize(bytes);
  }

  /**
   * Checks whether the array can have this sector size.
   *
   * @throws ArrayException if the size is invalid. A size below a member's sector size is also
   *     refused if the array is clustered or records md's logical block size
   */
  @Internal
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
      if (!context.cluster().isShared() && !membership.gate().isClosed()) {
        finishChecksums();
      }
    } finally {
      // A shared array must not wait for ZooKeeper, and its store keeps no copy of the record.
      if (!context.cluster().isShared()) {
        membership.members().failureLog().close();
      }
    }
  }

  /**
   * Computes the checksums of recently written blocks, and stops after a few seconds at most. For
   * an unshared array, {@link #close} calls this method. For a shared array, call this method
   * before acquiring the cluster lock that serializes changes to the array (the token).
   */
  @Internal
  public void finishChecksums() {
    new ShutdownChecksumUpdater(
            integrity.checksums().updater(),
            facade.scrubbing(),
            context.cluster(),
            context.env().ticker())
        .run();
  }

  /** Returns whether the array was closed with all client writes on stable storage. */
  @Internal
  public boolean hasKeptAll() {
    return lifecycle.stoppedDurably();
  }

  /** Returns whether the storage has lost client writes since the last successful flush. */
  @Internal
  public boolean hasLost() {
    return io.writes().hasLostWrites();
  }

  /**
   * Prepares for {@link #close} by shortening the disk timeout. Call this method before stopping
   * other work, so that a hung disk does not block that work for long.
   */
  @Internal
  public void aboutToClose() {
    member.watchdog().markClosing();
  }
}

package io.mirrorctl.core.array;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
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
import java.util.function.BooleanSupplier;

/**
 * An assembled RAID1 array on this node.
 *
 * <p>A conductor: the data path is {@link ArrayData}, changes of the member set go through {@link
 * MemberChanges}, disk management is {@link Members}, {@link SyncWork} reports what is to be copied
 * between members, and the resync package copies it; {@link ArrayUse} starts and stops it all. They
 * stand on {@link ArrayParts}.
 *
 * <p>Threading: any thread. Failure: errors of single members are dealt with inside; an exception
 * means that the request was not carried out, or, for writes, that nothing is known about it.
 */
public final class MirrorArray implements Closeable {
  private final ArrayParts parts;
  private final Checksums checksums;
  private final ArrayData data;
  private final ArrayRedo redo;
  private final RedoReplay replay;
  private final SyncWork sync;
  private final Scrubbing scrubbing;
  private final ArrayNote note;
  private final ArrayStop stop;
  private final ArrayUse use;
  private final ArrayControl control;
  private final Members disks;
  private final AutomaticReAdd reAdd;

  /** Each part is built on those before it, and none knows this object. */
  private MirrorArray(ArrayParts parts, Assembly assembly) {
    var repair = new ReadRepair(parts);
    var silent = new SilentDisks(parts);
    var removed = new RemovedDisks();
    this.parts = parts;
    this.checksums = new Checksums(parts, repair);
    this.data = new ArrayData(parts, repair, checksums);
    this.redo = new ArrayRedo(parts, data);
    this.replay = new RedoReplay(redo, parts, data);
    this.sync = new SyncWork(parts, new RangeCopy(parts, repair, checksums), checksums);
    this.scrubbing = new Scrubbing(parts, repair, checksums);
    this.note = new ArrayNote(parts);
    this.stop = new ArrayStop(parts, data, redo, checksums);
    this.use = new ArrayUse(parts, assembly, checksums, replay, stop, note, silent, data::requests);
    this.control =
        new SharedControl(parts, removed, checksums, new RedoTakeover(redo, parts, data), use);
    this.disks = new Members(parts, removed, control, checksums, redo);
    var upkeep =
        new FailureRecordUpkeep(
            parts.members(),
            Absentees.of(assembly.plan().placed(), assembly.plan().freshest()).numbers(),
            parts.cluster().otherSlots().isEmpty(),
            parts.options().run() && parts.options().force());
    this.reAdd =
        new AutomaticReAdd(
            parts.name(),
            parts.members(),
            disks,
            upkeep,
            parts.cluster(),
            () -> parts.watch().isClosing() || parts.gate().isClosed(),
            parts.env());

    // all calls from a part to one that is built on it
    parts.suspended().onChange(checksums.damage()::windowsChanged);
    repair.verifyBy(() -> checksums.kept().map(KeptChecksums::verifier));
    parts.storage().beforeFlush(checksums::writeMarks);
    parts.expected().whenLost(use::taken, use::overruled);
    parts.events().listen(note::happened);
    parts.watch().judgedBy(silent::judge);
  }

  private void watchDiskServers() {
    BooleanSupplier reAdds = () -> reAdd().isActive() && parts.kind() != BitmapKind.NONE;

    var stops =
        new PlannedStops(parts.members(), parts.gate(), reAdds, reAdd()::status, parts.env());
    var unreachable =
        new UnreachableDisks(parts.members(), parts.cluster(), reAdds, parts.env().ticker());
    parts.watch().whenStopping(stops::vote);
    parts.watch().whenUnreachable(unreachable::check);
  }

  /**
   * Assembles an array from these disks and takes it into use.
   *
   * @param devices open, with the access the options ask for; closed here if this fails
   */
  public static MirrorArray assemble(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      ClusterPort cluster,
      Env env)
      throws IOException {
    var watch = new DiskWatch(options.diskTimeout(), cluster.isShared(), env);
    List<MemberDevice> disks = devices.stream().map(watch::guard).toList();
    try {
      Assembly assembly = Assembly.read(name, disks, options, cluster, watch);
      ArrayParts parts = ArrayParts.of(name, assembly, options, cluster, watch, env);
      var array = new MirrorArray(parts, assembly);
      array.start(assembly);
      return array;
    } catch (IOException | RuntimeException | Error e) {
      Assembly.closeAll(disks, e);
      throw e;
    }
  }

  private void start(Assembly assembly) throws IOException {
    assembly.leftOut().forEach(disk -> IoTask.closeQuietly(disk, disk.name()));
    for (Leg leg : parts.members().current().legs()) {
      parts.expected().add(leg.member());
    }
    assembly.loadBits(parts.bitmap());
    use.begin(assembly);
    watchDiskServers();
  }

  /** What the cluster asks of this array. */
  public ArrayControl control() {
    return control;
  }

  /** The name under which this node knows the array. */
  public String name() {
    return parts.name();
  }

  /** What assembly found worth saying and is still so, for example which disks are stale. */
  public ImmutableList<String> notices() {
    ImmutableList.Builder<String> notices = ImmutableList.<String>builder().addAll(use.notices());
    parts
        .sectorSize()
        .warning(name(), parts.unit().bytes(), parts.isShared())
        .ifPresent(notices::add);
    return notices.build();
  }

  /**
   * Returns the array as its clients see it. The minimum block size is the {@linkplain #sectorBytes
   * sector size}, or 1 for 512-byte sectors that need no alignment. Closing the device does
   * nothing.
   */
  public BlockDevice device() {
    return device(sectorBytes() > SectorRange.SECTOR_BYTES ? sectorBytes() : 1);
  }

  private BlockDevice device(int alignment) {
    return new ArrayDevice(
        parts, data, new AtomicWrites(redo, parts, data), replay.cutOff(), alignment);
  }

  /**
   * Returns a {@link #device()} that accepts any alignment, unless the array is shared or records
   * md's logical block size. It does not advertise the sector size, so do not export it to hosts.
   */
  public BlockDevice unalignedDevice() {
    return device(1);
  }

  /** The end of the array that is taken for {@link BlockDevice#writeAtomically}. */
  public ArrayRedo redo() {
    return redo;
  }

  /** Whether the array has checksums, and what they have found. */
  public Checksums checksums() {
    return checksums;
  }

  /** Returns the persistent findings of checks, reads and recoveries. */
  public DamageLog damage() {
    return checksums.damage();
  }

  /** What the array's user keeps on its disks. */
  public ArrayNote note() {
    return note;
  }

  /** Adding, failing, removing, replacing and re-adding members; size. */
  public Members members() {
    return disks;
  }

  /** Returns the loop that re-adds returning disks. A node starts it; it is not part of the API. */
  public AutomaticReAdd reAdd() {
    return reAdd;
  }

  /** Whether a write has failed in the last 10 seconds because no in-sync member had space. */
  public boolean isOutOfSpace() {
    return parts.writes().isOutOfSpace();
  }

  /** What has to be copied between members. */
  public SyncWork sync() {
    return sync;
  }

  /** Comparing members. */
  public Scrubbing scrubbing() {
    return scrubbing;
  }

  public boolean isReadOnly() {
    return parts.isReadOnly();
  }

  /** Notifies this listener of all that happens from now on. */
  public void listen(ArrayEvent.Listener listener) {
    parts.events().listen(listener);
  }

  /** Notifies the listeners. An exception from a listener does not affect the caller. */
  public void happened(ArrayEvent event) {
    parts.happened(event);
  }

  /** How many requests clients have made since assembly. */
  public long clientRequests() {
    return data.requests();
  }

  /** What requests wait for at this moment, or would; empty if nothing is in their way. */
  public List<ArrayWait> waits() {
    List<ArrayWait> waits = new ArrayList<>();
    parts.gate().held().ifPresent(waits::add);
    waits.addAll(parts.suspended().waits());
    waits.addAll(parts.expected().waits());
    parts.members().unrecorded().ifPresent(waits::add);
    parts
        .bitmap()
        .pagesUnderWay()
        .map(pages -> new ArrayWait.PagesUnderWay(pages.waiting(), pages.millis()))
        .ifPresent(waits::add);
    return List.copyOf(waits);
  }

  /** Where other nodes copy at this moment, by slot: this one does not write there. */
  public Map<Integer, List<SectorRange>> windows() {
    return parts.suspended().windows();
  }

  /** For tests. */
  ArrayParts parts() {
    return parts;
  }

  /** Returns the disks that are connected and in use, and whose servers are not shutting down. */
  public List<String> availableDisks() {
    return parts.members().current().receiving().stream()
        .map(Leg::member)
        .filter(member -> member.device().isAvailable())
        .map(Member::disk)
        .toList();
  }

  /** The array as it is now. */
  public ArrayStatus status() {
    MemberSet set = parts.members().current();
    BitmapKind kind = parts.kind();
    Superblock any = set.legs().getFirst().member().superblock();
    return new ArrayStatus(
        any.setUuid(),
        any.setName(),
        set.sizeSectors(),
        set.events(),
        set.raidDisks(),
        parts.isReadOnly(),
        set.isDegraded(),
        parts.sectorSize().logicalBlockSize(),
        kind,
        kind == BitmapKind.NONE ? 0 : parts.bitmap().geometry().chunkBytes(),
        kind == BitmapKind.CLUSTERED
            ? parts.bitmap().header().nodes()
            : kind == BitmapKind.NONE ? 0 : 1,
        parts.cluster().slot(),
        parts.bitmap().dirtyChunks(),
        parts.bitmap().neededChunks(),
        set.legs().stream().map(MirrorArray::status).collect(toImmutableList()));
  }

  private static ArrayStatus.MemberStatus status(Leg leg) {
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

  /** Pages of the bitmap written since the array was assembled, each to all members. */
  public long bitmapWrites() {
    return parts.kind() == BitmapKind.NONE ? 0 : parts.bitmap().pagesWritten();
  }

  /**
   * Clears the bits of chunks that are idle and equal on all members, instead of waiting for it.
   */
  public void clearIdleBits() throws IOException {
    parts.bitmap().flushClean();
  }

  /**
   * When the array is stopped it gets this bitmap, unless other nodes have it in use then: the next
   * node that assembles it finds it so. An array with a bitmap can only lose it; one without gets
   * any.
   *
   * @throws ArrayException if it cannot have it, or not now
   */
  public void changeBitmapAtStop(NextBitmap next) throws IOException {
    stop.changeBitmap(next);
  }

  /** Looks whether the array could have this bitmap; throws if not. */
  public void checkBitmap(NextBitmap next) throws IOException {
    stop.checkBitmap(next);
  }

  /**
   * When the array is stopped its superblocks record logical blocks of this size, or with 0 none,
   * unless other nodes have it in use then: the next node that assembles it goes by that.
   *
   * @param bytes a power of two from 512 to 4096, or 0
   * @throws ArrayException if a member has larger sectors
   */
  public void changeLogicalBlockSizeAtStop(int bytes) throws IOException {
    stop.changeLogicalBlockSize(bytes);
  }

  /** Looks whether the array could have logical blocks of this size; throws if not. */
  public void checkLogicalBlockSize(int bytes) throws IOException {
    stop.checkLogicalBlockSize(bytes);
  }

  /** Returns the logical sector size that the array presents to its clients, in bytes. */
  public int sectorBytes() {
    return parts.sectorSize().bytes();
  }

  /**
   * Records a sector size when the array is stopped, unless other nodes are using it then. The data
   * is not converted. md's logical block size changes too, but only if the array records one.
   *
   * @param bytes 512, 1024, 2048 or 4096
   * @throws ArrayException if {@link #checkSectorSize} rejects the size
   */
  public void changeSectorSizeAtStop(int bytes) throws IOException {
    stop.changeSectorSize(bytes);
  }

  /**
   * Checks whether the array can have this sector size.
   *
   * @throws ArrayException if the size is invalid, or if it is smaller than a member's and the
   *     array is clustered or records md's logical block size
   */
  public void checkSectorSize(int bytes) throws IOException {
    stop.checkSectorSize(bytes);
  }

  /**
   * Stops the array: writes in flight end, clean chunks lose their bits, the superblocks say clean
   * if all members are equal. The copying of data must have stopped before. An interrupt is kept
   * for later.
   *
   * <p>Waits for a disk that does not answer for some seconds only, also for the last one.
   */
  @Override
  public void close() throws IOException {
    aboutToClose();
    try (Closeable _ = use::end) {
      if (!parts.isShared() && !parts.gate().isClosed()) {
        finishChecksums();
      }
    } finally {
      if (!parts.isShared()) { // A shared array stores the causes before each change.
        parts.members().failures().flush();
      }
    }
  }

  /**
   * Spends a few seconds at most on computing the checksums of recently written blocks. {@link
   * #close} does this unless the array is shared; then it must precede the taking of the token.
   */
  public void finishChecksums() {
    new FinalFill(checksums.work(), scrubbing, parts.cluster(), parts.env().ticker()).run();
  }

  /** Whether it was closed with all that its clients had written on stable storage. */
  public boolean hasKeptAll() {
    return use.hasKeptAll();
  }

  /** Whether its storage has lost what clients had written, and no flush was good since. */
  public boolean hasLost() {
    return parts.writes().hasLost();
  }

  /** To be called before {@link #close}, if the caller first ends what may hang on a disk. */
  public void aboutToClose() {
    parts.watch().closing();
  }
}

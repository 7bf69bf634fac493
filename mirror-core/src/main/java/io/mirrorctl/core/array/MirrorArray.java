package io.mirrorctl.core.array;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.base.Suppliers;
import com.google.common.collect.ImmutableList;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * An assembled RAID1 array on this node.
 *
 * <p>A conductor: the data path is {@link ArrayData}, changes of the member set go through {@link
 * MemberChanges}, disk management is {@link Members}, {@link SyncWork} reports what is to be copied
 * between members, and the resync package copies it; {@link ArrayUse} starts and stops it all.
 *
 * <p>Threading: any thread. Failure: errors of single members are dealt with inside; an exception
 * means that the request was not carried out, or, for writes, that nothing is known about it.
 */
public final class MirrorArray implements Closeable {
  private static final System.Logger LOG = System.getLogger(MirrorArray.class.getName());

  private final String name;
  private final BitmapKind kind;
  private final ArrayOptions options;
  private final ClusterPort cluster;
  private final IoGate gate;
  private final RangeLock ranges = new RangeLock();
  private final SuspendList suspended;
  private final Superblocks superblocks;
  private final MemberChanges members;
  private final MemberWrites writes;
  private final SlotStorage storage;
  private final ArrayParts parts;
  private final Checksums checksums;
  private final ArrayData data;
  private final ArrayRedo redo;
  private final RedoReplay replay;
  private final AtomicWrites atomic;
  private final Members disks;
  private final SyncWork sync;
  private final Scrubbing scrubbing;
  private final ArrayStop stop;
  private final ArrayUse use;
  private final ExpectedDisks expected;
  private final ProposedChange proposed;
  private final DiskWatch watch;
  private final RemovedDisks removedDisks = new RemovedDisks();
  private final ArrayNote note;
  private final Supplier<ArrayControl> control = Suppliers.memoize(this::makeControl);
  private final Executor io;
  private final List<ArrayEvent.Listener> listeners = new CopyOnWriteArrayList<>();
  private final LargestSector unit;
  private final int logicalBlockSize;
  private volatile WriteIntentBitmap bitmap;

  MirrorArray(
      String name,
      Assembly assembly,
      ArrayOptions options,
      ClusterPort cluster,
      DiskWatch watch,
      Env env) {
    this.name = name;
    this.watch = watch;
    this.options = cluster.isShared() ? options.withReadPolicy(ReadPolicy.CLUSTERED) : options;
    this.cluster = cluster;
    this.io = env.io();
    this.gate = new IoGate(env.ticker());
    this.suspended = new SuspendList(cluster.isShared(), env.ticker());
    this.kind = assembly.kind();
    this.proposed = new ProposedChange(env);
    this.unit = new LargestSector(assembly.unit());
    this.logicalBlockSize = assembly.logicalBlockSize();
    this.superblocks = new Superblocks(kind, assembly.logicalBlockSize(), env);
    superblocks.resyncOffset(assembly.plan().freshest().resyncOffset());
    superblocks.keepsRedo(assembly.plan().keepsRedo());
    this.members =
        new MemberChanges(
            assembly.members(),
            gate,
            cluster,
            new SetSwitch(this, cluster, superblocks, proposed, io),
            !options.readOnly(),
            env);
    this.writes =
        new MemberWrites(
            new MemberWrite.Way(members, gate, suspended, env),
            this::happened,
            () -> bitmap().markDirtyNeeded());
    this.storage =
        new SlotStorage(
            writes,
            members,
            leg -> look(leg, ExpectedDisks.Look.BRIEF),
            () -> checksums().writeMarks(),
            cluster.slot(),
            assembly.geometry(),
            kind == BitmapKind.NONE || options.readOnly());
    this.bitmap = new WriteIntentBitmap(assembly.geometry(), assembly.header(), storage, env);
    this.parts =
        new ArrayParts(
            members,
            gate,
            ranges,
            suspended,
            writes,
            this::bitmap,
            cluster,
            this.options,
            AlignedBuffers.shared(),
            unit,
            this::happened,
            this::copyDue,
            env);
    ReadRepair repair = new ReadRepair(parts);
    this.checksums = new Checksums(this, parts, repair, superblocks, assembly.identity().uuid());
    this.data = new ArrayData(parts, repair, new ChecksumRequests(parts, checksums));
    this.redo = new ArrayRedo(this, parts, data, superblocks, assembly.identity().uuid());
    this.replay = new RedoReplay(redo, parts, data);
    this.atomic = new AtomicWrites(redo, this, parts, data);
    this.stop = new ArrayStop(this, parts, data, superblocks);
    this.scrubbing = new Scrubbing(parts, repair, checksums);
    this.sync = new SyncWork(parts, new RangeCopy(parts, repair, checksums), storage, checksums);
    this.disks = new Members(members, this, cluster, env);
    members.whenBack(member -> new AutomaticReAdd(member, this, parts).begin());
    this.note = new ArrayNote(this, parts, assembly.identity().uuid());
    this.use = new ArrayUse(this, parts, superblocks, proposed, replay, assembly);
    boolean isAlone = !cluster.isShared() && !options.readOnly();
    MemberProof proof =
        new MemberProof(members, this::bitmap, cluster.slot(), cluster.isShared(), isAlone);
    this.expected =
        new ExpectedDisks(members, proof, cluster.isShared(), this::happened, env.ticker());
    watch.judgedBy(this::silent);
    watch.whenUnreachable(cluster::serverUnreachable);
  }

  /** The last in-sync member is waited for; but not when the array is closed. */
  void silent(MemberDevice device, String cause) {
    boolean stays = !members.silent(device, cause);
    if (stays && watch.isClosing() && !cluster.isShared()) {
      device.giveUp(cause);
    }
    if (cluster.isShared() && (!stays || gate.isHeld())) {
      device.hurry(); // a node that keeps others waiting for 35 s halts
    }
  }

  /**
   * Fails a member whose disk is another one now. If it is the last one with all data, or somebody
   * else has the array in use, the array ends here.
   *
   * @throws DeviceException if it is another disk
   */
  void look(Leg leg, ExpectedDisks.Look how) throws DeviceException {
    Optional<MemberProof.Stranger> other = expected.look(leg.member(), how);
    if (other.isEmpty()) {
      return;
    }
    var cause =
        new DeviceException(
            IoFailure.GONE, "another disk is there, with " + other.get().contents());
    String reason = "%s has %s".formatted(leg.member(), other.get().contents());
    if (other.get().isTaken()) {
      use.taken(reason);
    } else if (!members.condemn(new Legs.Failure(leg, cause))) {
      use.overruled(reason);
    }
    throw cause;
  }

  DiskWatch watch() {
    return watch;
  }

  ExpectedDisks expected() {
    return expected;
  }

  /**
   * Refuses a disk that was a member before and that something could still reach that was sent to
   * it then.
   *
   * @param uuid of the device; null if it has none
   */
  void checkDeparted(BlockDevice disk, UUID uuid) throws ArrayException {
    removedDisks.check(disk, uuid);
  }

  /**
   * A disk, member or not any more, that what was sent to it may still change; also when closed.
   */
  Optional<Member> stillOut() {
    return Stream.concat(
            members.current().legs().stream().map(Leg::member), removedDisks.all().stream())
        .filter(member -> member.device().stillOut().isPresent())
        .findFirst();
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
      MirrorArray array = new MirrorArray(name, assembly, options, cluster, watch, env);
      array.start(assembly);
      return array;
    } catch (IOException | RuntimeException | Error e) {
      Assembly.closeAll(disks, e);
      throw e;
    }
  }

  private void start(Assembly assembly) throws IOException {
    assembly.leftOut().forEach(disk -> close(disk, disk.name()));
    for (Leg leg : members.current().legs()) {
      expected.add(leg.member());
    }
    assembly.loadBits(bitmap);
    use.begin(assembly);
  }

  /** What the cluster asks of this array. */
  public ArrayControl control() {
    return control.get();
  }

  private ArrayControl makeControl() {
    return new SharedControl(
        parts,
        superblocks,
        storage,
        proposed,
        this,
        new RedoTakeover(redo, parts, data),
        use::adopted,
        use::expecting);
  }

  /** The disk is no member any more. */
  void letGo(Member member) throws IOException {
    removedDisks.add(member);
    member.device().leaveBehind();
    member.close();
  }

  /** The same for a caller that cannot wait until the disk is closed. */
  void letGoLater(Member member) {
    removedDisks.add(member);
    member.device().leaveBehind();
    io.execute(() -> close(member::close, member.disk()));
  }

  private static void close(Closeable disk, String name) {
    try {
      disk.close();
    } catch (IOException e) {
      LOG.log(Level.INFO, "closing {0}: {1}", name, e.getMessage());
    }
  }

  /** The name under which this node knows the array. */
  public String name() {
    return name;
  }

  /** What assembly found worth saying and is still so, for example which disks are stale. */
  public ImmutableList<String> notices() {
    return use.notices();
  }

  /** The array as its clients see it; closing it does nothing. */
  public BlockDevice device() {
    int minimum = Math.max(logicalBlockSize, cluster.isShared() ? unit.bytes() : 1);
    return new ArrayDevice(name, parts, data, atomic, replay.cutOff(), minimum);
  }

  /** The end of the array that is taken for {@link BlockDevice#writeAtomically}. */
  public ArrayRedo redo() {
    return redo;
  }

  /** Whether the array has checksums, and what they have found. */
  public Checksums checksums() {
    return checksums;
  }

  /** What the array's user keeps on its disks. */
  public ArrayNote note() {
    return note;
  }

  /** Adding, failing, removing, replacing and re-adding members; size. */
  public Members members() {
    return disks;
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
    return options.readOnly();
  }

  /** Notifies this listener of all that happens from now on. */
  public void listen(ArrayEvent.Listener listener) {
    listeners.add(listener);
  }

  /** Notifies the listeners. An exception from a listener does not affect the caller. */
  public void happened(ArrayEvent event) {
    note.happened(event);
    for (ArrayEvent.Listener listener : listeners) {
      try {
        listener.happened(event);
      } catch (RuntimeException e) {
        LOG.log(Level.ERROR, "a listener of " + event, e);
      }
    }
  }

  /** How many requests clients have made since assembly. */
  public long clientRequests() {
    return data.requests();
  }

  /** What requests wait for at this moment, or would; empty if nothing is in their way. */
  public List<ArrayWait> waits() {
    List<ArrayWait> waits = new ArrayList<>();
    gate.held().ifPresent(waits::add);
    waits.addAll(suspended.waits());
    waits.addAll(expected.waits());
    members.unrecorded().ifPresent(waits::add);
    bitmap
        .pagesUnderWay()
        .map(pages -> new ArrayWait.PagesUnderWay(pages.waiting(), pages.millis()))
        .ifPresent(waits::add);
    return List.copyOf(waits);
  }

  /** Where other nodes copy at this moment, by slot: this one does not write there. */
  public Map<Integer, List<SectorRange>> windows() {
    return suspended.windows();
  }

  WriteIntentBitmap bitmap() {
    return bitmap;
  }

  MemberSet memberSet() {
    return members.current();
  }

  BitmapKind kind() {
    return kind;
  }

  LargestSector unit() {
    return unit;
  }

  /** Bytes; 0 if none are recorded. */
  int logicalBlockSize() {
    return logicalBlockSize;
  }

  ArrayStop stop() {
    return stop;
  }

  MemberWrites writes() {
    return writes;
  }

  SlotStorage storage() {
    return storage;
  }

  RangeLock ranges() {
    return ranges;
  }

  private void copyDue() {
    sync.wake();
  }

  /** The array as it is now. */
  public ArrayStatus status() {
    MemberSet set = members.current();
    Superblock any = set.legs().getFirst().member().superblock();
    return new ArrayStatus(
        any.setUuid(),
        any.setName(),
        set.sizeSectors(),
        set.events(),
        set.raidDisks(),
        options.readOnly(),
        set.isDegraded(),
        logicalBlockSize,
        kind,
        kind == BitmapKind.NONE ? 0 : bitmap.geometry().chunkBytes(),
        kind == BitmapKind.CLUSTERED ? bitmap.header().nodes() : kind == BitmapKind.NONE ? 0 : 1,
        cluster.slot(),
        bitmap.dirtyChunks(),
        bitmap.neededChunks(),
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
    return kind == BitmapKind.NONE ? 0 : bitmap.pagesWritten();
  }

  /**
   * Clears the bits of chunks that are idle and equal on all members, instead of waiting for it.
   */
  public void clearIdleBits() throws IOException {
    bitmap.flushClean();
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
    use.end();
  }

  /** Whether it was closed with all that its clients had written on stable storage. */
  public boolean hasKeptAll() {
    return use.hasKeptAll();
  }

  /** Whether its storage has lost what clients had written, and no flush was good since. */
  public boolean hasLost() {
    return writes.hasLost();
  }

  /** To be called before {@link #close}, if the caller first ends what may hang on a disk. */
  public void aboutToClose() {
    watch.closing();
  }

  @CanIgnoreReturnValue
  MemberSet change(MemberChanges.Step step) throws IOException {
    return members.change(step);
  }

  /** The highest events at which any node has cleared a bit. */
  long eventsCleared() throws IOException {
    long own = bitmap.header().eventsCleared();
    return cluster.isShared() ? Math.max(own, storage.eventsClearedByOthers()) : own;
  }

  boolean isShared() {
    return cluster.isShared();
  }

  /** Runs it while no other node changes the members. */
  void exclusively(ClusterPort.Work work) throws IOException {
    cluster.exclusively(work);
  }

  void checkWritable() throws ArrayException {
    if (options.readOnly()) {
      throw ArrayException.failed(
          name + " was assembled read-only; stop it and assemble it without --readonly");
    }
  }
}

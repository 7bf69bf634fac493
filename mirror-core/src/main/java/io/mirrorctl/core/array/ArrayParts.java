package io.mirrorctl.core.array;

import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ClaimArea;
import io.mirrorctl.core.format.DamageArea;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;

/**
 * The lower half of an array: its members, the locks in front of them, and the bitmap and the
 * superblocks on them. Reading, writing, copying, checksums, atomic writes and disk management are
 * built on these parts. The parts call upwards only through listeners, which {@link MirrorArray}
 * sets.
 *
 * @param name under which this node knows the array
 * @param sectorSize the sector size that clients see
 * @param bitmap of this node's slot
 * @param storage that slot on the members
 * @param unit the members' largest sector
 * @param commands held by an operator's command that changes disks, size or checksums
 */
record ArrayParts(
    String name,
    UUID uuid,
    BitmapKind kind,
    SectorSize sectorSize,
    ArrayOptions options,
    ClusterPort cluster,
    Env env,
    AlignedBuffers buffers,
    MemberChanges members,
    ProposedChange proposed,
    DiskWatch watch,
    ExpectedDisks expected,
    LargestSector unit,
    MemberWrites writes,
    WriteIntentBitmap bitmap,
    SlotStorage storage,
    Superblocks superblocks,
    IoGate gate,
    RangeLock ranges,
    SuspendList suspended,
    SyncGate syncGate,
    ReentrantLock commands,
    Events events) {

  /** Puts them together; reads and writes nothing. */
  static ArrayParts of(
      String name,
      Assembly assembly,
      ArrayOptions options,
      ClusterPort cluster,
      DiskWatch watch,
      Env env) {
    BitmapKind kind = assembly.kind();
    boolean isShared = cluster.isShared();
    var events = new Events();
    var gate = new IoGate(env.ticker());
    var suspended = new SuspendList(isShared, env.ticker());
    var members = new MemberChanges(assembly.members(), gate, cluster, !options.readOnly(), env);
    var writes = new MemberWrites(new MemberWrite.Way(members, gate, suspended, env), events);
    boolean inMemory = kind == BitmapKind.NONE || options.readOnly();
    var storage = new SlotStorage(writes, members, cluster.slot(), assembly.geometry(), inMemory);
    var bitmap = new WriteIntentBitmap(assembly.geometry(), assembly.header(), storage, env);
    boolean isAlone = !isShared && !options.readOnly();
    var proof = new MemberProof(members, bitmap, cluster.slot(), isShared, isAlone);
    var expected = new ExpectedDisks(members, proof, isShared, events, env.ticker());
    var superblocks = new Superblocks(kind, assembly.sectorSize(), env);
    superblocks.checksumsPending(assembly.expectsChecksums());
    superblocks.resyncOffset(assembly.plan().freshest().resyncOffset());
    superblocks.keepsRedo(assembly.plan().keepsRedo());
    var parts =
        new ArrayParts(
            name,
            assembly.identity().uuid(),
            kind,
            assembly.sectorSize(),
            isShared ? options.withReadPolicy(ReadPolicy.CLUSTERED) : options,
            cluster,
            env,
            AlignedBuffers.shared(),
            members,
            new ProposedChange(watch, env),
            watch,
            expected,
            new LargestSector(assembly.unit()),
            writes,
            bitmap,
            storage,
            superblocks,
            gate,
            new RangeLock(),
            suspended,
            new SyncGate(cluster),
            new ReentrantLock(),
            events);
    // the metadata lies on the members, and says which they are: these three close that circle
    members.commits().writeBy(new SetSwitch(parts));
    writes.afterLoss(bitmap::markDirtyUntracked);
    storage.checkDisksBy(expected::check);
    return parts;
  }

  boolean isShared() {
    return cluster.isShared();
  }

  boolean isReadOnly() {
    return options.readOnly();
  }

  void happened(ArrayEvent event) {
    events.accept(event);
  }

  void checkWritable() throws ArrayException {
    if (options.readOnly()) {
      throw ArrayException.failed(
          name + " was assembled read-only; stop it and assemble it without --readonly");
    }
  }

  /** Where the bitmap's slots lie beside this superblock, at the size that they have now. */
  BitmapArea slotArea(Superblock own) {
    return SlotStorage.area(own, bitmap.geometry(), bitmap.header().slots());
  }

  /** Where a member of a clustered array records which nodes use it; empty if it has no room. */
  Optional<ClaimArea> claimArea(Member member) {
    Superblock own = member.superblock();
    return ClaimArea.fits(member.device()) ? ClaimArea.of(own, slotArea(own)) : Optional.empty();
  }

  /**
   * Returns the sectors of a member's bitmap and ownership records. Called inside the gate, because
   * the bitmap can be resized.
   */
  List<SectorRange> slotSectors(Superblock own) {
    if (kind == BitmapKind.NONE) {
      return List.of();
    }
    BitmapArea slots = slotArea(own);
    return ClaimArea.of(own, slots)
        .map(claims -> List.of(slots.range(), claims.range()))
        .orElse(List.of(slots.range()));
  }

  /** Returns the location of a member's damage record, or empty if it has no room for one. */
  Optional<DamageArea> damageArea(Member member) {
    Superblock own = member.superblock();
    return ClaimArea.fits(member.device())
        ? DamageArea.of(own, slotSectors(own))
        : Optional.empty();
  }

  /** Runs an operator's command while no other one runs. */
  void command(IoTask command) throws IOException {
    commands.lock();
    try {
      command.run();
    } finally {
      commands.unlock();
    }
  }

  /** See {@link ArrayControl#halt}. */
  void halt(String reason) {
    gate.fail(reason);
    suspended.fail(reason);
  }

  /** Passes events on to the listeners. An exception from one does not affect the caller. */
  static final class Events implements Consumer<ArrayEvent> {
    private static final System.Logger LOG = System.getLogger(ArrayParts.class.getName());

    private final List<ArrayEvent.Listener> listeners = new CopyOnWriteArrayList<>();

    void listen(ArrayEvent.Listener listener) {
      listeners.add(listener);
    }

    @Override
    public void accept(ArrayEvent event) {
      for (ArrayEvent.Listener listener : listeners) {
        try {
          listener.happened(event);
        } catch (RuntimeException e) {
          LOG.log(Level.ERROR, "a listener of " + event, e);
        }
      }
    }
  }
}

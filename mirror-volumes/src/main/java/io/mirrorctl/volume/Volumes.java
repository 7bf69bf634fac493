package io.mirrorctl.volume;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.volume.lifecycle.FileAdopter;
import io.mirrorctl.volume.lifecycle.VolumeCreator;
import io.mirrorctl.volume.lifecycle.VolumeDeleter;
import io.mirrorctl.volume.lifecycle.VolumeGrower;
import io.mirrorctl.volume.replacement.MemberReplacer;
import io.mirrorctl.volume.replacement.TrashCollector;
import io.mirrorctl.volume.replica.Replicas;
import io.mirrorctl.volume.restore.Rollbacks;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.snapshot.SnapshotScheduler;
import io.mirrorctl.volume.snapshot.SnapshotSchedules;
import io.mirrorctl.volume.snapshot.Snapshots;
import io.mirrorctl.volume.space.CopyAdmission;
import io.mirrorctl.volume.space.VolumeCapacity;
import io.mirrorctl.volume.space.VolumeSyncSpace;
import io.mirrorctl.volume.state.CreatedVolume;
import io.mirrorctl.volume.state.PoolInventory;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeHost;
import io.mirrorctl.volume.state.VolumeOrigin;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeReport;
import io.mirrorctl.volume.state.VolumeRequest;
import io.mirrorctl.volume.state.VolumeStore;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Supplier;

/**
 * The volumes of a cluster or a single host, as one node sees and changes them. The commands can
 * run on any node. After a failure or a crash, a command can be repeated, and a loop finishes or
 * undoes whatever it has left.
 *
 * <p>This class starts and stops no arrays. The node runs the volumes whose {@linkplain #records
 * records} are ready, from the {@linkplain #disksToStart disks} that this class finds.
 *
 * <p>Threading: any thread. The methods that throw {@link IOException} block. A refusal is an
 * {@link ArrayException}. With {@code dryRun}, a command performs its checks and changes nothing.
 */
public final class Volumes implements AutoCloseable {

  private final VolumeRecords records;
  private final PoolInventory pools;
  private final VolumeContext context;
  private final CopyAdmission admission;
  private final Snapshots snapshots;
  private final SnapshotSchedules schedules;
  private final VolumeCopies copies;
  private final Rollbacks rollbacks;
  private final Replicas replicas;
  private final VolumeCreator creator;
  private final VolumeDeleter deleter;
  private final VolumeGrower grower;
  private final FileAdopter adopter;
  private final MemberReplacer replacer;
  private final VolumeReconciler reconciler;
  private final VolumeReporter reporter;

  /**
   * Creates the logic of one process, which outlasts the incarnations of its node.
   *
   * @param replaceAfter returns how long a member may be lost before it is replaced, or empty if no
   *     member is replaced automatically
   */
  public Volumes(
      VolumeStore store, VolumeHost host, Supplier<Optional<Duration>> replaceAfter, Env env) {
    records = new VolumeRecords(store, host, env);
    var snapshotRecords = new SnapshotRecords(store.snapshots(), records, host);
    pools = new PoolInventory(host, records, snapshotRecords, env);
    context = new VolumeContext(records, pools, host, env);
    snapshots = new Snapshots(context, snapshotRecords, replaceAfter);
    var scheduler = new SnapshotScheduler(context, snapshots);
    schedules = new SnapshotSchedules(context, snapshots, scheduler);
    var collector = new TrashCollector(context);
    deleter = new VolumeDeleter(context);
    admission = new CopyAdmission(context);
    creator = new VolumeCreator(context, deleter, admission);
    copies = new VolumeCopies(context, creator, snapshots);
    rollbacks = new Rollbacks(context, snapshots, copies);
    grower = new VolumeGrower(context, snapshots);
    replicas =
        new Replicas(
            context,
            snapshots,
            snapshotRecords,
            scheduler,
            copies,
            rollbacks,
            grower,
            this::onRecordsChanged);
    adopter = new FileAdopter(context);
    replacer = new MemberReplacer(context, collector, admission, replaceAfter);
    reconciler =
        new VolumeReconciler(
            context,
            creator,
            deleter,
            grower,
            adopter,
            replacer,
            collector,
            snapshots.reconciler(scheduler),
            replicas);
    reporter = new VolumeReporter(context, replacer, collector, reconciler);
  }

  /** Starts the reconciliation loop. */
  public void start() {
    reconciler.start();
  }

  /** Stops the reconciliation loop. The steps that are in progress run to their end. */
  @Override
  public void close() {
    reconciler.close();
  }

  /** Must be called when a volume has started, so that its repairs do not fill the pools. */
  public void onStarted(UUID uuid, MirrorArray array) {
    var space = new VolumeSyncSpace(context, admission, uuid);
    array.sync().setSpace(space);
    array.reAdd().setSpace(space);
  }

  /** Must be called whenever the store or the set of pools may have changed. */
  public void onRecordsChanged() {
    records.invalidate();
    reconciler.wake();
  }

  /** Returns all records as they were last read, including those of deleted volumes. */
  public List<VolumeRecord> records() {
    return List.copyOf(records.cached().all());
  }

  /** Reads the record of the volume that holds a name, whether it is ready or being created. */
  public Optional<VolumeRecord> find(String name) throws IOException {
    return records.latest().named(name);
  }

  /** Works like {@link #find}, but reads no other volume's record. */
  public Optional<VolumeRecord> findAlone(String name) throws IOException {
    return records.readOne(name);
  }

  /**
   * Reads the record of a ready volume. If the volume is being created, this method waits for the
   * outcome, and finishes or discards a create that was interrupted.
   */
  public Optional<VolumeRecord> findComplete(String name) throws IOException {
    return creator.findComplete(name);
  }

  /** Reads the origin of a volume that {@link #findComplete} has found. */
  public VolumeOrigin origin(UUID array) throws IOException {
    return records.readOrigins().getOrDefault(array, VolumeOrigin.NONE);
  }

  /** Lists the pools, and returns their room for new volumes with a number of copies. */
  public VolumeCapacity capacity(int members) throws IOException {
    return VolumeCapacity.measure(context, members);
  }

  public SnapshotSchedules schedules() {
    return schedules;
  }

  public Snapshots snapshots() {
    return snapshots;
  }

  /** Returns the commands that clone, export and import. */
  public VolumeCopies copies() {
    return copies;
  }

  public Replicas replicas() {
    return replicas;
  }

  public Rollbacks rollbacks() {
    return rollbacks;
  }

  /** Returns what this node knows about the pools and volumes, without any I/O. */
  public VolumeReport report() {
    return reporter.report();
  }

  /**
   * Places and creates a volume, which is ready when this method returns. If a volume with the same
   * name and parameters exists, this method returns that one.
   */
  public CreatedVolume create(VolumeRequest request, boolean dryRun) throws IOException {
    return creator.create(request, dryRun);
  }

  /**
   * Enlarges a volume that is running on this node. The added space reads as zeroes.
   *
   * @return the new size, which is rounded up to a multiple of 4096
   */
  public long grow(String name, long sizeBytes, boolean dryRun) throws IOException {
    return grower.grow(records.latest().ready(name), sizeBytes, dryRun);
  }

  /** Works like {@link #grow(String, long, boolean)}, but spares a later volume of that name. */
  public void grow(VolumeRecord volume, long sizeBytes) throws IOException {
    long _ = grower.grow(volume, sizeBytes, false);
  }

  /**
   * Frees the name of a volume and moves its files to the trash. The caller ensures that the volume
   * has no clients, and gets none until it has stopped. Its snapshots remain, and one that is being
   * taken is finished first.
   *
   * @param array the UUID of the volume for which the caller has ensured that
   */
  public VolumeRecord delete(String name, UUID array) throws IOException {
    snapshots.awaitIdle(array);
    return deleter.delete(name, array);
  }

  /**
   * Waits until the deleted files of an array have been removed from all available pools.
   *
   * @return the files that remain, and are removed later
   */
  public List<VolumeFile> awaitRemoval(UUID array, Duration timeout) throws IOException {
    reconciler.wake();
    return deleter.awaitRemoval(array, timeout);
  }

  /** Moves an unclaimed or kept file to the trash, given its pool as {@code HOST:POOL}. */
  public VolumeFile deleteFile(String pool, String file, boolean dryRun) throws IOException {
    return deleter.deleteFile(pool, file, dryRun);
  }

  /** Makes all nodes stop a volume, if it exists. Its files become unclaimed. */
  public void forget(String name) throws IOException {
    deleter.forget(name);
  }

  /**
   * Frees the key of a deleted or forgotten volume for the record of an ordinary array.
   *
   * @throws ArrayException if a volume holds the name
   */
  public void releaseName(String name) throws IOException {
    boolean _ =
        records.locked(current -> {
          records.releaseName(current, name);
          return true;
        });
  }

  /** Records the settings with which a volume starts. */
  public void setMode(UUID array, boolean readOnly, boolean coherent) throws IOException {
    records.change(array, now -> now.withMode(readOnly, coherent));
  }

  /**
   * Makes a volume of the unclaimed files that have a name.
   *
   * @param array the UUID, which is required if the files belong to several arrays
   * @return the new or existing volume, or empty if there is neither a volume nor such a file
   */
  public Optional<VolumeRecord> adopt(String name, Optional<UUID> array) throws IOException {
    return adopter.adopt(name, array);
  }

  /**
   * Prepares a disk that an operator has named for use in an array, and returns its path or URL. An
   * unclaimed or trashed file gets a new name. A disk that is not in a pool is returned as it is.
   *
   * @param disk a path, a URL or {@code HOST:POOL/FILE}
   */
  public String reclaim(String disk) throws IOException {
    return adopter.reclaim(disk);
  }

  /**
   * Returns the paths or URLs of a ready volume's available files. Every start uses this method.
   *
   * @param automatic false if an operator has requested the start, in which case the files without
   *     an intact superblock are omitted; otherwise, the caller must omit them
   * @throws ArrayException if no file is available, or if the volume must wait for an operator
   */
  public List<String> disksToStart(String name, UUID array, boolean automatic) throws IOException {
    return adopter.disksToStart(name, array, automatic);
  }

  /** Returns the paths or URLs of a volume's members, available or not, without any I/O. */
  public List<String> locations(UUID array) {
    PoolListings listings = pools.cached();
    return records.cached().find(array).stream()
        .flatMap(record -> record.memberFiles().stream())
        .flatMap(file -> listings.location(file).stream())
        .toList();
  }

  /**
   * Records that an operator is about to start a volume with {@code --run} from the given disks.
   * Its other members are then not replaced automatically.
   */
  public void leaveOut(String name, List<String> disks) throws IOException {
    records.change(
        records.latest().ready(name).uuid(),
        now -> {
          VolumeRecord next = now;
          for (VolumeFile file : now.memberFiles()) {
            if (disks.stream().noneMatch(file::matches)) {
              next = next.withCopy(file, copy -> copy.withExcluded(true));
            }
          }
          return next;
        });
  }

  /**
   * Adds a new file in the pool {@code HOST:POOL} to a volume that is running on this node.
   *
   * @return the file's path or URL, or the pool after a dry run
   */
  public String addMember(String name, String pool, boolean dryRun) throws IOException {
    return replacer.addByCommand(name, Optional.empty(), Optional.of(pool), dryRun);
  }

  /**
   * Starts to replace an in-sync member of a volume with a new file. The old file is removed when
   * the new one is in sync.
   *
   * @param oldDisk the member's path or URL, or its pool as {@code HOST:POOL}
   * @param pool the new file's pool as {@code HOST:POOL}, or empty to choose it automatically
   * @return the file's path or URL, or the pool after a dry run
   */
  public String replaceMember(String name, String oldDisk, Optional<String> pool, boolean dryRun)
      throws IOException {
    return replacer.addByCommand(name, Optional.of(oldDisk), pool, dryRun);
  }

  /**
   * Sets whether all members are moved out of the pool {@code HOST:POOL}, and no new file is placed
   * there. The {@link #report} shows the progress.
   */
  public void setDrained(String pool, boolean drained) throws IOException {
    records.setDrained(pools.cached().labelled(pool).pool().uuid(), drained);
    reconciler.wake();
  }
}

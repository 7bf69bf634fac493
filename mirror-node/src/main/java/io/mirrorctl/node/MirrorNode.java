package io.mirrorctl.node;

import io.mirrorctl.core.ApiOptionNames;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayException.Option;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.DiskChange;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ReplicaStatus;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.SnapshotSchedule;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.VolumeReplication;
import io.mirrorctl.node.daemon.VolumeRollback;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.inventory.ClientCertificates;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import io.mirrorctl.node.image.BackupExport;
import io.mirrorctl.node.image.EmbeddedCopyClient;
import io.mirrorctl.node.image.ExportFile;
import io.mirrorctl.node.image.ImportFile;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.function.Consumer;

/**
 * A node that runs in this process; it is the Java equivalent of {@code mirrorctl node}. A node
 * reads and writes arrays, either alone or together with the other nodes of its cluster, and
 * exports the arrays over NBD. After an ejection from the cluster or a disk outage, the node
 * restarts its arrays automatically as soon as it can.
 *
 * <p>A process can run several nodes, which share nothing but threads. If a node has a control
 * socket ({@link NodeConfig#withSocket}), {@code mirrorctl} commands can reach the node, for
 * example to monitor it. If an error message recommends {@code --force}, use the corresponding
 * method that has "Force" in its name, such as {@link #addWithForce}.
 *
 * <p>Threading: all methods are thread-safe and block. The message of an {@link IOException} says
 * in one sentence what failed, why, and what to do. A method that throws this exception has changed
 * nothing, unless its documentation says otherwise. Run the process with {@code
 * --enable-native-access=ALL-UNNAMED}, because disks are read and written through the C library.
 *
 * <p>Nodes log through SLF4J and {@link System.Logger}; the program chooses where the log goes. If
 * a program uses TLS before it starts its first node, it must call {@link
 * io.mirrorctl.net.TlsKeys#keep} ahead of that use.
 */
@Api
public final class MirrorNode implements Closeable {
  private final NodeDaemon node;

  private MirrorNode(NodeDaemon node) {
    this.node = node;
  }

  /** Starts a standalone node, which does not share its arrays with other nodes. */
  public static MirrorNode local(String name) throws IOException {
    return start(NodeConfig.of(name));
  }

  /**
   * Starts a node and joins a cluster. The first node to join creates the cluster. The node shares
   * clustered arrays with the other nodes, and has exclusive access to its non-clustered arrays.
   *
   * @throws IOException if the node cannot join, after at most a minute or two
   */
  public static MirrorNode join(ClusterConfig cluster) throws IOException {
    return start(NodeConfig.of(cluster));
  }

  /** Starts a node with a complete configuration. */
  public static MirrorNode start(NodeConfig config) throws IOException {
    return start(config, Env.system());
  }

  static MirrorNode start(NodeConfig config, Env env) throws IOException {
    try {
      return new MirrorNode(NodeDaemon.start(config, env));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /** Returns the name of the node. */
  public String name() {
    return node.name();
  }

  /**
   * Creates an array on blank disks and starts it. On a cluster node the array is clustered, and
   * the other nodes can {@link #assemble} it.
   *
   * @param spec the array to create, whose disks are named as for {@link #assemble}
   * @return the array's block device; see {@link #device}
   * @throws IOException if creation fails, including when a disk holds data and {@link
   *     NewArray#withForce} is not set
   */
  public BlockDevice create(NewArray spec) throws IOException {
    return create(spec, false);
  }

  /**
   * Zeroes the disks, whatever they hold, and then works like {@link #create}. Zeroing a large disk
   * can take hours. The array needs no resync.
   */
  public BlockDevice createWithErase(NewArray spec) throws IOException {
    return create(spec, true);
  }

  private BlockDevice create(NewArray spec, boolean erase) throws IOException {
    return withApiErrorMessages(
        ApiOptionNames.CREATE,
        () -> {
          node.create(spec, erase);
          return device(spec.name());
        });
  }

  /**
   * Starts an array that {@link #create} or {@code mirrorctl create} has created.
   *
   * @param array the name of the array on this node
   * @param disks all members of the array, as paths of files or block devices, or as {@code nbd://}
   *     and {@code nbds://} URLs
   * @return the array's block device; see {@link #device}
   */
  public BlockDevice assemble(String array, String... disks) throws IOException {
    return startArray(array, disks, false);
  }

  /**
   * Starts an array like {@link #assemble}, but does not require all members to be present,
   * provided that no other node is using the array. List only the remaining disks. The array will
   * lack any writes that reached only the missing members.
   */
  public BlockDevice assembleDegraded(String array, String... disks) throws IOException {
    return startArray(array, disks, true);
  }

  private BlockDevice startArray(String array, String[] disks, boolean degraded)
      throws IOException {
    List<String> names = Arrays.stream(disks).map(DiskOpener::canonicalName).toList();
    var _ =
        send(
            NodeRequest.Assemble.of(array, names).withRun(degraded),
            Option.RUN,
            "MirrorNode.assembleDegraded");
    return device(array);
  }

  /**
   * Sends a request to the node. An error that offers {@code option} names {@code method}, the
   * equivalent Java method, instead.
   */
  private <T> T send(NodeRequest<T> request, Option option, String method) throws IOException {
    return withApiErrorMessages(
        new ApiOptionNames(Map.of(option, method)), () -> node.execute(request));
  }

  private static <T> T withApiErrorMessages(ApiOptionNames names, Await.Task<T> call)
      throws IOException {
    try {
      return call.run();
    } catch (ArrayException e) {
      throw names.explain(e);
    } catch (CommandException e) {
      throw names
          .messageOf(e)
          .map(message -> new CommandException(e.code(), message, e.getCause()))
          .orElse(e);
    }
  }

  /**
   * Returns the block device of a running array. The device remains usable if the array is stopped
   * and started again. Requests to a stopped array fail. If the array stops with unflushed writes,
   * the next flush fails once, because those writes may have been lost. Closing the device does not
   * affect the array, but a volume cannot be deleted until all its devices have been closed.
   */
  public BlockDevice device(String array) throws IOException {
    return node.device(array);
  }

  /**
   * Returns the pools, the volumes in them, and the files that no volume uses. A node has the pools
   * of its {@linkplain NodeConfig#withVolumes configuration}, and those of the other nodes of its
   * cluster.
   */
  public PoolOverview pools() throws IOException {
    return node.execute(new NodeRequest.Pools());
  }

  /**
   * Creates a volume with two copies in the pools that have the most unpromised space; see {@link
   * #createVolume(VolumeChange.Create)}.
   */
  public VolumeChange.Created createVolume(String name, long sizeBytes) throws IOException {
    return createVolume(VolumeChange.Create.of(name, sizeBytes));
  }

  /**
   * Creates a volume, which reads as zeroes. It is running on this node when this method returns.
   * All nodes of the cluster start it, now and after a restart. The call succeeds if the same
   * volume already exists, so it can be repeated after any failure.
   *
   * <p>A standalone node needs a {@linkplain io.mirrorctl.node.daemon.ScanConfig#withLast state
   * file}, next to which it records its volumes.
   */
  public VolumeChange.Created createVolume(VolumeChange.Create request) throws IOException {
    return node.execute(request);
  }

  /**
   * Returns the block device of a volume like {@link #device}, but first waits for this node to
   * start the volume. The volume cannot be deleted until the device has been closed.
   */
  public BlockDevice openVolume(String name) throws IOException {
    node.awaitVolume(name);
    return device(name);
  }

  /**
   * Enlarges a volume on all nodes. The added space reads as zeroes. After a failure, the nodes may
   * still finish the change, and the call can be repeated.
   *
   * @throws IOException if the size is smaller than the current one, a member is missing, or a pool
   *     has too little space
   */
  public ArrayDetail growVolume(String name, long sizeBytes) throws IOException {
    node.awaitVolume(name);
    return node.execute(
        new NodeRequest.Grow(name, OptionalInt.empty(), OptionalLong.of(sizeBytes), false, false));
  }

  /**
   * Deletes a volume and its data permanently. Its snapshots remain.
   *
   * @throws IOException if the array is not a volume, or if the volume is attached, mapped as a LUN
   *     or open on any node
   */
  public VolumeChange.Deleted deleteVolume(String name) throws IOException {
    return node.execute(new VolumeChange.Delete(name));
  }

  /**
   * Takes a snapshot of a volume, which is complete when this method returns. The snapshot is one
   * point in time, even while several nodes write, and contains every write that has been flushed.
   * It is stored beside each in-sync member, and remains until it is deleted.
   *
   * @param snapshot {@code VOLUME@NAME}
   * @throws IOException if the name exists, the array is not a volume, or a pool lacks reflinks or
   *     space. A failure never affects the volume
   */
  public SnapshotDetail createSnapshot(String snapshot) throws IOException {
    return node.execute(SnapshotChange.Create.of(SnapshotName.parse(snapshot)));
  }

  /**
   * Makes the nodes take and delete snapshots of a volume automatically, for as long as it runs on
   * any of them. Only snapshots that the schedule has taken are deleted.
   *
   * @param keep how many hourly, daily, weekly and monthly snapshots to keep, such as {@code
   *     hourly=24,daily=7}; or {@code off}, which deletes nothing
   * @throws IllegalArgumentException if the policy is malformed
   * @throws IOException if the volume cannot have snapshots, if the policies would keep too many,
   *     or if a node or a pool server runs an earlier release
   */
  public SnapshotChange.Scheduled scheduleSnapshots(String volume, String keep) throws IOException {
    return node.execute(new SnapshotChange.Schedule(volume, keep));
  }

  /** Returns the schedules of all volumes that have or had one. */
  public List<SnapshotSchedule> snapshotSchedules() throws IOException {
    return node.execute(new NodeRequest.Schedules());
  }

  /** Returns all snapshots, including those of deleted volumes, the oldest first. */
  public List<SnapshotDetail> snapshots() throws IOException {
    return node.execute(new NodeRequest.Snapshots());
  }

  /**
   * Creates an independent volume from a snapshot, whose data is verified. The volume is running on
   * this node when this method returns. A failure or an interrupt never leaves a partial volume.
   *
   * @param snapshot {@code VOLUME@NAME}
   * @throws IOException if the name exists, or if no copy of some block is correct
   */
  public VolumeCopy.Filled cloneSnapshot(String snapshot, VolumeCopy.Target volume)
      throws IOException {
    return node.execute(
        new VolumeCopy.Clone(volume, SnapshotName.parse(snapshot)), EmbeddedCopyClient.CLONE);
  }

  /**
   * Writes the verified data of a snapshot to a new sparse file with mode 0600. The file gets its
   * name only when it is complete and durable.
   *
   * @param snapshot {@code VOLUME@NAME}
   * @throws IOException if the file exists or is in a pool, or if no copy of some block is correct
   */
  public VolumeCopy.Exported exportSnapshot(String snapshot, Path file) throws IOException {
    var request = new VolumeCopy.Export(SnapshotName.parse(snapshot));
    try (var target = new ExportFile(file, false, Env.system())) {
      VolumeCopy.Exported image = download(request, target);
      target.finish(image.sizeBytes());
      return image;
    }
  }

  /**
   * Writes the verified data of a snapshot to a qcow2 file, and its SHA-256 to a second file. Both
   * are durable when this method returns, and {@link #importVolume} verifies and restores them. A
   * repeated call verifies or completes the files.
   *
   * @param snapshot {@code VOLUME@NAME}
   * @param directory an existing directory outside the pools
   * @throws IOException if no copy of some block is correct, or if an existing file differs
   */
  public VolumeCopy.Backup exportQcow2(String snapshot, Path directory) throws IOException {
    return exportBackup(SnapshotName.parse(snapshot), Optional.empty(), directory);
  }

  /**
   * Works like {@link #exportQcow2(String, Path)}, but writes only the changes since another
   * snapshot, whose export becomes the backing file.
   *
   * @param since the base snapshot, as {@code NAME} or {@code VOLUME@NAME}
   * @throws IOException also if the base is missing or belongs to another volume, if the directory
   *     lacks its hash file, or if its chain already has 100 files
   */
  public VolumeCopy.Backup exportQcow2(String snapshot, Path directory, String since)
      throws IOException {
    SnapshotName name = SnapshotName.parse(snapshot);
    return exportBackup(name, Optional.of(BackupExport.parseBase(name, since)), directory);
  }

  private VolumeCopy.Backup exportBackup(
      SnapshotName snapshot, Optional<SnapshotName> base, Path directory) throws IOException {
    try (var export = new BackupExport(this::download, snapshot, base, directory, Env.system())) {
      return export.run();
    }
  }

  private <A> A download(NodeRequest<A> request, ImageSink pieces) throws IOException {
    return node.execute(request, EmbeddedCopyClient.exporting(pieces));
  }

  /**
   * Creates a volume from a block device or an image, like {@link #cloneSnapshot}. An image may be
   * raw, qcow2, VMDK, VHD, VHDX or VDI, and compressed with gzip, xz, zstd or bzip2; the host's
   * programs decode it. The volume keeps the sector size that the source shows, and its size is
   * rounded up to a multiple of 4096 with zeroes. The notes of {@code create --from} are logged.
   *
   * @throws IOException if the name exists, or if the source is in use, truncated or not a disk
   */
  public VolumeCopy.Filled importVolume(Path file, VolumeCopy.Target volume) throws IOException {
    return importVolume(file, volume, false);
  }

  /**
   * Creates a volume like {@link #importVolume(Path, VolumeCopy.Target)}.
   *
   * @param force whether to copy the bytes without decoding, even if the source would be refused
   */
  public VolumeCopy.Filled importVolume(Path file, VolumeCopy.Target volume, boolean force)
      throws IOException {
    System.Logger log = System.getLogger(MirrorNode.class.getName());
    try (ImportFile image =
        ImportFile.open(file, force, note -> log.log(System.Logger.Level.INFO, note))) {
      VolumeCopy.Import request = image.measure(image.request(volume), node::execute, sink -> sink);
      return node.execute(request, EmbeddedCopyClient.importing(image));
    }
  }

  /**
   * Rolls a volume back with an undo snapshot; see {@link #rollback(String, VolumeRollback.Undo)}.
   */
  public VolumeRollback.Result rollback(String snapshot) throws IOException {
    return rollback(snapshot, VolumeRollback.Undo.SNAPSHOT);
  }

  /**
   * Gives a volume the data of one of its snapshots. The volume keeps its identity, its size, its
   * settings and all its snapshots. It must be detached and closed on all nodes. An iSCSI initiator
   * that has not logged out prevents the rollback. First stop any third-party NBD client that is
   * disconnected, because it could resend its writes.
   *
   * <p>A crash, an interrupt or a lasting I/O error can leave the volume <em>incomplete</em>. It
   * then serves no client until another rollback has finished, and {@link #health} names the
   * snapshots.
   *
   * @param snapshot {@code VOLUME@NAME}
   * @throws ArrayException if the rollback was refused before any data changed. The reason is
   *     {@code PROTECTED} if the volume has a client or a reservation
   */
  public VolumeRollback.Result rollback(String snapshot, VolumeRollback.Undo undo)
      throws IOException {
    return rollback(snapshot, undo, VolumeRollback.Initiators.MAY_RETURN);
  }

  /**
   * Works like {@link #rollback(String, VolumeRollback.Undo)}, but can confirm that the iSCSI
   * initiators that did not log out have been stopped.
   */
  public VolumeRollback.Result rollback(
      String snapshot, VolumeRollback.Undo undo, VolumeRollback.Initiators initiators)
      throws IOException {
    return sendRollback(
        new VolumeRollback.Run(
            SnapshotName.parse(snapshot),
            undo == VolumeRollback.Undo.NONE,
            initiators == VolumeRollback.Initiators.STOPPED));
  }

  /** Returns what a rollback would do, or throws its refusal. It reads and changes no data. */
  public VolumeRollback.Plan planRollback(String snapshot, VolumeRollback.Undo undo)
      throws IOException {
    return planRollback(snapshot, undo, VolumeRollback.Initiators.MAY_RETURN);
  }

  /** Plans a {@link #rollback(String, VolumeRollback.Undo, VolumeRollback.Initiators)}. */
  public VolumeRollback.Plan planRollback(
      String snapshot, VolumeRollback.Undo undo, VolumeRollback.Initiators initiators)
      throws IOException {
    return sendRollback(
        new VolumeRollback.Check(
            SnapshotName.parse(snapshot),
            undo == VolumeRollback.Undo.NONE,
            Optional.empty(),
            initiators == VolumeRollback.Initiators.STOPPED));
  }

  private <T> T sendRollback(VolumeRollback<T> request) throws IOException {
    return withApiErrorMessages(
        new ApiOptionNames(
            Map.of(
                Option.NO_UNDO,
                "VolumeRollback.Undo.NONE",
                Option.INITIATORS_STOPPED,
                "VolumeRollback.Initiators.STOPPED")),
        () -> node.execute(request, EmbeddedCopyClient.CLONE));
  }

  /**
   * Lets clients use the mixture of old and new data that an interrupted rollback has left. This is
   * the last resort if no snapshot of the volume can be read.
   */
  public void acceptIncompleteRollback(String volume) throws IOException {
    var _ = node.execute(new VolumeRollback.Accept(volume));
  }

  /**
   * Returns the secret with which another site can {@link #replicate} a volume. It invalidates the
   * volume's earlier grant. A standalone node without a TCP address opens port 10809.
   */
  public String grantReplica(String volume) throws IOException {
    return grantReplica(volume, Optional.empty(), List.of());
  }

  /**
   * Works like {@link #grantReplica(String)}, with addresses of the form {@code HOST:PORT}.
   *
   * @param listen the port that a standalone node opens, if it has none yet
   * @param addresses where the replica reaches the nodes, or empty for their own addresses
   */
  public String grantReplica(String volume, Optional<String> listen, List<String> addresses)
      throws IOException {
    try {
      return ClientCertificates.grant(node::execute, volume, addresses, listen);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /**
   * Makes a name a replica of a volume at another site, or changes its settings. The nodes then
   * receive snapshots automatically, and {@link #scheduleSnapshots} sets how many they keep.
   *
   * @throws IOException if the grant does not work, a volume in use has the name, or no pool fits
   */
  public VolumeReplication.Following replicate(VolumeReplication.Follow request)
      throws IOException {
    return send(request, Option.FORCE, "the force of VolumeReplication.Follow");
  }

  /**
   * Waits until a replica has a snapshot that was taken after this call.
   *
   * @throws IOException if the attempts have failed for a minute
   */
  public ReplicaStatus awaitTransfer(String replica) throws IOException {
    return node.execute(new VolumeReplication.AwaitTransfer(replica), EmbeddedCopyClient.CLONE);
  }

  /** Returns this site's replicas, and its volumes that have one. */
  public List<ReplicaStatus> replications() throws IOException {
    return node.execute(new NodeRequest.Replications());
  }

  /** Ends this site's part in the replication of a volume. Received snapshots remain. */
  public void forgetReplication(String volume) throws IOException {
    var _ = node.execute(new VolumeReplication.End(volume));
  }

  /**
   * Makes a volume refuse all clients until it is promoted, so that its replica can take over.
   *
   * @throws ArrayException with the reason {@code PROTECTED} if the volume has a client
   */
  public void demote(VolumeReplication.Demote request) throws IOException {
    var _ =
        withApiErrorMessages(
            new ApiOptionNames(
                Map.of(
                    Option.FORCE, "the force of VolumeReplication.Demote",
                    Option.INITIATORS_STOPPED,
                        "the initiatorsStopped of VolumeReplication.Demote")),
            () -> node.execute(request));
  }

  /**
   * Makes a replica a volume, which is running on this node when this method returns. Unless it is
   * forced, the volume has every write that the demoted source has flushed.
   *
   * @throws ArrayException with the reason {@code PROTECTED} if the promotion would need force
   */
  public VolumeReplication.Promoted promote(VolumeReplication.Promote request) throws IOException {
    return withApiErrorMessages(
        new ApiOptionNames(
            Map.of(
                Option.FORCE,
                "VolumeReplication.Promote.withForce",
                Option.NO_UNDO,
                "the noUndo of VolumeReplication.Promote")),
        () -> node.execute(request, EmbeddedCopyClient.CLONE));
  }

  /**
   * Deletes a snapshot permanently.
   *
   * @param snapshot {@code VOLUME@NAME}
   * @throws IOException if there is no such snapshot, or if it is being exported or cloned
   */
  public SnapshotChange.Deleted deleteSnapshot(String snapshot) throws IOException {
    return node.execute(SnapshotChange.Delete.of(SnapshotName.parse(snapshot)));
  }

  /**
   * Adds a disk to an array. The disk becomes a member if the array is missing a member, and a
   * spare otherwise. A new member is rebuilt in the background; {@link #awaitInSync} waits for the
   * rebuild.
   *
   * @throws IOException if the disk cannot be added, including when it holds data
   */
  public DiskChange add(String array, String disk) throws IOException {
    return add(array, disk, false);
  }

  /** Works like {@link #add}, but overwrites any data on the disk. */
  public DiskChange addWithForce(String array, String disk) throws IOException {
    return add(array, disk, true);
  }

  private DiskChange add(String array, String disk, boolean force) throws IOException {
    String name = DiskOpener.canonicalName(disk);
    return DiskChange.given(
        send(new NodeRequest.Add(array, name, force), Option.FORCE, "MirrorNode.addWithForce"),
        name);
  }

  /**
   * Replaces a member with a new disk or a spare. The old disk stays in use during the rebuild.
   * When the new disk is in sync, the old disk becomes faulty and can be removed with {@link
   * #remove}.
   *
   * @throws IOException if the replacement cannot start, including when the new disk holds data
   */
  public DiskChange replace(String array, String oldDisk, String newDisk) throws IOException {
    return replace(array, oldDisk, newDisk, false);
  }

  /** Works like {@link #replace}, but overwrites any data on the new disk. */
  public DiskChange replaceWithForce(String array, String oldDisk, String newDisk)
      throws IOException {
    return replace(array, oldDisk, newDisk, true);
  }

  /**
   * Works like {@link #replace}, waits for the rebuild, and then removes the old disk without
   * erasing it. If this replacement has already begun, for example through {@link
   * #replaceWithForce} or an interrupted call, this method finishes it.
   *
   * @return the removal of the old disk
   * @throws ArrayException with the reason {@code PROTECTED} if the old disk is kept because it may
   *     hold the only good copy of some data, and with {@code FAILED} if the new disk has failed
   */
  public DiskChange replaceAndRemove(String array, String oldDisk, String newDisk)
      throws IOException {
    String old = DiskOpener.canonicalName(oldDisk);
    String name = DiskOpener.canonicalName(newDisk);
    var start = new NodeRequest.Replace(array, old, name, false, true);
    var _ = send(start, Option.FORCE, "MirrorNode.replaceWithForce");
    var finish = new NodeRequest.FinishReplace(array, old, name);
    return DiskChange.removed(node.execute(finish), old);
  }

  private DiskChange replace(String array, String oldDisk, String newDisk, boolean force)
      throws IOException {
    String name = DiskOpener.canonicalName(newDisk);
    return DiskChange.given(
        send(
            new NodeRequest.Replace(array, DiskOpener.canonicalName(oldDisk), name, force),
            Option.FORCE,
            "MirrorNode.replaceWithForce"),
        name);
  }

  /**
   * Marks a member as faulty and stops using it. If a spare is available, it replaces the failed
   * member.
   *
   * @throws IOException if the member cannot be failed, including when no other member is in sync
   */
  public DiskChange fail(String array, String disk) throws IOException {
    String name = DiskOpener.canonicalName(disk);
    return DiskChange.failed(node.execute(new NodeRequest.Fail(array, name)), name);
  }

  /**
   * Re-adds a former member. Only the chunks that have changed are copied, if the bitmap still
   * records them.
   */
  public DiskChange reAdd(String array, String disk) throws IOException {
    String name = DiskOpener.canonicalName(disk);
    return DiskChange.given(node.execute(new NodeRequest.ReAdd(array, name)), name);
  }

  /**
   * Removes a faulty member or a spare, and closes it. The disk is not erased. If it may hold the
   * only good copy of some data, the {@linkplain ArrayDetail#notices notices} in the result say so.
   */
  public DiskChange remove(String array, String disk) throws IOException {
    String name = DiskOpener.canonicalName(disk);
    return DiskChange.removed(node.execute(new NodeRequest.Remove(array, name)), name);
  }

  /**
   * Waits until every member is in sync.
   *
   * @throws IOException if the timeout expires, or if a disk is missing that will not be re-added
   *     automatically
   */
  public ArrayDetail awaitInSync(String array, Duration timeout) throws IOException {
    return node.execute(
        new NodeRequest.Wait(
            array, NodeRequest.Wait.Until.IN_SYNC, OptionalLong.of(timeout.toMillis())));
  }

  /** Stops an array on this node. Requests in flight end, and the disks are closed. */
  public void stop(String array) throws IOException {
    var _ = node.execute(new NodeRequest.Stop(array));
  }

  /**
   * Exports all current and future arrays of this node over NBD. Each array's name is its export
   * name.
   *
   * @param address {@code host:port}, where port 0 selects a free port, or {@code unix:PATH}
   * @return the address to which clients connect
   * @throws IOException if the address is a TCP address, and the node has neither {@linkplain
   *     NodeConfig#withTls client certificates} nor the {@linkplain NodeConfig#withInsecure
   *     opt-out}
   */
  public Endpoint serveNbd(String address) throws IOException {
    return node.export(Endpoint.parse(address)).getFirst();
  }

  /**
   * Calls a listener for each future event on this node, in order and on a dedicated thread. A
   * listener that is too slow misses events, and is notified of the number of dropped events.
   *
   * @return a handle that unregisters the listener when it is closed; closing the node also
   *     unregisters the listener
   */
  public Closeable onEvent(Consumer<NodeEvent> listener) {
    return node.listen(listener);
  }

  /**
   * Returns the problems of this node and its cluster, without waiting for a disk or for ZooKeeper.
   */
  public Health health() throws IOException {
    return node.execute(new NodeRequest.Problems());
  }

  /** Returns the details of a running array: its state, its disks and any copying in progress. */
  public ArrayDetail detail(String array) throws IOException {
    return node.execute(new NodeRequest.Detail(array));
  }

  /**
   * Returns this node's view of the cluster.
   *
   * @throws IOException if the request fails, including when the node does not belong to a cluster
   */
  public ClusterMembers cluster() throws IOException {
    return node.execute(new NodeRequest.Members());
  }

  /** Stops the node as if its process had been killed; see {@link TestCluster#kill}. */
  void kill() {
    node.kill();
  }

  /**
   * Stops the arrays and leaves the cluster. This method returns within about a minute, even if
   * ZooKeeper or a disk does not respond.
   *
   * @throws IOException if the shutdown was not clean; everything is still closed, and the other
   *     nodes perform the recovery
   */
  @Override
  public void close() throws IOException {
    node.close();
  }
}

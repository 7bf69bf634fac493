package io.mirrorctl.volume.replica;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.TransferBatch;
import io.mirrorctl.volume.lifecycle.VolumeGrower;
import io.mirrorctl.volume.restore.Rollbacks;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.snapshot.SnapshotScheduler;
import io.mirrorctl.volume.snapshot.Snapshots;
import io.mirrorctl.volume.state.BackgroundSteps;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * The replicas and sources of a site, as one node sees and changes them; see
 * docs/protocols/replicas.md.
 *
 * <p>Threading: any thread. The methods that throw {@link IOException} block.
 */
public final class Replicas {

  public static final Duration MIN_INTERVAL = Duration.ofMinutes(1);
  public static final Duration MAX_INTERVAL = Duration.ofDays(7);
  public static final long MIN_BYTES_PER_SECOND = 64 << 10;

  /**
   * The settings of a replica. Those that are absent keep their values.
   *
   * @param maxBytesPerSecond the limit for the link, or 0 for none
   * @param members the number of copies of each snapshot
   * @param force whether the replica may begin to follow another volume
   */
  public record Options(
      Optional<ReplicaRecord.Source> source,
      Optional<Duration> interval,
      OptionalLong maxBytesPerSecond,
      OptionalInt members,
      boolean force) {}

  /**
   * A volume that admits clients.
   *
   * @param isNew whether it has been created, without reading its data
   * @param snapshot the snapshot whose data it has received
   * @param undo the snapshot of the data that it had before
   */
  public record Promoted(
      VolumeRecord volume,
      boolean isNew,
      Optional<SnapshotRecord> snapshot,
      Optional<String> undo) {}

  private final ReplicaContext context;
  private final ReplicaSource source;
  private final ReplicaReconciler reconciler;
  private final ReplicaSetup setup;
  private final Promotions promotions;

  /**
   * Creates the replication of one node.
   *
   * @param wake starts a reconciliation pass with the current records, without waiting for it
   */
  public Replicas(
      VolumeContext volumes,
      Snapshots snapshots,
      SnapshotRecords snapshotRecords,
      SnapshotScheduler scheduler,
      VolumeCopies copies,
      Rollbacks rollbacks,
      VolumeGrower grower,
      Runnable wake) {
    context = new ReplicaContext(volumes, snapshots, snapshotRecords, copies, wake);
    source = new ReplicaSource(context);
    reconciler = new ReplicaReconciler(context, source, scheduler);
    setup = new ReplicaSetup(context, source, reconciler);
    promotions = new Promotions(context, source, rollbacks, grower);
  }

  /** Returns the received snapshot with the highest number under a name. */
  static Optional<SnapshotInfo> newestReceived(String name, List<SnapshotInfo> all) {
    return all.stream()
        .filter(one -> one.record().volume().equals(name) && ReplicaIds.isReceived(one.record()))
        .filter(one -> one.record().state() == SnapshotRecord.State.READY)
        .max(Comparator.comparingLong(one -> ReplicaIds.numberOf(one.record())));
  }

  /** Requests the steps that are due, as part of a reconciliation pass. */
  public void requestSteps(BackgroundSteps steps, List<SnapshotInfo> all) {
    reconciler.requestSteps(steps, all);
  }

  /** Returns the replications in the order of their names, without any I/O. */
  public List<ReplicaReport> report(List<SnapshotInfo> all) {
    return new ReplicaReporter(context).report(all);
  }

  /** Reads the records and the pools again, and then works like {@link #report}. */
  public List<ReplicaReport> refresh() throws IOException {
    List<SnapshotInfo> all = context.snapshots().refresh();
    var _ = context.records().current();
    return report(all);
  }

  /** Records that a volume expects a replica. The caller issues the grant afterwards. */
  public VolumeRecord grant(String name) throws IOException {
    return setup.grant(name);
  }

  /**
   * Executes a request of the holder of a volume's grant, and returns the result. An empty request
   * only checks that this node runs the volume.
   *
   * @param localHost the host whose copies are the cheapest to read
   */
  public byte[] serve(UUID array, byte[] request, String localHost, TransferBatch.Sink batches)
      throws IOException {
    return source.serve(array, request, localHost, batches);
  }

  /**
   * Makes a name a replica, or changes its settings. A new grant must work now.
   *
   * @return about how much data the first transfer has, if this site has none of it
   */
  public OptionalLong follow(String name, Options options) throws IOException {
    return setup.follow(name, options);
  }

  /**
   * Sets the policy of a replica that has not been promoted.
   *
   * @return the snapshots that the policy does not keep, or empty if there is no such replica
   */
  public Optional<List<SnapshotRecord>> keep(String name, SnapshotPolicy policy, boolean dryRun)
      throws IOException {
    return setup.keep(name, policy, dryRun);
  }

  /** Waits until a replica has a snapshot that was taken after this call. */
  public void awaitTransfer(String name, VolumeCopies.Progress progress) throws IOException {
    ReplicaView replica =
        context
            .refresh(name)
            .filter(one -> one.volume().isEmpty() || one.demoted().orElse(false))
            .orElseThrow(() ->
                ArrayException.failed(
                    "%s receives no transfers at this site; run the command at its replica"
                        .formatted(name)));
    var _ = promotions.awaitTransfer(replica, progress);
  }

  /** Ends this site's part in the replications of a name. The received snapshots remain. */
  public void forget(String name) throws IOException {
    setup.forget(name);
  }

  /** Performs the checks of {@link #demote} that do not concern the clients. */
  public VolumeRecord checkDemotion(String name, boolean force) throws IOException {
    return promotions.checkDemotion(name, force);
  }

  /**
   * Makes a volume without clients refuse all clients until it is promoted.
   *
   * @param force whether to do so even if no replica is known
   */
  public void demote(String name, boolean force, Rollbacks.ClientBar clients)
      throws IOException, InterruptedException {
    promotions.demote(name, force, clients);
  }

  /**
   * Makes a replica a volume that admits clients. After a failure, the call can be repeated.
   *
   * @param snapshot the name of a received snapshot to use instead of the newest one
   * @param force whether to omit the last transfer, which requires a demoted source
   * @param noUndo whether the data of a demoted volume is discarded instead of kept as a snapshot
   */
  public Promoted promote(
      String name,
      Optional<String> snapshot,
      boolean force,
      boolean noUndo,
      VolumeCopies.Progress progress)
      throws IOException, InterruptedException {
    return promotions.promote(name, snapshot, force, noUndo, progress);
  }
}

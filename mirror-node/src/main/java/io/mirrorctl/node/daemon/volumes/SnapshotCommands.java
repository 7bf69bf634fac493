package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.dlm.volume.SnapshotInfo;
import io.mirrorctl.dlm.volume.SnapshotRecord;
import io.mirrorctl.dlm.volume.Snapshots;
import io.mirrorctl.dlm.volume.WorkState;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.daemon.pools.PoolCatalog;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/**
 * Executes the requests about snapshots, and their dry runs.
 *
 * <p>Threading: any thread.
 */
public final class SnapshotCommands {
  private static final System.Logger LOG = System.getLogger(SnapshotCommands.class.getName());

  private final Snapshots snapshots;
  private final PoolCatalog pools;
  private final Predicate<String> isArrayOnDisks;
  private final VolumeStarter starter;
  private final EventFeed events;

  SnapshotCommands(
      Snapshots snapshots,
      PoolCatalog pools,
      Predicate<String> isArrayOnDisks,
      VolumeStarter starter,
      EventFeed events) {
    this.starter = starter;
    this.snapshots = snapshots;
    this.pools = pools;
    this.isArrayOnDisks = isArrayOnDisks;
    this.events = events;
  }

  /** Executes a request, and returns the response that it declares. */
  public Object execute(SnapshotChange<?> request) throws IOException, InterruptedException {
    return switch (request) {
      case SnapshotChange.Create r -> create(r);
      case SnapshotChange.Delete r -> delete(r);
    };
  }

  /** Describes what a request would do. */
  public String dryRun(SnapshotChange<?> request) throws IOException, InterruptedException {
    return switch (request) {
      case SnapshotChange.Create r -> {
        SnapshotInfo plan = take(r, true);
        yield "the snapshot %s of %s would be stored in %s"
            .formatted(
                plan.record().label(), ByteSize.format(plan.record().sizeBytes()), poolsOf(plan));
      }
      case SnapshotChange.Delete r -> {
        SnapshotRecord record = snapshots.delete(r.array(), r.name(), true).record();
        yield "the snapshot %s of %s would be deleted"
            .formatted(record.label(), ByteSize.format(record.sizeBytes()));
      }
    };
  }

  /** Reads the records and the pools, and returns all snapshots, the oldest first. */
  public List<SnapshotDetail> list() throws IOException {
    List<SnapshotInfo> all = snapshots.refresh();
    return new SnapshotDetails(pools).of(all);
  }

  /** Reads the records and the pools, and returns one snapshot. */
  public SnapshotDetail find(NodeRequest.Snapshot request) throws IOException {
    SnapshotInfo found = snapshots.find(request.array(), request.name());
    return new SnapshotDetails(pools).of(found);
  }

  private SnapshotDetail create(SnapshotChange.Create request)
      throws IOException, InterruptedException {
    var name = new SnapshotName(request.array(), request.name());
    SnapshotInfo taken;
    try {
      taken = take(request, false);
    } catch (IOException e) {
      publish(
          EventKind.SNAPSHOT_FAILED,
          name.volume(),
          "has no new snapshot %s: %s".formatted(name, e.getMessage()));
      throw e;
    }
    publish(
        EventKind.SNAPSHOT_CREATED,
        name.volume(),
        "has the new snapshot %s in %s".formatted(name, poolsOf(taken)));
    return new SnapshotDetails(pools).of(taken);
  }

  private SnapshotInfo take(SnapshotChange.Create request, boolean dryRun)
      throws IOException, InterruptedException {
    if (isArrayOnDisks.test(request.array())) {
      throw ArrayException.failed(
          "%s is an array on whole disks, and only a volume has snapshots; to back the array up, stop its writers and copy it with nbdcopy, or move its data to a volume, which needs mirrorctl setup --pool DISK"
              .formatted(request.array()));
    }
    // The node may have only just started, or another node may have only just created the volume.
    var _ = starter.awaitRunning(starter.ready(request.array()));
    return snapshots.create(request.array(), request.name(), dryRun);
  }

  private SnapshotChange.Deleted delete(SnapshotChange.Delete request) throws IOException {
    SnapshotRecord record = snapshots.delete(request.array(), request.name(), false).record();
    publish(
        EventKind.SNAPSHOT_DELETED,
        record.volume(),
        "no longer has the snapshot " + record.label());
    return new SnapshotChange.Deleted(
        record.label(),
        record.uuid(),
        WorkState.CONTINUES
            .ifFails(() -> snapshots.awaitRemoval(record.uuid(), VolumeDeletion.REMOVAL_TIMEOUT))
            .stream()
            .map(copy -> copy.label() + "/" + copy.file())
            .toList());
  }

  private static String poolsOf(SnapshotInfo snapshot) {
    return snapshot.copies().stream()
        .map(SnapshotInfo.Copy::label)
        .collect(Collectors.joining(" and "));
  }

  private void publish(EventKind kind, String volume, String message) {
    events.publish(
        NodeEventFactory.ofSnapshot(events.now(), kind, volume, message),
        LOG,
        kind == EventKind.SNAPSHOT_FAILED ? Level.WARNING : Level.INFO);
  }
}

package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotSchedule;
import io.mirrorctl.node.daemon.pools.PoolCatalog;
import io.mirrorctl.volume.replica.Replicas;
import io.mirrorctl.volume.snapshot.SnapshotSchedules;
import io.mirrorctl.volume.snapshot.Snapshots;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.function.Predicate;

/**
 * Executes the requests about snapshots, and their dry runs.
 *
 * <p>Threading: any thread.
 */
public final class SnapshotCommands {

  private final Snapshots snapshots;
  private final SnapshotSchedules schedules;
  private final Replicas replicas;
  private final PoolCatalog pools;
  private final Predicate<String> isArrayOnDisks;
  private final VolumeStarter starter;
  private final SnapshotEvents events;

  SnapshotCommands(
      Snapshots snapshots,
      SnapshotSchedules schedules,
      Replicas replicas,
      PoolCatalog pools,
      Predicate<String> isArrayOnDisks,
      VolumeStarter starter,
      SnapshotEvents events) {
    this.starter = starter;
    this.snapshots = snapshots;
    this.schedules = schedules;
    this.replicas = replicas;
    this.pools = pools;
    this.isArrayOnDisks = isArrayOnDisks;
    this.events = events;
  }

  /** Executes a request, and returns the response that it declares. */
  public Object execute(SnapshotChange<?> request) throws IOException, InterruptedException {
    return switch (request) {
      case SnapshotChange.Create r -> create(r);
      case SnapshotChange.Delete r -> delete(r);
      case SnapshotChange.Schedule r -> schedule(r, false);
    };
  }

  /** Describes what a request would do. */
  public String dryRun(SnapshotChange<?> request) throws IOException, InterruptedException {
    return switch (request) {
      case SnapshotChange.Create r -> {
        SnapshotInfo plan = take(r, true);
        yield "the snapshot %s of %s would be stored in %s"
            .formatted(
                plan.record().label(),
                ByteSize.format(plan.record().sizeBytes()),
                SnapshotEvents.poolsOf(plan));
      }
      case SnapshotChange.Schedule r -> {
        List<String> expired = schedule(r, true).expired();
        yield "the schedule of %s would be %s%s"
            .formatted(
                r.array(),
                r.keep(),
                expired.isEmpty()
                    ? ""
                    : ", which does not keep " + PoolOverview.abbreviate(expired));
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

  /** Reads the records and the pools, and returns the schedules. */
  public List<SnapshotSchedule> schedules() throws IOException {
    return schedules.refresh().stream().map(SnapshotDetails::schedule).toList();
  }

  private SnapshotChange.Scheduled schedule(SnapshotChange.Schedule request, boolean dryRun)
      throws IOException {
    checkIsVolume(request.array());
    Optional<List<SnapshotRecord>> ofReplica =
        replicas.keep(request.array(), SnapshotPolicy.parse(request.keep()), dryRun);
    if (ofReplica.isPresent()) {
      return new SnapshotChange.Scheduled(
          new SnapshotSchedule(
              request.array(),
              Optional.of(request.keep()),
              SnapshotSchedule.ACTIVE,
              Optional.empty(),
              Optional.empty()),
          ofReplica.get().stream().map(SnapshotRecord::label).toList());
    }
    SnapshotSchedules.Change change =
        schedules.set(request.array(), SnapshotPolicy.parse(request.keep()), dryRun);
    return new SnapshotChange.Scheduled(
        SnapshotDetails.schedule(change.status()),
        change.expired().stream().map(SnapshotRecord::label).toList());
  }

  private SnapshotDetail create(SnapshotChange.Create request)
      throws IOException, InterruptedException {
    return new SnapshotDetails(pools)
        .of(withEvents(request.array(), request.name(), () -> take(request, false)));
  }

  /** Takes a snapshot of exactly this volume, even if another one has taken its name since. */
  SnapshotInfo create(VolumeRecord volume, String name) throws IOException, InterruptedException {
    var _ = starter.awaitRunning(volume);
    return withEvents(volume.name(), name, () -> snapshots.createOf(volume, name));
  }

  private interface Attempt {
    SnapshotInfo run() throws IOException, InterruptedException;
  }

  private SnapshotInfo withEvents(String volume, String name, Attempt attempt)
      throws IOException, InterruptedException {
    SnapshotInfo taken;
    try {
      taken = attempt.run();
    } catch (IOException e) {
      events.onFailed(volume, name, e);
      throw e;
    }
    events.onTaken(taken);
    return taken;
  }

  private void checkIsVolume(String array) throws ArrayException {
    if (isArrayOnDisks.test(array)) {
      throw ArrayException.failed(
          "%s is an array on whole disks, and only a volume has snapshots; to back the array up, stop its writers and copy it with nbdcopy, or move its data to a volume, which needs mirrorctl setup --pool DISK"
              .formatted(array));
    }
  }

  private SnapshotInfo take(SnapshotChange.Create request, boolean dryRun)
      throws IOException, InterruptedException {
    checkIsVolume(request.array());
    // The node may have only just started, or another node may have only just created the volume.
    var _ = starter.awaitRunning(starter.ready(request.array()));
    return snapshots.create(request.array(), request.name(), dryRun);
  }

  SnapshotChange.Deleted delete(SnapshotChange.Delete request) throws IOException {
    SnapshotRecord record = snapshots.delete(request.array(), request.name(), false).record();
    events.onDeleted(record);
    return new SnapshotChange.Deleted(
        record.label(),
        record.uuid(),
        WorkState.CONTINUES
            .ifFails(() -> snapshots.awaitRemoval(record.uuid(), VolumeDeletion.REMOVAL_TIMEOUT))
            .stream()
            .map(copy -> copy.label() + "/" + copy.file())
            .toList());
  }
}

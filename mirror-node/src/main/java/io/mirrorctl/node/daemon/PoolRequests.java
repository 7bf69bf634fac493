package io.mirrorctl.node.daemon;

import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.node.daemon.NodeRequest.Query;
import java.util.List;
import java.util.Optional;

/** The requests that describe pools and their contents. See {@link NodeRequest}. */
interface PoolRequests {

  /** Reports the pools and volumes. Nodes of earlier releases reject this request. */
  @JsonTypeName("pools")
  record Pools() implements Query<PoolOverview> {}

  /**
   * Like {@link Pools}, but first reads the cluster's records, and may therefore wait for
   * ZooKeeper. Nodes of earlier releases reject this request.
   */
  @JsonTypeName("current-pools")
  record CurrentPools() implements Query<PoolOverview> {}

  /**
   * Lists the current snapshots, the oldest first. Nodes of earlier releases reject this request.
   */
  @JsonTypeName("snapshots")
  record Snapshots() implements Query<List<SnapshotDetail>> {}

  /** Lists the current schedules. Nodes of earlier releases reject this request. */
  @JsonTypeName("snapshot-schedules")
  record Schedules() implements Query<List<SnapshotSchedule>> {}

  /** Lists the current replicas and sources. Nodes of earlier releases reject this request. */
  @JsonTypeName("replications")
  record Replications() implements Query<List<ReplicaStatus>> {}

  /** Describes the snapshot {@code array@name}. Nodes of earlier releases reject this request. */
  @JsonTypeName("snapshot-detail")
  record Snapshot(String array, String name) implements Query<SnapshotDetail> {
    public Snapshot {
      var _ = new SnapshotName(array, name);
    }
  }

  /**
   * Verifies every copy of a volume's snapshots, and reports {@link VolumeCopy.Progress}. It has no
   * time limit, and is cancelled if the client disconnects. Nodes of earlier releases reject this
   * request.
   *
   * @param name the only snapshot to check
   * @param onlyOnCoordinator whether all nodes but one respond with an empty list
   */
  @JsonTypeName("check-snapshots")
  record CheckSnapshots(String array, Optional<String> name, boolean onlyOnCoordinator)
      implements NodeRequest<List<CheckedSnapshot>> {
    public CheckSnapshots {
      ArrayNameValidator.check(array);
      if (name.isPresent()) {
        var _ = new SnapshotName(array, name.get());
      }
    }
  }

  /**
   * Returns the path or URL of a file in a pool. Nodes of earlier releases reject this request.
   *
   * @param name {@code HOST:POOL/FILE}, or {@code HOST:POOL} for the array's member in that pool
   */
  @JsonTypeName("locate")
  record Locate(Optional<String> array, String name) implements Query<String> {
    public Locate {
      array.ifPresent(ArrayNameValidator::check);
      requireNonNull(name, "no name given");
    }
  }
}

package io.mirrorctl.node.daemon;

import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.volume.state.SnapshotPolicy;
import java.util.List;
import java.util.UUID;

/**
 * A {@link NodeRequest} that takes or deletes the snapshot {@code array@name}, or sets a schedule.
 * Nodes of earlier releases reject these requests.
 *
 * @param <A> the type of the node's response
 */
public sealed interface SnapshotChange<A> extends NodeRequest.OfVolumes<A> {

  /** Takes a snapshot of a volume that is running on this node. */
  @JsonTypeName("snapshot")
  record Create(String array, String name) implements SnapshotChange<SnapshotDetail> {
    public Create {
      var _ = new SnapshotName(array, name);
    }

    public static Create of(SnapshotName snapshot) {
      return new Create(snapshot.volume(), snapshot.name());
    }
  }

  /** Deletes a snapshot, unless it is being read. The snapshot's UUID can serve as its name. */
  @JsonTypeName("delete-snapshot")
  record Delete(String array, String name) implements SnapshotChange<Deleted> {
    public Delete {
      var _ = new SnapshotName(array, name);
    }

    public static Delete of(SnapshotName snapshot) {
      return new Delete(snapshot.volume(), snapshot.name());
    }
  }

  /**
   * Sets the schedule of a volume.
   *
   * @param keep {@code off}, or rules such as {@code hourly=24,daily=7}
   */
  @JsonTypeName("schedule-snapshots")
  record Schedule(String array, String keep) implements SnapshotChange<Scheduled> {
    public Schedule {
      ArrayNameValidator.check(array);
      keep = SnapshotPolicy.parse(requireNonNull(keep, "no policy given")).toString();
    }
  }

  /**
   * A schedule that has been set.
   *
   * @param expired the existing snapshots that its policy does not keep. Up to four of them are
   *     deleted after each new snapshot
   */
  @Api
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Scheduled(SnapshotSchedule schedule, List<String> expired) {}

  /**
   * A snapshot that has been deleted.
   *
   * @param name {@code VOLUME@NAME}
   * @param pendingFiles the images that will be removed as soon as their pools allow it
   */
  @Api
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Deleted(String name, UUID uuid, List<String> pendingFiles) {}
}

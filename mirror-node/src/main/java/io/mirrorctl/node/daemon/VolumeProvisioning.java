package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.volume.state.VolumeOrigin;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * A {@link NodeRequest} of the CSI driver, which cannot judge a message and repeats every request
 * whose outcome it does not know. Unlike an operator's request, each one is idempotent, names an
 * existing volume or snapshot by its UUID too, and reports a refusal as a {@link
 * ProvisioningRefusal}. The node decides from the cluster's current records, never from its cache.
 * Nodes of earlier releases reject these requests.
 *
 * @param <A> the type of the node's response
 */
public sealed interface VolumeProvisioning<A> extends NodeRequest<A> {

  /**
   * A complete volume.
   *
   * @param source the UUID of the snapshot from which a {@link Create} has cloned it
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Volume(String name, UUID uuid, long sizeBytes, int members, Optional<UUID> source) {}

  /** The identity of a snapshot. */
  record SnapshotKey(SnapshotName name, UUID uuid) {
    public SnapshotKey {
      requireNonNull(name, "no snapshot given");
      requireNonNull(uuid, "no UUID given");
    }
  }

  /**
   * A complete snapshot.
   *
   * @param volume the UUID of its volume, which may have been deleted
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Taken(SnapshotKey key, UUID volume, Instant time, long sizeBytes) {}

  /** The room for new volumes; see {@link io.mirrorctl.volume.space.VolumeCapacity}. */
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Room(long totalBytes, long largestBytes) {}

  /**
   * Returns the volume that has a name, whatever its properties, and creates it if there is none. A
   * clone reports {@link VolumeCopy.Progress}, and is cancelled if the client disconnects.
   *
   * @param sizeBytes the size, which is rounded up to a multiple of 4096
   * @param maxBytes the size up to which a clone exceeds {@code sizeBytes} to hold its source
   * @param preferredHost a host that gets a copy if it has room. A clone first takes the pools of
   *     its snapshot
   * @param claim see {@link VolumeOrigin#claim}
   */
  @JsonTypeName("provision-volume")
  record Create(
      String array,
      long sizeBytes,
      long maxBytes,
      int members,
      Optional<SnapshotKey> source,
      Optional<String> preferredHost,
      Optional<String> claim)
      implements VolumeProvisioning<Volume> {
    public Create {
      var _ = VolumeChange.Create.of(array, sizeBytes).withMembers(members);
      claim.ifPresent(VolumeOrigin::checkClaim);
    }
  }

  /** Describes a volume. */
  @JsonTypeName("find-provisioned-volume")
  record Find(String array, UUID uuid) implements VolumeProvisioning<Volume>, Query<Volume> {
    public Find {
      checkVolume(array, uuid);
    }
  }

  /** Enlarges a volume, unless it already has at least the size. */
  @JsonTypeName("grow-provisioned-volume")
  record Grow(String array, UUID uuid, long sizeBytes) implements VolumeProvisioning<Volume> {
    public Grow {
      checkVolume(array, uuid);
    }
  }

  /**
   * Deletes a volume if it exists, but not its snapshots. A host that has used the volume for a pod
   * and has fallen silent does not prevent this.
   */
  @JsonTypeName("delete-provisioned-volume")
  record Delete(String array, UUID uuid) implements VolumeProvisioning<Nothing> {
    public Delete {
      checkVolume(array, uuid);
    }
  }

  /** Returns the room for new volumes with a number of copies. */
  @JsonTypeName("provisioning-capacity")
  record Capacity(int members) implements VolumeProvisioning<Room>, Query<Room> {
    public Capacity {
      checkArgument(members >= 1, "a volume has at least one member, not %s", members);
    }
  }

  /**
   * Returns the snapshot that has a name, whatever its volume, and takes it if there is none.
   *
   * @param uuid the UUID of the volume
   * @param name the part of the snapshot's name that follows the {@code @}
   */
  @JsonTypeName("provision-snapshot")
  record TakeSnapshot(String array, UUID uuid, String name) implements VolumeProvisioning<Taken> {
    public TakeSnapshot {
      checkVolume(array, uuid);
      var _ = new SnapshotName(array, name);
    }
  }

  /** Deletes a snapshot if it exists. */
  @JsonTypeName("delete-provisioned-snapshot")
  record DeleteSnapshot(SnapshotKey snapshot) implements VolumeProvisioning<Nothing> {
    public DeleteSnapshot {
      requireNonNull(snapshot, "no snapshot given");
    }
  }

  /** Lists all complete snapshots. */
  @JsonTypeName("provisioned-snapshots")
  record ListSnapshots() implements VolumeProvisioning<List<Taken>>, Query<List<Taken>> {}

  private static void checkVolume(String array, UUID uuid) {
    ArrayNameValidator.check(array);
    requireNonNull(uuid, "no UUID given");
  }
}

package io.mirrorctl.volume.state;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.pool.SnapshotId;
import java.time.Instant;
import java.util.List;
import java.util.UUID;

/**
 * The record of one snapshot, which is independent of the record of its volume. Its components are
 * the keys of the stored form, so none may be renamed.
 *
 * @param volume the name that the volume had, which may now belong to another volume
 * @param name the part of the snapshot's name that follows the {@code @}
 * @param array the UUID of the volume
 * @param timeMillis the time of the snapshot, in milliseconds since 1970
 * @param owner the incarnation of the node that is taking the snapshot, or {@link
 *     VolumeRecord#NO_OWNER}
 * @param pools the pools that store a copy. For a deleted snapshot, they are the trash
 */
public record SnapshotRecord(
    String volume,
    String name,
    UUID uuid,
    UUID array,
    State state,
    long timeMillis,
    long sizeBytes,
    int sectorBytes,
    long owner,
    List<UUID> pools) {

  /** The stage of a snapshot's life. */
  public enum State {
    /** The name is reserved, and the images may be incomplete. */
    CREATING,
    /** The snapshot can be cloned and exported. */
    READY,
    /** The name is free. The record remains until all images have been removed. */
    DELETED
  }

  public SnapshotRecord {
    var _ = new SnapshotId(volume, name, requireNonNull(uuid));
    requireNonNull(array);
    requireNonNull(state);
    pools = List.copyOf(pools);
  }

  /** Returns {@code VOLUME@NAME}, which is how operators name the snapshot. */
  public String label() {
    return volume + "@" + name;
  }

  public SnapshotId id() {
    return new SnapshotId(volume, name, uuid);
  }

  public Instant time() {
    return Instant.ofEpochMilli(timeMillis);
  }

  /** Returns the record in another state, in which no node owns it. */
  public SnapshotRecord withState(State next) {
    return new SnapshotRecord(
        volume,
        name,
        uuid,
        array,
        next,
        timeMillis,
        sizeBytes,
        sectorBytes,
        VolumeRecord.NO_OWNER,
        pools);
  }

  public SnapshotRecord withTime(long millis) {
    return new SnapshotRecord(
        volume, name, uuid, array, state, millis, sizeBytes, sectorBytes, owner, pools);
  }

  public SnapshotRecord withPools(List<UUID> next) {
    return new SnapshotRecord(
        volume, name, uuid, array, state, timeMillis, sizeBytes, sectorBytes, owner, next);
  }
}

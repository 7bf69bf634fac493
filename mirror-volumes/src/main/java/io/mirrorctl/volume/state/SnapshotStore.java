package io.mirrorctl.volume.state;

import io.mirrorctl.volume.Volumes;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * The durable store of the {@link SnapshotRecord}s of a cluster or a single host, by the UUID of
 * the snapshot. {@link VolumeStore#lock} guards it too, and the node reports its changes through
 * {@link Volumes#onRecordsChanged}.
 *
 * <p>Threading: any thread, and every method may block. A change fails once this node's incarnation
 * has left the cluster.
 */
public interface SnapshotStore {
  /** A function that computes a record from its current value. It may be called several times. */
  @FunctionalInterface
  interface Change {
    /** Returns the record to store. An empty argument or result means that there is no record. */
    Optional<SnapshotRecord> apply(Optional<SnapshotRecord> current) throws IOException;
  }

  /**
   * Returns the current records, without unreadable ones. For the holder of the lock, the result
   * includes every change that was made before it.
   */
  Map<UUID, SnapshotRecord> readAll() throws IOException;

  /**
   * Changes a record by compare-and-set. The caller holds the lock. Nothing is written if the
   * function returns its argument.
   *
   * @throws IOException if the stored record is unreadable
   */
  void update(UUID snapshot, Change change) throws IOException;
}

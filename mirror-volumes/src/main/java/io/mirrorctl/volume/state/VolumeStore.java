package io.mirrorctl.volume.state;

import java.io.Closeable;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.UnaryOperator;

/**
 * The durable store of the {@link VolumeRecord}s of a cluster or a single host. The key of a record
 * is the name of its volume. The record of a deleted volume moves to a key that begins with an
 * underscore, which is no array's name.
 *
 * <p>Threading: any thread, and every method may block. A change fails once this node's incarnation
 * has left the cluster.
 */
public interface VolumeStore {
  /** A function that computes a record from its current value. It may be called several times. */
  @FunctionalInterface
  interface Change {
    /** Returns the record to store. An empty argument or result means that there is no record. */
    Optional<VolumeRecord> apply(Optional<VolumeRecord> current) throws IOException;
  }

  /**
   * Acquires the lock that excludes all other writers, on this node and on others. It is held
   * briefly, and the holder does not acquire it again.
   */
  Closeable lock() throws IOException;

  /**
   * Returns the current records by key, without those of ordinary arrays and unreadable ones. For
   * the holder of the lock, the result includes every change that was made before it.
   */
  Map<String, VolumeRecord> readAll() throws IOException;

  /**
   * Changes a record by compare-and-set. The caller holds the lock. Nothing is written if the
   * function returns its argument. The forgotten record of an ordinary array counts as no record.
   *
   * @throws IOException if the key holds any other record of an ordinary array, or an unreadable
   *     one
   */
  void update(String key, Change change) throws IOException;

  /** Returns the records of the snapshots, which the same lock guards. Does not block. */
  SnapshotStore snapshots();

  /** Returns the readable records of the schedules, by the UUIDs of their volumes. */
  Map<UUID, ScheduleRecord> readSchedules() throws IOException;

  /** Replaces or removes a schedule, even an unreadable one. The caller holds the lock. */
  void setSchedule(UUID array, Optional<ScheduleRecord> schedule) throws IOException;

  /** Returns the readable origins, by the UUIDs of their volumes. */
  Map<UUID, VolumeOrigin> readOrigins() throws IOException;

  /** Stores or removes the origin of a volume. The caller holds the lock. */
  void setOrigin(UUID array, Optional<VolumeOrigin> origin) throws IOException;

  /** Returns the departures of a volume's files. An unreadable record lists none. */
  Departures readDepartures(UUID array) throws IOException;

  /** Changes the departures of a volume's files by compare-and-set, which needs no lock. */
  void updateDepartures(UUID array, UnaryOperator<Departures> change) throws IOException;

  /** Returns the record of a volume's rollback. An unreadable record counts as absent. */
  Optional<RollbackRecord> readRollback(UUID array) throws IOException;

  /** Replaces or removes the record of a volume's rollback, which needs no lock. */
  void writeRollback(UUID array, Optional<RollbackRecord> record) throws IOException;

  /** Returns what imports and clones expect to write. An unreadable record lists nothing. */
  Fills readFills() throws IOException;

  /** Changes the {@linkplain #readFills fills} by compare-and-set. */
  void updateFills(UnaryOperator<Fills> change) throws IOException;

  /** Returns the pools that an operator is emptying. */
  Set<UUID> readDrainedPools() throws IOException;

  /** Adds a pool to the {@linkplain #readDrainedPools drained pools}, or removes it from them. */
  void setDrained(UUID pool, boolean drained) throws IOException;

  Replication readReplication() throws IOException;

  /** Changes a replica's record by compare-and-set. An unreadable record counts as absent. */
  void updateReplica(String name, UnaryOperator<Optional<ReplicaRecord>> change) throws IOException;

  /** Works like {@link #updateReplica}, for the record of a source. */
  void updateSource(UUID array, UnaryOperator<Optional<SourceRecord>> change) throws IOException;
}

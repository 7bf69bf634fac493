package io.mirrorctl.volume.state;

import com.google.common.collect.ImmutableSortedMap;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * The readable records of a site's replications.
 *
 * @param replicas the records by name, including those that have ended
 * @param sources the records by the UUID of their volume
 */
public record Replication(Map<String, ReplicaRecord> replicas, Map<UUID, SourceRecord> sources) {

  public static final Replication NONE = new Replication(Map.of(), Map.of());

  /** A source keeps the base and the snapshot that is being sent. */
  public static final int MAX_TRANSFER_SNAPSHOTS = 2;

  /** A replica keeps its newest snapshot and a fully copied one besides those of its policy. */
  private static final int SPARED_SNAPSHOTS = 2;

  public Replication {
    replicas = ImmutableSortedMap.copyOf(replicas);
    sources = ImmutableSortedMap.copyOf(sources);
  }

  /** Returns the record of a replica that has not ended. */
  public Optional<ReplicaRecord> replica(String name) {
    return Optional.ofNullable(replicas.get(name)).filter(record -> !record.hasEnded());
  }

  public Optional<SourceRecord> source(UUID array) {
    return Optional.ofNullable(sources.get(array));
  }

  public Replication with(String name, ReplicaRecord record) {
    Map<String, ReplicaRecord> next = new HashMap<>(replicas);
    next.put(name, record);
    return new Replication(next, sources);
  }

  /** Returns how many snapshots the replications need at most. */
  public int maxSnapshots() {
    return sources.size() * MAX_TRANSFER_SNAPSHOTS
        + replicas.values().stream()
            .filter(record -> !record.hasEnded())
            .mapToInt(record -> record.settings().policy().maxSnapshots() + SPARED_SNAPSHOTS)
            .sum();
  }
}

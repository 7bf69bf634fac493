package io.mirrorctl.cluster.simulation;

import io.mirrorctl.cluster.LocalInSyncRecordStore;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * A simulated host's copies of the records that list the in-sync members. The copies survive
 * crashes of the host's node.
 */
final class SimulatedInSyncRecordStore implements LocalInSyncRecordStore {
  private final Map<UUID, String> copies = new HashMap<>();

  @Override
  public void save(UUID array, String copy) {
    copies.put(array, copy);
  }

  @Override
  public Optional<String> load(UUID array) {
    return Optional.ofNullable(copies.get(array));
  }
}

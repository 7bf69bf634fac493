package io.mirrorctl.node.daemon.sync;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import java.util.Map;
import java.util.Set;
import java.util.UUID;

/**
 * What a node publishes about its use of storage. Each UUID is that of an array or a pool.
 *
 * @param syncing the storage that the node's sync actions use
 * @param busyPercent the load of the node's clients, for storage that another node is syncing
 */
@JsonIgnoreProperties(ignoreUnknown = true)
record LoadReport(Set<UUID> syncing, Map<UUID, Integer> busyPercent) {
  static final LoadReport EMPTY = new LoadReport(Set.of(), Map.of());

  LoadReport {
    syncing = ImmutableSet.copyOf(syncing);
    busyPercent = ImmutableMap.copyOf(busyPercent);
  }
}

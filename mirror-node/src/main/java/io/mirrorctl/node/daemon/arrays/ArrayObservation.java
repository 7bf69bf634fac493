package io.mirrorctl.node.daemon.arrays;

import static java.util.Objects.requireNonNull;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.node.daemon.SyncState;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * What only one node knows about a shared array, and publishes in its health report. The names of
 * the components are the JSON keys.
 *
 * @param uuid the array's UUID, because nodes may use different names
 * @param node the name of the node
 * @param sync the resync, rebuild or check that the node performs
 * @param failures the causes of the failures that the node has seen itself, by device UUID
 * @param dirty whether the node's bitmap slot has dirty chunks; release 0.6 omits this key
 */
public record ArrayObservation(
    UUID uuid, String node, Optional<SyncState> sync, Map<UUID, String> failures, Boolean dirty) {
  public ArrayObservation(
      UUID uuid,
      String node,
      Optional<SyncState> sync,
      Map<UUID, String> failures,
      @Nullable Boolean dirty) {
    this.uuid = requireNonNull(uuid);
    this.node = requireNonNull(node);
    this.sync = requireNonNull(sync);
    this.failures = ImmutableMap.copyOf(failures);
    this.dirty = dirty != null && dirty;
  }
}

package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.volume.SnapshotRecord;
import io.mirrorctl.dlm.volume.SnapshotStore;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.UUID;
import java.util.function.Supplier;

/** The {@link SnapshotStore} of one simulated process; see {@link SimulatedVolumeStore}. */
record SimulatedSnapshotStore(
    Shared shared, SimulatedVolumes world, Supplier<SimulatedVolumeNode.Incarnation> caller)
    implements SnapshotStore {
  private static final String KIND = "snapshots";
  private static final String ACTION = "accessing the records of the snapshots";

  /** The state that outlasts the processes. */
  static final class Shared {
    private final List<SnapshotRecord> values = new ArrayList<>();
    private final Map<UUID, SnapshotRecord> local = new TreeMap<>();
  }

  private Optional<ClusterTextRecordStore> cluster() throws IOException {
    var _ = caller.get().records(); // This fails outside the cluster.
    return caller
        .get()
        .cluster()
        .map(node -> new ClusterTextRecordStore(node.lockspaceContext(), KIND));
  }

  @Override
  public Map<UUID, SnapshotRecord> readAll() throws IOException {
    // Runs without snapshots are spared the cost.
    Optional<ClusterTextRecordStore> cluster =
        shared.values.isEmpty() ? Optional.empty() : cluster();
    if (cluster.isEmpty()) {
      return new TreeMap<>(shared.local);
    }
    Await.uninterruptibly(caller.get().sync(), ACTION);
    Map<UUID, SnapshotRecord> all = new TreeMap<>();
    for (String key : Await.uninterruptibly(cluster.get().names(), ACTION)) {
      Await.uninterruptibly(cluster.get().read(key), ACTION)
          .ifPresent(entry -> all.put(UUID.fromString(key), decode(entry.text())));
    }
    return all;
  }

  private SnapshotRecord decode(String text) {
    return shared.values.get(Integer.parseInt(text));
  }

  private String encode(SnapshotRecord record) {
    if (!shared.values.contains(record)) {
      shared.values.add(record);
    }
    return Integer.toString(shared.values.indexOf(record));
  }

  @Override
  public void update(UUID snapshot, SnapshotStore.Change change) throws IOException {
    SimulatedVolumeNode.Incarnation self = caller.get();
    Optional<ClusterTextRecordStore> cluster = cluster();
    self.onStep("before update", Optional.empty());
    if (cluster.isPresent()) {
      cluster
          .get()
          .update(
              snapshot.toString(),
              ACTION,
              text -> change.apply(text.map(this::decode)).map(this::encode));
    } else {
      change
          .apply(Optional.ofNullable(shared.local.get(snapshot)))
          .ifPresentOrElse(
              next -> shared.local.put(snapshot, next), () -> shared.local.remove(snapshot));
    }
    world.onRecordStored();
    self.onStep("after update", Optional.empty());
  }

  /** Makes the node's current incarnation call a listener whenever a record changes. */
  void watch(Runnable listener) throws IOException {
    var _ = Await.uninterruptibly(cluster().orElseThrow().watch(listener), "watching");
  }
}

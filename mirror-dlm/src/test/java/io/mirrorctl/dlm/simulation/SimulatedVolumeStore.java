package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.volume.VolumeRecord;
import io.mirrorctl.dlm.volume.VolumeStore;
import java.io.Closeable;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.function.Supplier;

/**
 * The {@link VolumeStore} of one simulated process. In a cluster, each record is an entry in the
 * simulated ZooKeeper, whose text is the index of the value in {@link Shared#values}.
 */
record SimulatedVolumeStore(
    Shared shared, SimulatedVolumes world, Supplier<SimulatedVolumeNode.Incarnation> caller)
    implements VolumeStore {
  static final String KIND = "remembered";
  private static final String ACTION = "accessing the records";

  /** The state that outlasts the processes. */
  static final class Shared {
    private final List<VolumeRecord> values = new ArrayList<>();
    private final Map<String, VolumeRecord> local = new TreeMap<>();
    private final Set<UUID> drained = new TreeSet<>();
    private Optional<SimulatedVolumeNode.Incarnation> lockHolder = Optional.empty();
    private long lockCount;
    private final SimulatedSnapshotStore.Shared snapshots = new SimulatedSnapshotStore.Shared();

    boolean isEmpty() {
      return local.isEmpty();
    }
  }

  @Override
  public Closeable lock() throws IOException {
    SimulatedVolumeNode.Incarnation self = caller.get();
    do {
      self.delay();
      if (self.hasEnded() || !self.hasSession()) {
        throw new IOException("the node is not in the cluster");
      }
    } while (shared.lockHolder.filter(SimulatedVolumeNode.Incarnation::hasSession).isPresent()
        && self.backOff());
    shared.lockHolder = Optional.of(self);
    long count = ++shared.lockCount;
    return () -> {
      if (shared.lockCount == count) {
        shared.lockHolder = Optional.empty();
      }
    };
  }

  @Override
  public Map<String, VolumeRecord> readAll() throws IOException {
    Optional<ClusterTextRecordStore> cluster = caller.get().records();
    if (cluster.isEmpty()) {
      return new TreeMap<>(shared.local);
    }
    Await.uninterruptibly(caller.get().sync(), ACTION);
    Map<String, VolumeRecord> all = new TreeMap<>();
    for (String key : Await.uninterruptibly(cluster.get().names(), ACTION)) {
      Await.uninterruptibly(cluster.get().read(key), ACTION)
          .ifPresent(entry -> all.put(key, decode(entry.text())));
    }
    return all;
  }

  private VolumeRecord decode(String text) {
    return shared.values.get(Integer.parseInt(text));
  }

  private String encode(VolumeRecord record) {
    if (!shared.values.contains(record)) {
      shared.values.add(record);
    }
    return Integer.toString(shared.values.indexOf(record));
  }

  @Override
  public void update(String key, VolumeStore.Change change) throws IOException {
    SimulatedVolumeNode.Incarnation self = caller.get();
    self.onStep("before update", Optional.empty());
    Optional<ClusterTextRecordStore> cluster = self.records();
    if (cluster.isPresent()) {
      cluster
          .get()
          .update(key, ACTION, text -> change.apply(text.map(this::decode)).map(this::encode));
    } else {
      change
          .apply(Optional.ofNullable(shared.local.get(key)))
          .ifPresentOrElse(next -> shared.local.put(key, next), () -> shared.local.remove(key));
    }
    world.onRecordStored();
    self.onStep("after update", Optional.empty());
  }

  @Override
  public SimulatedSnapshotStore snapshots() {
    return new SimulatedSnapshotStore(shared.snapshots, world, caller);
  }

  @Override
  public Set<UUID> readDrainedPools() {
    return new TreeSet<>(shared.drained);
  }

  @Override
  public void setDrained(UUID pool, boolean drained) {
    boolean _ = drained ? shared.drained.add(pool) : shared.drained.remove(pool);
  }
}

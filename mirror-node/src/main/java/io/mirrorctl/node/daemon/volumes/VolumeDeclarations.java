package io.mirrorctl.node.daemon.volumes;

import com.google.common.collect.ImmutableMap;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.cluster.reconcile.ArrayReconciler;
import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.inventory.RememberedArrays;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeStore;
import java.io.IOException;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Declares the ready volumes to the node's reconciler, and withdraws the others.
 *
 * <p>A missing record stops no running volume, because it may have been lost. Such a volume is not
 * started again, and its record is never restored from memory: it may also have been deleted.
 *
 * <p>Threading: any thread.
 */
final class VolumeDeclarations {
  private final VolumeStore store;
  private final RunningArrayRegistry arrays;
  private final RememberedArrays remembered;
  private final AtomicBoolean outdated = new AtomicBoolean(true);
  private final ReentrantLock lock = new ReentrantLock();

  /** The records by UUID, or empty until they have been read. */
  private volatile Optional<Map<UUID, VolumeRecord>> records = Optional.empty();

  VolumeDeclarations(VolumeStore store, RunningArrayRegistry arrays, RememberedArrays remembered) {
    this.store = store;
    this.arrays = arrays;
    this.remembered = remembered;
  }

  /** Notes that a record may have changed. This method does not block. */
  void invalidate() {
    outdated.set(true);
  }

  /** Returns the records as they were last read, or empty if they have never been read. */
  Optional<Map<UUID, VolumeRecord>> records() {
    return records;
  }

  /** Reads the records, and applies them. */
  void reload() throws IOException {
    invalidate();
    update();
  }

  /** Applies the records, which are read again only if one may have changed. */
  void update() throws IOException {
    lock.lock();
    try {
      readIfOutdated();
      apply(records.orElseThrow());
    } finally {
      lock.unlock();
    }
  }

  private void readIfOutdated() throws IOException {
    if (outdated.getAndSet(false)) {
      try {
        records = Optional.of(byUuid(store.readAll().values()));
      } catch (IOException | RuntimeException e) {
        outdated.set(true);
        throw e;
      }
    }
  }

  /** A deleted record has two keys while it moves, and an adopted volume may have left one. */
  private static Map<UUID, VolumeRecord> byUuid(Collection<VolumeRecord> all) {
    return all.stream()
        .collect(
            ImmutableMap.toImmutableMap(
                VolumeRecord::uuid,
                record -> record,
                (first, second) -> first.state() == State.READY ? first : second));
  }

  @GuardedBy("lock")
  private void apply(Map<UUID, VolumeRecord> current) {
    for (ArrayReconciler.Entry<RunningArray> entry : arrays.table()) {
      Optional<UUID> declared = declared(entry.name());
      VolumeRecord record = declared.map(current::get).orElse(null);
      boolean isWanted =
          record == null ? entry.state().running().isPresent() : record.state() == State.READY;
      if (declared.isPresent() && !isWanted) {
        arrays.reconciler().forgetVolume(entry.name());
      }
    }
    for (VolumeRecord record : current.values()) {
      if (record.state() == State.READY && !remembered.hasOrdinaryArray(record.name())) {
        arrays
            .reconciler()
            .declare(
                new DesiredArray(
                    record.name(),
                    DesiredArray.Source.VOLUME,
                    Optional.of(record.uuid()),
                    List.of(),
                    new DesiredArray.Settings(record.readOnly(), record.coherent())));
      }
    }
  }

  /** Returns the UUID of the volume that is declared under a name. */
  Optional<UUID> declared(String name) {
    return arrays
        .reconciler()
        .declaration(name)
        .filter(array -> array.source() == DesiredArray.Source.VOLUME)
        .flatMap(DesiredArray::uuid);
  }

  /** Returns whether a record, as it was last read, makes nodes run the array. */
  boolean isReady(UUID array) {
    return records.map(all -> all.get(array)).filter(one -> one.state() == State.READY).isPresent();
  }
}

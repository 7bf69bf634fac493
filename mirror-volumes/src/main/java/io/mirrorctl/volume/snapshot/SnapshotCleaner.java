package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.PoolInventory;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecord.State;
import io.mirrorctl.volume.state.SnapshotRecords;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The idempotent steps that clean up after interrupted and deleted snapshots. {@link #collect}
 * removes a finished image only for a record that {@code delete} has marked.
 *
 * <p>Threading: any thread of any node.
 */
record SnapshotCleaner(PoolInventory pools, SnapshotRecords records, SnapshotCatalog catalog) {
  private static final System.Logger LOG = System.getLogger(SnapshotCleaner.class.getName());

  /**
   * Finishes or discards a snapshot whose node has stopped working on it. An unavailable pool does
   * not delay the decision: if it returns with a finished image, the manifest describes that.
   *
   * @return whether the snapshot exists
   */
  boolean resolve(SnapshotRecord record) throws IOException {
    SnapshotId id = record.id();
    var _ = pools.refresh();
    List<UUID> finished = new ArrayList<>();
    for (UUID holder : record.pools()) {
      try {
        if (pools.call(holder, Pool::status).image(id).isPresent()) {
          finished.add(holder);
        }
      } catch (PoolException e) {
        LOG.log(Level.DEBUG, "cannot look for an image of {0}: {1}", id.label(), e.getMessage());
      }
    }
    Optional<SnapshotRecord> outcome =
        finished.isEmpty()
            ? Optional.empty()
            : Optional.of(
                record
                    .withState(State.READY)
                    .withTime(
                        catalog
                            .readManifest(id, finished)
                            .map(manifest -> manifest.time().toEpochMilli())
                            .orElse(record.timeMillis())));
    records.change(id.uuid(), now -> now.equals(Optional.of(record)) ? outcome : now);
    for (UUID holder : record.pools()) {
      try {
        settleTemporary(id, holder);
      } catch (PoolException e) {
        LOG.log(Level.DEBUG, "cannot settle an image of {0} yet: {1}", id.label(), e.getMessage());
      }
    }
    var _ = pools.refresh();
    return outcome.isPresent();
  }

  /**
   * Finishes a temporary image of a ready snapshot, and discards one that no snapshot needs. A
   * record precedes its images, so the caller must have seen the image or the record before.
   */
  void settleTemporary(SnapshotId id, UUID holder) throws IOException {
    Optional<State> state =
        Optional.ofNullable(records.latest().get(id.uuid()))
            .filter(record -> record.pools().contains(holder))
            .map(SnapshotRecord::state);
    if (state.equals(Optional.of(State.READY))) {
      pools.run(holder, pool -> pool.images().finish(id));
    } else if (!state.equals(Optional.of(State.CREATING))) {
      pools.run(holder, pool -> pool.images().abandon(id));
    }
  }

  /**
   * Removes a deleted snapshot from a pool.
   *
   * @return false if a program is still reading it
   */
  boolean collect(SnapshotId id, UUID holder) throws IOException {
    SnapshotRecord record = records.current().get(id.uuid());
    if (record == null || record.state() != State.DELETED) {
      return true;
    }
    try {
      pools.run(holder, pool -> pool.images().remove(id));
    } catch (PoolException e) {
      if (e.reason() == PoolException.Reason.IN_USE) {
        return false;
      }
      throw e;
    }
    drop(id, holder);
    return true;
  }

  /** Drops a pool from a deleted snapshot's record, and the record with its last pool. */
  void drop(SnapshotId id, UUID holder) throws IOException {
    records.change(
        id.uuid(),
        now ->
            now.filter(one -> one.state() == State.DELETED).isEmpty()
                ? now
                : now.map(one ->
                        one.withPools(
                            one.pools().stream().filter(pool -> !pool.equals(holder)).toList()))
                    .filter(one -> !one.pools().isEmpty()));
  }
}

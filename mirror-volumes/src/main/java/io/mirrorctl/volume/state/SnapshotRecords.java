package io.mirrorctl.volume.state;

import io.mirrorctl.volume.state.SnapshotRecord.State;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.UnaryOperator;

/**
 * The cached view of a {@link SnapshotStore}, and the rules for changing it. The records share the
 * lock and the change notifications of the {@link VolumeRecords}.
 *
 * <p>Threading: any thread. Only the methods that throw {@link IOException} block.
 */
public final class SnapshotRecords {
  private static final System.Logger LOG = System.getLogger(SnapshotRecords.class.getName());

  /** A task that runs under the store's lock. It must not access a pool. */
  @FunctionalInterface
  public interface Locked<T> {
    T run(VolumeRecords.View volumes, Map<UUID, SnapshotRecord> snapshots) throws IOException;
  }

  private final SnapshotStore store;
  private final VolumeRecords volumes;
  private final VolumeHost host;
  private final ReentrantLock loadLock = new ReentrantLock();

  /** The snapshots that a thread of this process is taking. */
  private final Set<UUID> owned = ConcurrentHashMap.newKeySet();

  private volatile Map<UUID, SnapshotRecord> cached = Map.of();
  private volatile long loadedChanges = -1;
  private long loadedIncarnation;

  public SnapshotRecords(SnapshotStore store, VolumeRecords volumes, VolumeHost host) {
    this.store = store;
    this.volumes = volumes;
    this.host = host;
  }

  /** Returns the records as they were last read. */
  public Map<UUID, SnapshotRecord> cached() {
    return cached;
  }

  public boolean isLoaded() {
    return loadedChanges >= 0;
  }

  /** Returns the records, with all changes of which this node has been notified. */
  public Map<UUID, SnapshotRecord> current() throws IOException {
    loadLock.lock();
    try {
      long count = volumes.changeCount();
      long incarnation = host.incarnation();
      if (count != loadedChanges || incarnation != loadedIncarnation) {
        cached = readAll();
        loadedChanges = count;
        loadedIncarnation = incarnation;
      }
      return cached;
    } finally {
      loadLock.unlock();
    }
  }

  private Map<UUID, SnapshotRecord> readAll() throws IOException {
    return Collections.unmodifiableMap(new TreeMap<>(store.readAll()));
  }

  /** Returns the records, with all changes that any node has made. */
  public Map<UUID, SnapshotRecord> latest() throws IOException {
    return locked((_, snapshots) -> snapshots);
  }

  /** Runs a task under the lock. The cached records then include its changes. */
  public <T> T locked(Locked<T> task) throws IOException {
    T result = volumes.locked(current -> task.run(current, readAll()));
    try {
      var _ = current();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot read the changed records yet; will retry", e);
    }
    return result;
  }

  /** Changes or removes a record, unless it is missing. The function must be idempotent. */
  public void change(UUID snapshot, UnaryOperator<Optional<SnapshotRecord>> change)
      throws IOException {
    boolean _ =
        locked((_, snapshots) -> {
          Optional<SnapshotRecord> before = Optional.ofNullable(snapshots.get(snapshot));
          if (before.isPresent()) {
            write(snapshot, before, change.apply(before));
          }
          return true;
        });
  }

  /** Replaces a record, which must be unchanged. The caller holds the lock. */
  public void write(UUID snapshot, Optional<SnapshotRecord> before, Optional<SnapshotRecord> after)
      throws IOException {
    if (before.equals(after)) {
      return;
    }
    try {
      store.update(
          snapshot,
          stored -> {
            // The store repeats the function after a lost response.
            if (!stored.equals(before) && !stored.equals(after)) {
              throw new IOException(
                  "the record of the snapshot changed during the operation; try again");
            }
            return after;
          });
    } finally {
      volumes.invalidate();
    }
  }

  /** Sets whether a thread of this process is taking a snapshot. */
  public void setOwned(UUID snapshot, boolean isOwned) {
    boolean _ = isOwned ? owned.add(snapshot) : owned.remove(snapshot);
  }

  /** Returns whether some node may still be taking a snapshot. */
  public boolean isInProgress(SnapshotRecord record) {
    return record.state() == State.CREATING
        && (owned.contains(record.uuid())
            || (record.owner() != host.incarnation() && !host.hasDeparted(record.owner())));
  }
}

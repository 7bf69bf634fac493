package io.mirrorctl.node.daemon.inventory;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The records of snapshots, under their UUIDs. They are stored apart from the records of arrays, so
 * earlier releases never see them. {@link VolumeRecordStore} provides the lock and the watch.
 *
 * <p>Threading: any thread.
 */
final class SnapshotRecordStore implements SnapshotStore {
  private static final System.Logger LOG = System.getLogger(SnapshotRecordStore.class.getName());

  private final boolean hasStorage;
  private final Await.Task<NamedTextRecordStore> records;
  private final Runnable onChange;

  /** The unreadable records that have been logged. */
  private final Set<String> reported = ConcurrentHashMap.newKeySet();

  /** The records that were read last, by their keys and texts. Few change between two reads. */
  private volatile Map<Map.Entry<String, String>, SnapshotRecord> decoded = Map.of();

  /**
   * Creates the store.
   *
   * @param hasStorage false if the node has neither a cluster nor a state directory
   * @param records returns the texts, as the calling thread must access them
   * @param onChange is called after each attempt to change a record
   */
  SnapshotRecordStore(
      boolean hasStorage, Await.Task<NamedTextRecordStore> records, Runnable onChange) {
    this.hasStorage = hasStorage;
    this.records = records;
    this.onChange = onChange;
  }

  static SnapshotRecord decode(String key, String text) throws IOException {
    SnapshotRecord record = VersionedJsonCodec.decode(text, SnapshotRecord.class);
    if (!record.uuid().toString().equals(key)) {
      throw new IOException("the record belongs to another snapshot");
    }
    return record;
  }

  @Override
  public Map<UUID, SnapshotRecord> readAll() throws IOException {
    Map<UUID, SnapshotRecord> all = new TreeMap<>();
    if (!hasStorage) {
      return all;
    }
    Map<Map.Entry<String, String>, SnapshotRecord> next = new HashMap<>();
    for (Map.Entry<String, String> stored : records.run().readAll().entrySet()) {
      try {
        SnapshotRecord known = decoded.get(stored);
        SnapshotRecord record = known != null ? known : decode(stored.getKey(), stored.getValue());
        next.put(Map.Entry.copyOf(stored), record);
        all.put(record.uuid(), record);
      } catch (IOException e) {
        if (reported.add(stored.getKey())) {
          LOG.log(
              Level.WARNING,
              "cannot read the record of the snapshot {0}, whose files are left alone: {1}",
              stored.getKey(),
              e.getMessage());
        }
      }
    }
    decoded = next;
    return all;
  }

  @Override
  public void update(UUID snapshot, Change change) throws IOException {
    String key = snapshot.toString();
    try {
      records
          .run()
          .change(
              key,
              text -> {
                Optional<SnapshotRecord> current =
                    text.isPresent() ? Optional.of(readable(key, text.get())) : Optional.empty();
                Optional<SnapshotRecord> next = change.apply(current);
                return next.equals(current) ? text : next.map(VersionedJsonCodec::encode);
              });
    } finally {
      onChange.run();
    }
  }

  private static SnapshotRecord readable(String key, String text) throws ArrayException {
    try {
      return decode(key, text);
    } catch (IOException e) {
      throw ArrayException.failed(
          "cannot read the record of the snapshot %s: %s; use the release that wrote it, or remove the entry snapshots/%1$s from ZooKeeper or the node's state directory"
              .formatted(key, e.getMessage()),
          e);
    }
  }
}

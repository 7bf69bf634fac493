package io.mirrorctl.cluster;

import java.util.Optional;
import java.util.UUID;

/**
 * A store in which a node keeps a durable local copy of each array's record of in-sync disks. The
 * copies reveal whether ZooKeeper has been restored from a backup; see {@link
 * DegradedStartSafetyCheck}.
 *
 * <p>Threading: any thread. The array's I/O waits for {@link #save}, so that method must return
 * within a bounded time.
 */
public interface LocalInSyncRecordStore {
  /**
   * An implementation that stores nothing. A node that uses this implementation has no local copy,
   * so it cannot confirm ZooKeeper's record of the in-sync disks.
   */
  LocalInSyncRecordStore NONE =
      new LocalInSyncRecordStore() {
        @Override
        public void save(UUID array, String copy) {}

        @Override
        public Optional<String> load(UUID array) {
          return Optional.empty();
        }
      };

  /**
   * Replaces the stored copy of an array's record. If the new copy cannot be saved, the previous
   * copy must be discarded.
   */
  void save(UUID array, String copy);

  /**
   * Saves a copy like {@link #save}, but only if {@link #load} still returns {@code expected}. A
   * store that several threads use must override this method and make it atomic.
   */
  default void saveIfUnchanged(UUID array, Optional<String> expected, String copy) {
    if (load(array).equals(expected)) {
      save(array, copy);
    }
  }

  /** Discards the copy of an array's record. A store may instead keep the copy. */
  default void discard(UUID array) {}

  /** Returns the copy that was saved last. */
  Optional<String> load(UUID array);
}

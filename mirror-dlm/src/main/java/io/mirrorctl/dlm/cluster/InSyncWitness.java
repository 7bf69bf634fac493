package io.mirrorctl.dlm.cluster;

import java.util.Optional;
import java.util.UUID;

/**
 * A node's own durable copies of the in-sync records of its arrays. They reveal that ZooKeeper has
 * been restored from a backup; see {@link DegradedStartProof}.
 *
 * <p>Threading: any thread. The array's I/O waits for {@link #save}, so its time must be bounded.
 */
public interface InSyncWitness {
  /** Stores nothing, so that the node never confirms a record. */
  InSyncWitness NONE =
      new InSyncWitness() {
        @Override
        public void save(UUID array, String copy) {}

        @Override
        public Optional<String> load(UUID array) {
          return Optional.empty();
        }
      };

  /** Replaces the copy. If that fails, the previous copy has to be discarded. */
  void save(UUID array, String copy);

  /** Returns the copy that was saved last. */
  Optional<String> load(UUID array);
}

package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.cluster.reconcile.DesiredArray;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * Finds the member files of volumes, which no scan covers.
 *
 * <p>Threading: any thread.
 */
public interface VolumeDisks {
  /** The implementation for a node that has no volumes. */
  VolumeDisks NONE =
      new VolumeDisks() {
        @Override
        public Optional<List<String>> filesToStart(DesiredArray array) {
          return Optional.empty();
        }

        @Override
        public List<String> files(UUID array) {
          return List.of();
        }
      };

  /**
   * Returns the paths or URLs of the files for an automatic start, or empty if the array is not a
   * volume. Some of the files may be unavailable.
   *
   * @throws IOException if the volume must not start now
   */
  Optional<List<String>> filesToStart(DesiredArray array) throws IOException;

  /** Returns the paths or URLs of a volume's member files, without blocking. */
  List<String> files(UUID array);
}

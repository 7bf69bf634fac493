package io.mirrorctl.dlm.volume;

import java.io.IOException;
import java.util.Set;
import java.util.UUID;

/**
 * The data with which a clone or an import starts.
 *
 * @param preferredPools the pools that can share their blocks with the new volume
 */
record VolumeContent(Set<UUID> preferredPools, Filler filler) {
  /** Writes the data and its checksums to the temporary files of a volume, and closes them. */
  @FunctionalInterface
  interface Filler {
    void fill(VolumeRecords.Ownership ownership) throws IOException;
  }
}

package io.mirrorctl.dlm.volume;

import io.mirrorctl.core.format.ChecksumKind;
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
    /** Returns the kind of the checksums. */
    ChecksumKind fill(VolumeRecords.Ownership ownership) throws IOException;
  }
}

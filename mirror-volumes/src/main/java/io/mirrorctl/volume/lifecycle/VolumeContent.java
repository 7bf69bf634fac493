package io.mirrorctl.volume.lifecycle;

import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.volume.state.VolumeRecords;
import java.io.IOException;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/**
 * The data with which a clone or an import starts.
 *
 * @param preferredPools the pools that can share their blocks with the new volume
 * @param dataBytes the most that is written to a file in any other pool, or 0 if that is unknown
 * @param series the series of the replica that the volume continues. Only the preferred pools are
 *     then used, so that no data is copied
 */
public record VolumeContent(
    Set<UUID> preferredPools, long dataBytes, Optional<UUID> series, Filler filler) {

  /**
   * Returns the storage that a file is expected to take from a pool, which is 0 if it shares its
   * blocks.
   */
  long expectedBytes(UUID pool, MemberFileSize file) {
    return preferredPools.contains(pool) ? 0 : dataBytes + file.headBytes() + file.tailBytes();
  }

  /** Writes the data and its checksums to the temporary files of a volume, and closes them. */
  @FunctionalInterface
  public interface Filler {
    void fill(VolumeRecords.Ownership ownership) throws IOException;
  }
}

package io.mirrorctl.core.pool;

import java.util.Optional;

/**
 * The progress of a temporary image.
 *
 * @param doneBytes how much of {@code totalBytes} has been processed
 * @param totalBytes the work of the sweep and of the manifest together
 * @param digest a hash of all checksums in the manifest, once the image and the manifest are
 *     durable
 */
public record ImageProgress(long doneBytes, long totalBytes, Optional<String> digest) {
  /** Returns whether the image only lacks its final name. */
  public boolean isComplete() {
    return digest.isPresent();
  }
}

package io.mirrorctl.core.array;

import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.util.List;

/** Tells whether all programs that may use an array support combined checksums. */
@FunctionalInterface
public interface ChecksumSupport {
  /** The support of an array that only this release uses. */
  ChecksumSupport FULL = List::of;

  /** Returns the nodes and pool servers that run an earlier release. This method may block. */
  List<String> earlierReleases() throws IOException;

  /** Returns the kind for an array that has no valid checksums yet. */
  default ChecksumKind kindOfNewChecksums() throws IOException {
    return earlierReleases().isEmpty() ? ChecksumKind.COMBINED : ChecksumKind.CRC32C;
  }
}

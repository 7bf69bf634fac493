package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;

/**
 * Verifies a read whose source members are known, so that a feature above the mirror can attribute
 * wrong data to a disk.
 */
public interface MisreadCheck {
  /** Returns the stamp for {@link #verify}. It must be taken before the read starts. */
  long stamp(SectorRange range);

  /** Does what {@link DataVerifier#verify} does, and reports the sources of wrong data. */
  void verify(
      long offset,
      ByteBuffer data,
      boolean rangeHeld,
      List<ReadMemberSelector.Part> sources,
      long stamp)
      throws IOException;
}

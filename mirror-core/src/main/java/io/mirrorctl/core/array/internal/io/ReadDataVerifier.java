package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;

/**
 * A verifier for the data that reads return. The verifier is given the members that served each
 * read, so that a higher layer can attribute wrong data to a disk.
 */
public interface ReadDataVerifier {
  /**
   * Returns the range's change count (stamp), which lets {@link #verify} detect concurrent writes.
   * The caller must obtain the stamp before the read starts.
   */
  long stamp(SectorRange range);

  /**
   * Verifies the data like {@link ReadIntegrityHook#verify}, and reports the members that returned
   * wrong data.
   */
  BadBlockLog verify(
      long offset,
      ByteBuffer data,
      boolean rangeHeld,
      List<ReadMemberSelector.Part> sources,
      long stamp)
      throws IOException;
}

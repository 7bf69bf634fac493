package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.List;

/**
 * A reader of an array's allocation map. The extents in the map show which parts of the array are
 * holes.
 */
public interface AllocationMapReader {
  /** Returns one or more extents, beginning at the start of the given range. */
  List<BlockDevice.Extent> readExtents(ReadMemberSelector.Part part) throws IOException;

  /**
   * Returns the length of the hole that all in-sync members have at the start of a range. The
   * result may be zero even if there is such a hole.
   */
  long commonHoleBytes(long offset, long length) throws IOException;
}

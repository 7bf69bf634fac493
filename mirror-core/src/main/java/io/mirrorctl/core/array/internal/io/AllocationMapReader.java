package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.List;

/** A source of extents, which show the parts of an array that are holes. */
public interface AllocationMapReader {
  /** Returns one or more extents, beginning at the start of the given range. */
  List<BlockDevice.Extent> readExtents(ReadMemberSelector.Part part) throws IOException;
}

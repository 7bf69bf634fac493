package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.List;

/** Reports which parts of an array are holes. */
public interface ExtentReader {
  /** Returns the extents at the start of a part, at least one. */
  List<BlockDevice.Extent> of(ReadMemberSelector.Part part) throws IOException;
}

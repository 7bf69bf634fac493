package io.mirrorctl.core.array;

import java.io.IOException;
import java.util.BitSet;
import java.util.OptionalInt;

/**
 * The requests of other nodes that concern the checksums of a shared array.
 *
 * <p>Threading: any thread. No method waits for the cluster.
 */
public interface ChecksumControl {
  /** Returns this node's slot. */
  int slot();

  /** Returns whether this node maintains checksums. */
  boolean isEnabled();

  /**
   * Returns the blocks that this node may have written, or is writing, since their values were
   * stored.
   *
   * @param first the number of the 4 KiB block for which bit 0 stands
   */
  BitSet writtenBlocks(long first, int count);

  /**
   * Prepares for a change of the checksums, which the next superblocks will show.
   *
   * @param neededSectors the room that each member needs afterwards, from the start of its data
   * @return the number of a member that is too small on this node, if any
   */
  OptionalInt prepareChange(long neededSectors) throws IOException;
}

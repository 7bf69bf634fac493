package io.mirrorctl.core.array;

import java.io.IOException;
import java.util.BitSet;
import java.util.OptionalInt;

/**
 * The interface that serves other nodes' requests about the checksums of a shared array.
 *
 * <p>Threading: any thread. No method waits for the cluster.
 */
public interface PeerChecksumRequestHandler {
  /** Returns this node's slot. */
  int slot();

  /** Returns whether this node maintains checksums. */
  boolean isEnabled();

  /**
   * Returns the blocks whose stored checksums might be outdated because this node has written to
   * those blocks. The result covers both completed writes and writes in flight.
   *
   * @param first the number of the 4 KiB block that corresponds to bit 0 of the result
   */
  BitSet writtenBlocks(long first, int count);

  /**
   * Prepares for a change of the checksum settings. The change takes effect with the next
   * superblock update.
   *
   * @param neededSectors the space that each member needs after the change, counted from the start
   *     of its data
   * @return the number of a member that is too small on this node, if any
   */
  OptionalInt prepareChange(long neededSectors) throws IOException;
}

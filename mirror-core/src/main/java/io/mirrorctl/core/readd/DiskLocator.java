package io.mirrorctl.core.readd;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.Optional;

/** Gives the automatic re-add access to the disks of this host. All methods may block. */
public interface DiskLocator {
  /**
   * Reads superblocks to find a disk of the array, without using the array's own connections.
   *
   * @return the disk under its name on this host, or empty if it is missing or unreadable
   */
  Optional<DiskId> probe(DiskId disk);

  /**
   * Finds a member that was missing when the array started because an operator left it out.
   *
   * @return empty if the disk is unavailable, or if the start was meant to include it
   */
  default Optional<DiskId> findExcluded(DiskId disk) {
    return Optional.empty();
  }

  /** Opens a disk for the array and passes it to the action. It is closed if the action throws. */
  void open(String name, Action action) throws IOException;

  /** Takes ownership of an open disk. */
  @FunctionalInterface
  interface Action {
    void accept(BlockDevice disk) throws IOException;
  }
}

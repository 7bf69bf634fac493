package io.mirrorctl.core.readd;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * The interface through which the automatic re-add accesses the disks of this host. All methods may
 * block.
 */
public interface DiskLocator {
  /**
   * Reads superblocks to find a disk of the array, without using the array's own connections.
   *
   * @return the disk's identity, with the name that the disk has on this host; empty if the disk is
   *     absent or unreadable
   */
  Optional<DiskId> probe(DiskId disk);

  /**
   * Finds a member that an operator excluded when starting the array.
   *
   * @return empty if the disk is unavailable, or if the operator meant to start the array with the
   *     disk
   */
  default Optional<DiskId> findExcluded(DiskId disk) {
    return Optional.empty();
  }

  /** Returns whether an operator listed the disks of the array without this one. Does not block. */
  default boolean isOmitted(String name) {
    return false;
  }

  /**
   * Reads the listed disks that the array started without, and returns the spares among them. A
   * disk that has responded once is not read again.
   */
  default List<DiskId> findListedSpares() {
    return List.of();
  }

  /**
   * Opens a disk for the array and passes it to the action. The disk is closed if the action throws
   * an exception.
   */
  void open(String name, Action action) throws IOException;

  /** An action that takes ownership of an open disk. */
  @FunctionalInterface
  interface Action {
    void accept(BlockDevice disk) throws IOException;
  }
}

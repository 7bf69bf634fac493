package io.mirrorctl.node.daemon;

import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * What a node knows beside the disks that an array was asked for with; asked only where those are
 * not simply the array.
 */
interface KnownDisks {
  /** Members on all disks that the node was given, or had in use. */
  List<DiskSearch.Found> known();

  /** Members on all block devices of the host. */
  List<DiskSearch.Found> host();

  /** Members on disks that were not named, in the directories of those that were. */
  List<DiskSearch.Found> beside();

  /** The array that had this name when it was last in use here. */
  Optional<LastDisks.Last> last(String name);

  /** Names of the disks that an array had when it was last in use here. */
  List<String> places(UUID array);

  /**
   * Why disks cannot be used that may be the array's: those that it had when it was last in use
   * here, or else those that the node is configured to look at.
   */
  List<String> unusable(UUID array);

  /** What to start the node with, if its command line named the disks to start from. */
  Optional<String> option(List<String> disks);

  /** Why an array that calls itself so is another one's to be; empty if nothing says that. */
  Optional<String> claim(UUID array, String calledItself);
}

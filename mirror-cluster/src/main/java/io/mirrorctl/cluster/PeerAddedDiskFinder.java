package io.mirrorctl.cluster;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.UUID;

/**
 * A callback that finds a disk on this host when another node adds that disk to an array. The
 * callback is allowed to block, but the whole array waits in the meantime. If the disk is not
 * found, the call is repeated after a delay.
 */
@FunctionalInterface
public interface PeerAddedDiskFinder {

  /**
   * A disk that is about to become a member. The disk already has the array's superblock.
   *
   * @param array the name of the array on this node
   * @param device the UUID of the disk, as recorded in its superblock
   * @param disk the name of the disk on the node that adds it; this name might be meaningless on
   *     this host
   */
  record Announcement(String array, UUID device, String disk) {}

  /** The result of a search. */
  sealed interface Result {}

  /**
   * The disk was found.
   *
   * @param disk the disk, opened for shared access; the array closes it
   */
  record Found(BlockDevice disk) implements Result {}

  /** The disk has not been found yet. */
  record NotFound() implements Result {}

  /**
   * This node cannot find the disk, and further searching will not help. The disk must not be added
   * to the array.
   */
  record Missing() implements Result {}

  /** Searches for a disk. */
  Result find(Announcement announcement) throws IOException;

  /**
   * Returns a finder that never finds a disk. With this finder, a disk can be added to an array
   * only if no other node is using the array.
   */
  static PeerAddedDiskFinder none() {
    return _ -> new NotFound();
  }
}

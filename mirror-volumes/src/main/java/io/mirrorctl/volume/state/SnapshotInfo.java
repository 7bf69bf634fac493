package io.mirrorctl.volume.state;

import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * What one node knows about a snapshot.
 *
 * @param record the stored record, or one that was derived from the manifests
 * @param recorded false if only the manifests describe the snapshot, as after the loss of ZooKeeper
 * @param copies the copies, in the order of their pools' labels
 */
public record SnapshotInfo(SnapshotRecord record, boolean recorded, List<Copy> copies) {
  public SnapshotInfo {
    copies = List.copyOf(copies);
  }

  /**
   * The image and the manifest of a snapshot in one pool.
   *
   * @param label {@code HOST:POOL}, or the pool's UUID if no host has the pool
   * @param file the final name of the image in the pool's directory
   * @param path the path of the image on the pool's host, if the pool has reported it
   * @param addedBytes what the copy adds to the promises of its pool, if the pool has reported it
   * @param damaged whether the copy is present, and is known to be damaged
   */
  public record Copy(
      UUID pool,
      String label,
      CopyState state,
      String file,
      Optional<String> path,
      OptionalLong addedBytes,
      boolean damaged) {}

  /** The state of a copy. */
  public enum CopyState {
    /** The pool has the finished copy. */
    PRESENT,
    /** The copy is being made, or the pool has not been listed since it was finished. */
    PENDING,
    /** The pool is unavailable, so nothing is known about the copy. */
    UNAVAILABLE,
    /** The pool is available, and does not have the copy. */
    MISSING,
    /** No host has the pool any longer. */
    POOL_REMOVED
  }

  /** Returns the copies that can be read now. */
  public List<Copy> presentCopies() {
    return copies.stream().filter(copy -> copy.state() == CopyState.PRESENT).toList();
  }

  /** Returns the present copies in which no damage has been found. */
  public List<Copy> intactCopies() {
    return presentCopies().stream().filter(copy -> !copy.damaged()).toList();
  }
}

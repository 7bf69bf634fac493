package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.time.Instant;

/**
 * The operations of a {@link Pool} on the images and manifests of snapshots. The rules of {@link
 * Pool} apply to them.
 *
 * <p>A node takes a snapshot by calling {@link #prepare}, {@link #activate}, {@link #progress} and
 * {@link #finish} on the pool of each in-sync member. Until the last step the files are
 * <em>temporary</em>. The pool abandons them after any error, after a restart, when the member is
 * closed, and when it has received no request about them for five minutes.
 */
public interface PoolImages {
  /**
   * Creates the temporary files for a snapshot of a member.
   *
   * @param sizeBytes the size of the volume
   * @param sectorBytes the sector size that the volume's clients see
   * @throws PoolException with {@link Reason#NOT_SUPPORTED} if the pool has no reflinks, {@link
   *     Reason#NO_SPACE}, {@link Reason#IN_USE} while the pool takes another snapshot, {@link
   *     Reason#NO_SUCH_FILE} if no array writes to the member, or {@link Reason#EXISTS} if the
   *     snapshot is finished
   */
  void prepare(SnapshotId id, MemberFileName member, long sizeBytes, int sectorBytes)
      throws PoolException;

  /**
   * Makes the member's present data the content of the image, without waiting for any I/O. No write
   * to the volume may be in flight. The pool then clones the data and writes the manifest in the
   * background.
   *
   * @param time the time for the manifest. A repeated call with another time abandons the image,
   *     because the first call belonged to another hold
   */
  void activate(SnapshotId id, Instant time) throws PoolException;

  /**
   * Returns the progress of a temporary image. The snapshot may be finished only if all pools
   * report the same {@link ImageProgress#digest}; otherwise the members differ. A pool reports the
   * digest only after its {@link SpaceLedger} has admitted the image.
   *
   * @throws PoolException with the cause if the image has been abandoned, or with {@link
   *     Reason#NO_SUCH_FILE} if the pool does not know it
   */
  ImageProgress progress(SnapshotId id) throws PoolException;

  /**
   * Gives a complete image and its manifest their final names.
   *
   * @throws PoolException like {@link #progress}, or with {@link Reason#INVALID} if the image is
   *     not complete yet
   */
  void finish(SnapshotId id) throws PoolException;

  /** Removes the temporary files of a snapshot, and never a finished image. */
  void abandon(SnapshotId id) throws PoolException;

  /**
   * Removes all files of a snapshot, including those of a build, even in a full pool.
   *
   * @throws PoolException with {@link Reason#IN_USE} if {@link #isInUse} holds
   */
  void remove(SnapshotId id) throws PoolException;

  /** Returns whether any program has the finished image or its manifest open. */
  boolean isInUse(SnapshotId id) throws PoolException;

  /**
   * Opens a finished image for reading.
   *
   * @throws IOException as {@link Pool#open} does
   */
  BlockDevice openImage(SnapshotId id) throws IOException;

  /** Opens the file that {@link Manifest#read} parses, like {@link #openImage}. */
  BlockDevice openManifest(SnapshotId id) throws IOException;

  /** Reads the description of a finished snapshot from its manifest. */
  default SnapshotDescription describe(SnapshotId id) throws IOException {
    try (BlockDevice manifest = openManifest(id)) {
      return Manifest.read(manifest).description();
    }
  }

  /**
   * Makes the next part of a new member share the blocks of a finished image, without verifying
   * them. One call works for about a second. Holes are skipped, so the member must read as zeroes.
   *
   * @param member a file with a temporary name
   * @param dataOffset the position in the member at which the image begins
   * @param from the position in the image at which to continue: 0, or the previous result
   * @return the position up to which the image has been cloned, which is its size at the end
   */
  long cloneInto(SnapshotId id, MemberFileName member, long dataOffset, long from)
      throws PoolException;

  /**
   * Returns a page of the ranges in which two finished images may differ. The caller keeps both
   * open. A write that this pool's member has dropped does not appear as a change.
   *
   * @param offset 0, or the end of the previous page
   * @throws PoolException with {@link Reason#INVALID} if the server runs an earlier release
   */
  ImageChanges changes(SnapshotId a, SnapshotId b, long offset) throws PoolException;

  /**
   * Durably sets what the listing reports as {@link PoolImage#damaged} for a finished image.
   *
   * @throws PoolException with {@link Reason#INVALID} if the server runs an earlier release
   */
  void setDamaged(SnapshotId id, boolean damaged) throws PoolException;

  /** Returns the operations that copy snapshots into the pool. */
  ImageBuilds builds() throws PoolException;
}

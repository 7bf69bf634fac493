package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.util.function.BooleanSupplier;

/**
 * The operations with which a node gives a pool a copy of an existing snapshot; see
 * docs/protocols/builds.md. The rules of {@link Pool} apply to them. The <em>partial</em> files of
 * a build outlast restarts, and no listing shows them.
 */
public interface ImageBuilds {
  /** The file of the pool whose blocks a new partial image shares. */
  sealed interface Base {
    /** The image begins as a hole. */
    record None() implements Base {}

    /** A finished image, which can be the damaged one that the build replaces. */
    record Image(SnapshotId id) implements Base {}

    /** The data of a member, which may change while it is cloned. */
    record Member(MemberFileName file, long dataOffset) implements Base {}
  }

  /**
   * Creates the partial files unless they exist, and checks that they may grow. One call works for
   * about a second. The first block of the new manifest is a {@link BuildCheckpoint}.
   *
   * @param growthBytes the most that the caller writes before its next call
   * @return whether the files can be opened; otherwise, the caller repeats the call
   * @throws PoolException with {@link Reason#EXISTS} if the pool has a copy without known damage,
   *     {@link Reason#NO_SPACE}, {@link Reason#MEASURING}, or {@link Reason#INVALID} if the server
   *     runs release 0.6
   */
  boolean prepareBuild(SnapshotId id, long sizeBytes, Base base, long growthBytes)
      throws PoolException;

  /** Opens the partial image for writing. */
  BlockDevice openPartialImage(SnapshotId id) throws IOException;

  /** Opens the partial manifest for writing. */
  BlockDevice openPartialManifest(SnapshotId id) throws IOException;

  /**
   * Gives the partial files their final names, in place of any damaged copy.
   *
   * @throws PoolException with {@link Reason#INVALID} if the manifest has not been written, {@link
   *     Reason#IN_USE} while any of the files is open, or {@link Reason#NO_SUCH_FILE}
   */
  void finishBuild(SnapshotId id) throws PoolException;

  /**
   * Removes the partial files, and never a finished image.
   *
   * @throws PoolException with {@link Reason#IN_USE} while they are open
   */
  void discardBuild(SnapshotId id) throws PoolException;

  /** Removes a copy like {@link PoolImages#remove}, under the rules of {@link Pool#removeIf}. */
  boolean removeCopyIf(SnapshotId id, BooleanSupplier isNeedless) throws PoolException;
}

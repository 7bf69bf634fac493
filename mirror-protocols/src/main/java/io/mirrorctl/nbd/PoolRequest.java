package io.mirrorctl.nbd;

import io.mirrorctl.core.env.ClusterFeature;
import io.mirrorctl.core.pool.ImageBuilds;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.core.pool.SnapshotId;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * A request to the server of a pool.
 *
 * @param pool the UUID of the pool that the client expects
 * @param node the client's identity; a client without one may only query the status and the support
 *     for checksums
 */
public record PoolRequest(UUID pool, Optional<NodeIdentity> node, Operation operation) {
  /** What the server is asked to do. */
  public sealed interface Operation {}

  /** The operation {@link Pool#status}. */
  public record Status() implements Operation {}

  /** Asks whether the server supports a feature. Only nodes of release 0.6 send it. */
  public record Supports(ClusterFeature feature) implements Operation {}

  /** The operation {@link Pool#create}. */
  public record Create(MemberFileName file, MemberFileSize size) implements Operation {}

  /** The operation {@link Pool#extend}. */
  public record Extend(MemberFileName file, MemberFileSize size) implements Operation {}

  /** The operation {@link Pool#rename}. */
  public record Rename(MemberFileName from, MemberFileName to) implements Operation {}

  /** The first step of {@link Pool#removeIf}. Earlier releases reject it as invalid. */
  public record RemovalTicket() implements Operation {}

  /**
   * The operation {@link Pool#remove} or, with a ticket, the last step of {@link Pool#removeIf}.
   */
  public record Remove(MemberFileName file, OptionalLong ticket) implements Operation {}

  /** The operation {@link Pool#fence}. */
  public record Fence(Map<Integer, Long> departed) implements Operation {
    public Fence {
      departed = Map.copyOf(departed);
    }
  }

  /**
   * Makes the UUID of the client's cluster the owner of the pool.
   *
   * @param cluster the name of that cluster, which must be the name in the pool's marker
   */
  public record Claim(String cluster) implements Operation {}

  /** An operation of {@link PoolImages}. */
  public sealed interface ImageOperation extends Operation {
    SnapshotId id();
  }

  /** The operation {@link PoolImages#prepare}. */
  public record PrepareImage(SnapshotId id, MemberFileName member, long sizeBytes, int sectorBytes)
      implements ImageOperation {}

  /** The operation {@link PoolImages#activate}. */
  public record ActivateImage(SnapshotId id, Instant time) implements ImageOperation {}

  /** The operation {@link PoolImages#progress}. */
  public record QueryProgress(SnapshotId id) implements ImageOperation {}

  /** The operation {@link PoolImages#finish}. */
  public record FinishImage(SnapshotId id) implements ImageOperation {}

  /** The operation {@link PoolImages#abandon}. */
  public record AbandonImage(SnapshotId id) implements ImageOperation {}

  /**
   * The operation {@link PoolImages#remove} or, with a ticket, {@link ImageBuilds#removeCopyIf}.
   */
  public record RemoveImage(SnapshotId id, OptionalLong ticket) implements ImageOperation {
    /** Creates an unconditional removal. */
    public RemoveImage(SnapshotId id) {
      this(id, OptionalLong.empty());
    }
  }

  /** The operation {@link ImageBuilds#prepareBuild}. */
  public record PrepareBuild(SnapshotId id, long sizeBytes, ImageBuilds.Base base, long growthBytes)
      implements ImageOperation {}

  /** The operation {@link ImageBuilds#finishBuild}. */
  public record FinishBuild(SnapshotId id) implements ImageOperation {}

  /** The operation {@link ImageBuilds#discardBuild}. */
  public record DiscardBuild(SnapshotId id) implements ImageOperation {}

  /** The operation {@link PoolImages#isInUse}. */
  public record QueryUse(SnapshotId id) implements ImageOperation {}

  /** The operation {@link PoolImages#cloneInto}. */
  public record CloneImage(SnapshotId id, MemberFileName member, long dataOffset, long from)
      implements ImageOperation {}

  /** The operation {@link PoolImages#changes}. */
  public record QueryChanges(SnapshotId id, SnapshotId other, long from)
      implements ImageOperation {}

  /** The operation {@link PoolImages#setDamaged}. */
  public record MarkImage(SnapshotId id, boolean damaged) implements ImageOperation {}
}

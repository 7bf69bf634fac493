package io.mirrorctl.core.pool;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.time.Instant;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.atomic.LongAdder;
import org.jspecify.annotations.Nullable;

/**
 * The one snapshot that a pool can take at a time. This class implements the steps of {@link
 * PoolImages} that do not depend on how files are stored. Its state is only in memory.
 *
 * <p>Threading: thread-safe.
 */
public final class ImageSlot {
  /** The snapshot whose temporary files exist. Every request to a member reads this field. */
  private volatile @Nullable ImageBuilder running;

  /** The latest snapshot, which is remembered so that the cause of its failure can be reported. */
  private volatile @Nullable ImageBuilder latest;

  private final LongAdder requests = new LongAdder();

  /** The snapshot whose files are being created. */
  private final AtomicReference<@Nullable SnapshotId> preparing = new AtomicReference<>();

  /** Creates a slot in which no snapshot runs. */
  public ImageSlot() {}

  /** Counts a client's request to a member, and returns the snapshot that is running. */
  @Nullable ImageBuilder onRequest() {
    requests.increment();
    return running;
  }

  /** Returns the number of requests that the pool's members have received. */
  long requests() {
    return requests.sum();
  }

  @Nullable ImageBuilder running() {
    return running;
  }

  /**
   * Implements {@link PoolImages#prepare}.
   *
   * @param member a device that was created with this slot
   * @param files checks the pool's space and creates the files, if no other snapshot runs
   */
  public void prepare(
      SnapshotId id,
      PreservingDevice member,
      long sizeBytes,
      int sectorBytes,
      ImageStorage.Factory files,
      Env env)
      throws IOException {
    SnapshotId earlier = preparing.compareAndExchange(null, id);
    if (earlier != null) {
      throw inUse(member, earlier);
    }
    try {
      prepareAlone(id, member, sizeBytes, sectorBytes, files, env);
    } finally {
      preparing.set(null);
    }
  }

  private static PoolException inUse(PreservingDevice member, SnapshotId other) {
    return new PoolException(
        Reason.IN_USE,
        "the pool of %s is still taking snapshot %s; try again when that has finished"
            .formatted(member.name(), other.label()));
  }

  private void prepareAlone(
      SnapshotId id,
      PreservingDevice member,
      long sizeBytes,
      int sectorBytes,
      ImageStorage.Factory files,
      Env env)
      throws IOException {
    ImageBuilder other = running;
    if (other != null) {
      if (other.id().equals(id) && other.isOf(member)) {
        var _ = other.progress();
        return;
      }
      throw inUse(member, other.id());
    }
    Optional<PreservedMetadata.Geometry> geometry =
        PreservedMetadata.Geometry.of(MemberMetadata.read(member.file()))
            .filter(found ->
                SnapshotDescription.isValidGeometry(sizeBytes, sectorBytes)
                    && found.sizeBytes() == sizeBytes
                    && found.dataEnd() <= member.sizeBytes()
                    && (found.dataOffset() | member.sizeBytes()) % ChecksumArea.BLOCK_BYTES == 0);
    if (geometry.isEmpty()) {
      throw new PoolException(
          Reason.INVALID,
          "%s is not a member of a volume of %d bytes with sectors of %d bytes"
              .formatted(member.name(), sizeBytes, sectorBytes));
    }
    var builder = new ImageBuilder(id, member, geometry.get(), sectorBytes, files.create(), env);
    latest = builder;
    running = builder;
    if (member.isClosed()) {
      onClosed(member);
    }
    env.ioWhenPossible(() -> builder.run(() -> running = null));
  }

  /** Implements {@link PoolImages#activate}. */
  public void activate(SnapshotId id, Instant time) throws PoolException {
    find(id).activate(time);
  }

  /** Implements {@link PoolImages#progress}. */
  public ImageProgress progress(SnapshotId id) throws PoolException {
    return find(id).progress();
  }

  /** Closes the files of a complete image, which the caller then renames. */
  public void keep(SnapshotId id) throws PoolException {
    ImageBuilder builder = find(id);
    builder.keep();
    awaitReleased(builder);
  }

  /** Abandons a snapshot if it is running, and waits until its files have been removed. */
  public void abandon(SnapshotId id) throws PoolException {
    ImageBuilder builder = running;
    if (builder != null && builder.id().equals(id)) {
      builder.abandon(Reason.FAILED, "a node has cancelled it");
      awaitReleased(builder);
    }
  }

  /** Abandons a snapshot that does not fit. This method does not block. */
  void refuse(SnapshotId id, String why) throws PoolException {
    find(id).abandon(Reason.NO_SPACE, why);
  }

  /** Abandons the snapshot of a member, whose file other programs can change from now on. */
  void onClosed(PreservingDevice member) {
    ImageBuilder builder = running;
    if (builder != null && builder.isOf(member)) {
      builder.abandon(Reason.FAILED, "the member has failed or was stopped; try again");
    }
  }

  private static void awaitReleased(ImageBuilder builder) throws PoolException {
    String message =
        "the files of snapshot %s are still busy; check the pool's disk"
            .formatted(builder.id().label());
    try {
      if (builder.awaitReleased()) {
        return;
      }
    } catch (IOException e) {
      throw new PoolException(Reason.UNAVAILABLE, message, e);
    }
    throw new PoolException(Reason.UNAVAILABLE, message);
  }

  private ImageBuilder find(SnapshotId id) throws PoolException {
    ImageBuilder builder = latest;
    if (builder == null || !builder.id().equals(id)) {
      throw new PoolException(
          Reason.NO_SUCH_FILE,
          "the pool is not taking snapshot %s, and may have restarted; try again"
              .formatted(id.label()));
    }
    return builder;
  }
}

package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.copy.ImageFiller;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.pool.BuildCheckpoint;
import io.mirrorctl.core.pool.ImageBuilds;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.Waits;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.LongUnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * One <em>turn</em> of the build of a snapshot's copy; see docs/protocols/builds.md. A turn ends
 * with a checkpoint and closes all files, so that any node can continue, and a snapshot can be
 * deleted between two turns.
 *
 * <p>Threading: one thread, for one turn.
 */
public final class SnapshotBuilder {
  public static final Duration TURN = Duration.ofSeconds(10);
  private static final long MAX_TURN_BYTES = 256L << 20;

  /**
   * The result of a turn.
   *
   * @param base the snapshot whose unchanged blocks are taken over without being read
   */
  record Outcome(boolean finished, long offset, Optional<SnapshotId> base) {}

  private final VolumeContext context;
  private final SnapshotRecords records;
  private final SnapshotCatalog catalog;
  private final CopyPlan plan;
  private final SnapshotInfo snapshot;
  private final SnapshotId id;
  private final UUID pool;
  private final long size;
  private final long endMillis;

  SnapshotBuilder(
      VolumeContext context,
      SnapshotRecords records,
      SnapshotCatalog catalog,
      CopyPlan plan,
      CopyPlan.Build build) {
    this.context = context;
    this.records = records;
    this.catalog = catalog;
    this.plan = plan;
    this.snapshot = build.snapshot();
    this.id = build.id();
    this.pool = build.pool();
    this.size = snapshot.record().sizeBytes();
    this.endMillis = context.env().millis() + TURN.toMillis();
  }

  /** Returns how much data a turn may write, which leaves room for the pool's next snapshots. */
  public static long limitBytes(PoolStatus status, long imageBytes) {
    Set<String> volumes =
        status.images().stream().map(image -> image.id().volume()).collect(Collectors.toSet());
    long nextSnapshots =
        status.files().stream()
            .filter(file -> volumes.contains(file.name().volume()))
            .mapToLong(file -> file.snapshotBytes().orElse(0))
            .sum();
    PoolSpace space = status.space();
    // A finished image is promised in full, but a partial one only lowers the limit by 90%.
    long partial =
        (long) (Math.min(space.foreignBytes(), imageBytes) * (1 - PoolSpace.LIMIT_SHARE));
    long spare =
        Math.min(
            (long) ((space.unpromisedBytes() - nextSnapshots - partial) / space.overcommit()),
            space.roomForNewCopiesBytes());
    return Math.min(MAX_TURN_BYTES, (spare - Manifest.fileBytes(imageBytes)) / 2);
  }

  Outcome run(ImageBuilds.Base base, long limitBytes) throws IOException {
    Optional<Outcome> outcome;
    // An open snapshot cannot be removed, so its record is never written for files that are gone.
    try (SnapshotReader target = catalog.open(snapshot.record().id(), snapshot.presentCopies())) {
      recordPool();
      if (!prepare(base, limitBytes)) {
        return new Outcome(false, 0, Optional.empty());
      }
      ImageBuilds builds = context.pools().usable(pool).pool().images().builds();
      try (BlockDevice manifest = builds.openPartialManifest(id);
          BlockDevice image = builds.openPartialImage(id)) {
        outcome = fill(target, manifest, image, limitBytes);
      }
    }
    if (outcome.isEmpty() || !isRecorded()) {
      context.pools().run(pool, holder -> holder.images().builds().discardBuild(id));
      return new Outcome(false, 0, Optional.empty());
    }
    if (outcome.get().finished()) {
      context.pools().run(pool, holder -> holder.images().builds().finishBuild(id));
      catalog.damage().forget(id.uuid(), pool);
    }
    return outcome.get();
  }

  /** Adds the pool to the record, so that a deletion also reaches the new copy. */
  private void recordPool() throws IOException {
    if (snapshot.recorded() && snapshot.record().pools().contains(pool)) {
      return;
    }
    boolean _ =
        records.locked((_, current) -> {
          Optional<SnapshotRecord> stored = Optional.ofNullable(current.get(id.uuid()));
          SnapshotRecord record = stored.orElse(snapshot.record());
          if (record.state() != SnapshotRecord.State.READY
              || stored.isPresent() != snapshot.recorded()) {
            throw ArrayException.failed("%s has just changed".formatted(id.label()));
          }
          List<UUID> holders =
              Stream.of(
                      record.pools().stream(),
                      snapshot.presentCopies().stream().map(SnapshotInfo.Copy::pool),
                      Stream.of(pool))
                  .flatMap(part -> part)
                  .distinct()
                  .toList();
          records.write(id.uuid(), stored, Optional.of(record.withPools(holders)));
          return true;
        });
  }

  private boolean isRecorded() throws IOException {
    SnapshotRecord record = records.latest().get(id.uuid());
    return record != null
        && record.state() == SnapshotRecord.State.READY
        && record.pools().contains(pool);
  }

  private boolean prepare(ImageBuilds.Base base, long limitBytes) throws IOException {
    long growth = limitBytes + Manifest.fileBytes(size);
    // Each call fences the departed nodes, one of which may still be writing to these files.
    while (!context
        .pools()
        .call(pool, holder -> holder.images().builds().prepareBuild(id, size, base, growth))) {
      if (!mayContinue()) {
        return false;
      }
    }
    return true;
  }

  private boolean mayContinue() {
    return context.env().millis() < endMillis && context.host().isCoordinator();
  }

  /** Returns empty if the partial files are useless. */
  private Optional<Outcome> fill(
      SnapshotReader target, BlockDevice manifest, BlockDevice image, long limitBytes)
      throws IOException {
    var filler = new ImageFiller(target, image);
    Optional<BuildCheckpoint> found = BuildCheckpoint.read(manifest);
    if (found.isEmpty() && !hasHeader(manifest)) {
      return Optional.empty();
    }
    if (found.isPresent()) {
      BuildCheckpoint checkpoint = found.get();
      long offset = fillFrom(checkpoint, filler, limitBytes);
      // A device reconnects by name, and may have reached the files of another attempt.
      if (!BuildCheckpoint.read(manifest).equals(found)) {
        return Optional.empty();
      }
      checkpoint.withOffset(offset).write(manifest);
      if (offset < size) {
        return Optional.of(new Outcome(false, offset, checkpoint.base()));
      }
    }
    filler.writeManifest(manifest);
    // A header does not say which base was used, so such an image never counts as compared.
    return Optional.of(
        new Outcome(true, size, found.map(BuildCheckpoint::base).orElse(Optional.of(id))));
  }

  /** The header is written only when the image is complete. */
  private static boolean hasHeader(BlockDevice manifest) throws IOException {
    try {
      var _ = Manifest.read(manifest);
      return true;
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      return false;
    }
  }

  /** Returns the pauses that the speed limits and the clients of a plan's volume require. */
  static LongUnaryOperator paceOf(CopyPlan plan, VolumeContext context) {
    return context
        .host()
        .running(plan.array())
        .map(running -> running.sync().newPace())
        .orElse(_ -> 0);
  }

  static void pause(long nanos, VolumeContext context) throws IOException {
    if (nanos > 0) {
      Waits.sleep(Duration.ofNanos(nanos), context.env());
    }
  }

  private long fillFrom(BuildCheckpoint checkpoint, ImageFiller filler, long limitBytes)
      throws IOException {
    LongUnaryOperator pauseNanos = paceOf(plan, context);
    ImageFiller.Pace pace =
        bytes -> {
          pause(pauseNanos.applyAsLong(bytes), context);
          return mayContinue();
        };
    Optional<SnapshotInfo> base =
        plan.series().stream()
            .filter(one -> checkpoint.base().equals(Optional.of(one.record().id())))
            .filter(one -> CopyPlan.isIntactIn(one, pool))
            .findFirst();
    if (base.isEmpty()) {
      return filler.fill(Optional.empty(), checkpoint.offset(), limitBytes, pace);
    }
    try (SnapshotReader reader =
        catalog.open(base.get().record().id(), base.get().intactCopies())) {
      long offset = filler.fill(Optional.of(reader), checkpoint.offset(), limitBytes, pace);
      // A base that is damaged gets its mark, and the pool then begins the build again.
      if (!reader.faults().isEmpty()) {
        throw new IOException(reader.faults().getFirst().describe());
      }
      return offset;
    }
  }
}

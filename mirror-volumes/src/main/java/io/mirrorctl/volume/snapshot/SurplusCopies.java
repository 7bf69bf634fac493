package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.copy.SnapshotVerifier;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotInfo.Copy;
import io.mirrorctl.volume.state.SnapshotInfo.CopyState;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.LongUnaryOperator;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * Removes the copies of snapshots from the pools that their volume has left. Such a copy can be the
 * only good one, so all remaining copies are verified first.
 *
 * <p>Threading: any thread, but one at a time for each array.
 */
final class SurplusCopies {
  /** How long a verification counts while a reader delays the removal. */
  private static final Duration VALIDITY = Duration.ofHours(24);

  private record Verified(UUID snapshot, List<UUID> pools) {}

  private final VolumeContext context;
  private final SnapshotRecords records;
  private final SnapshotCatalog catalog;
  private final Map<Verified, Long> verifiedMillis = new ConcurrentHashMap<>();

  SurplusCopies(VolumeContext context, SnapshotRecords records, SnapshotCatalog catalog) {
    this.context = context;
    this.records = records;
    this.catalog = catalog;
  }

  /** Returns whether {@link #remove} can do anything about a surplus copy now. */
  static boolean isRemovable(Copy copy, Predicate<UUID> isRemoved) {
    return switch (copy.state()) {
      case PRESENT, MISSING -> true;
      case POOL_REMOVED -> isRemoved.test(copy.pool());
      case PENDING, UNAVAILABLE -> false;
    };
  }

  /**
   * Removes the surplus copies of a plan, and drops their pools from the records.
   *
   * @throws IOException the last failure, after all other snapshots have been tried
   */
  void remove(CopyPlan plan, Predicate<UUID> isRemoved) throws IOException {
    verifiedMillis.values().removeIf(time -> context.env().millis() - time >= VALIDITY.toMillis());
    IOException failure = null;
    try (var verifier = new SnapshotVerifier()) {
      for (SnapshotInfo snapshot : plan.series()) {
        var wanted = new Verified(snapshot.record().uuid(), plan.wanted(snapshot).pools());
        try {
          for (Copy copy : plan.surplus(snapshot)) {
            if (isRemovable(copy, isRemoved)) {
              remove(plan, snapshot, copy, wanted, verifier);
            }
          }
          verifiedMillis.remove(wanted);
        } catch (PoolException | ArrayException e) {
          failure = e;
        }
      }
    }
    if (failure != null) {
      throw failure;
    }
  }

  private void remove(
      CopyPlan plan, SnapshotInfo snapshot, Copy copy, Verified wanted, SnapshotVerifier verifier)
      throws IOException {
    SnapshotId id = snapshot.record().id();
    if (copy.state() == CopyState.PRESENT) {
      verify(plan, snapshot, wanted, verifier);
      boolean isRemoved =
          context
              .pools()
              .call(
                  copy.pool(),
                  pool ->
                      pool.images()
                          .builds()
                          .removeCopyIf(id, () -> stillExist(id, wanted) && isCurrent(plan)));
      if (!isRemoved) {
        throw ArrayException.failed("the other copies of %s are not ready".formatted(id.label()));
      }
    } else if (copy.state() == CopyState.MISSING) {
      context.pools().run(copy.pool(), pool -> pool.images().builds().discardBuild(id));
    }
    records.change(
        id.uuid(),
        now ->
            now.map(record ->
                record.state() == SnapshotRecord.State.READY
                    ? record.withPools(
                        Stream.concat(record.pools().stream(), wanted.pools().stream())
                            .filter(pool -> !pool.equals(copy.pool()))
                            .distinct()
                            .toList())
                    : record));
  }

  private void verify(
      CopyPlan plan, SnapshotInfo snapshot, Verified wanted, SnapshotVerifier verifier)
      throws IOException {
    if (verifiedMillis.containsKey(wanted)) {
      return;
    }
    SnapshotId id = snapshot.record().id();
    SnapshotReader reader =
        catalog.open(
            id,
            snapshot.copies().stream().filter(one -> wanted.pools().contains(one.pool())).toList());
    LongUnaryOperator pauseNanos = SnapshotBuilder.paceOf(plan, context);
    var position = new AtomicLong();
    var _ =
        verifier.verify(
            reader,
            offset -> {
              // A longer step has skipped a range.
              long bytes =
                  Math.clamp(offset - position.getAndSet(offset), 0, ImageSink.MAX_PIECE_BYTES);
              SnapshotBuilder.pause(pauseNanos.applyAsLong(bytes), context);
              if (!context.host().isCoordinator()) {
                throw new IOException("this node is no longer the coordinator");
              }
            });
    if (!reader.faults().isEmpty()) {
      throw ArrayException.failed(reader.faults().getFirst().describe());
    }
    verifiedMillis.put(wanted, context.env().millis());
  }

  private boolean isCurrent(CopyPlan plan) {
    return context
        .records()
        .cached()
        .find(plan.array())
        .filter(VolumeRecord::exists)
        .map(VolumeRecord::files)
        .equals(plan.volume().map(VolumeRecord::files));
  }

  /** Runs while the pool's ticket is valid. */
  private boolean stillExist(SnapshotId id, Verified wanted) {
    try {
      for (UUID pool : wanted.pools()) {
        if (!context.pools().tryRefresh(pool)
            || catalog.damage().isUnstored(id.uuid(), pool)
            || context
                .pools()
                .cached()
                .usable(pool)
                .flatMap(status -> status.image(id))
                .filter(image -> !image.damaged())
                .isEmpty()) {
          verifiedMillis.remove(wanted);
          return false;
        }
      }
      return true;
    } catch (IOException _) {
      return false;
    }
  }
}

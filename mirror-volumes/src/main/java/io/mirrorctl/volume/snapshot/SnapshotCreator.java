package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecord.State;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import io.mirrorctl.volume.state.Waits;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Supplier;

/**
 * Checks and records a new snapshot when it is its turn, and passes it to a {@link SnapshotTaker}.
 *
 * @param automatic describes a snapshot that no operator has requested
 */
record SnapshotCreator(
    VolumeContext context,
    SnapshotRecords records,
    SnapshotCatalog catalog,
    SnapshotCleaner cleaner,
    Optional<Automatic> automatic) {

  /** The volume of an automatic snapshot, and the source of its marked UUIDs. */
  record Automatic(UUID array, Supplier<UUID> uuids) {}

  private static final Duration TURN_POLL_INTERVAL = Duration.ofMillis(100);

  /** How often a snapshot begins if its holds take too long. Each hold pauses the volume's I/O. */
  private static final int MAX_ATTEMPTS = 3;

  private static final Duration ATTEMPT_INTERVAL = Duration.ofSeconds(2);

  /** The outcome of an attempt to record a snapshot. */
  private sealed interface Plan {}

  private record Recorded(SnapshotRecord record, MirrorArray array, List<VolumeFile> sources)
      implements Plan {}

  /** Another snapshot is using one of the pools. */
  private record Queued(UUID other) implements Plan {}

  /** A condition that should end soon prevents the snapshot. */
  private record Blocked(String because) implements Plan {}

  /** Implements {@link Snapshots#create}. */
  SnapshotInfo create(String volume, String name, boolean dryRun) throws IOException {
    return create(volume, name, Optional.empty(), dryRun);
  }

  /** Takes a snapshot, which does not wait for the given owner of the volume. */
  SnapshotInfo create(
      String volume, String name, Optional<VolumeRecords.Ownership> owner, boolean dryRun)
      throws IOException {
    SnapshotRules.checkName(name);
    for (int attempt = 1; ; attempt++) {
      // A late activation may still arrive, so each attempt has its own UUID and images.
      var id = new SnapshotId(context.records().latest().ready(volume).name(), name, newUuid());
      boolean isTaken;
      records.setOwned(id.uuid(), true);
      try {
        Recorded plan = awaitTurn(id, owner, dryRun);
        if (dryRun) {
          return infoOf(id, catalog.combine(Map.of(id.uuid(), plan.record())));
        }
        isTaken = take(plan, attempt < MAX_ATTEMPTS);
      } finally {
        records.setOwned(id.uuid(), false);
      }
      if (isTaken) {
        return infoOf(id, WorkState.CONTINUES.ifFails(catalog::refresh));
      }
      Waits.sleep(ATTEMPT_INTERVAL, context.env());
    }
  }

  private UUID newUuid() {
    return automatic.map(Automatic::uuids).orElse(context.env()::randomUuid).get();
  }

  private static SnapshotInfo infoOf(SnapshotId id, List<SnapshotInfo> all) throws ArrayException {
    return SnapshotCatalog.named(all, id.volume(), id.uuid().toString()).stream()
        .findFirst()
        .orElseThrow(() -> SnapshotRules.refusal(id, "another command has deleted it"));
  }

  /** Returns false if the attempt has been discarded, and should be repeated. */
  private boolean take(Recorded plan, boolean mayRepeat) throws IOException {
    var taker = new SnapshotTaker(context, records, plan.record(), plan.array(), plan.sources());
    try {
      taker.run();
      return true;
    } catch (IOException e) {
      boolean repeats = mayRepeat && taker.isWorthRepeating();
      try {
        if (cleaner.resolve(plan.record())) {
          return true; // Only a response was lost.
        }
        if (repeats) {
          return false;
        }
      } catch (IOException cleanupFailure) {
        e.addSuppressed(cleanupFailure);
        throw WorkState.UNKNOWN.mark(e);
      }
      // A pool that is unavailable now may return with a finished image.
      throw (taker.mayHaveFinishedAnImage() ? WorkState.UNKNOWN : WorkState.ENDED).mark(e);
    }
  }

  private Recorded awaitTurn(SnapshotId id, Optional<VolumeRecords.Ownership> owner, boolean dryRun)
      throws IOException {
    Duration delay = Duration.ZERO;
    long deadline = context.env().millis() + SnapshotTaker.RETRY_TIME.toMillis();
    while (true) {
      for (SnapshotRecord other : records.latest().values()) {
        if (!dryRun && other.state() == State.CREATING && !records.isInProgress(other)) {
          boolean _ = cleaner.resolve(other);
        }
      }
      var _ = context.pools().refresh();
      switch (records.locked((volumes, snapshots) -> plan(id, volumes, snapshots, owner, dryRun))) {
        case Recorded recorded -> {
          return recorded;
        }
        case Queued(UUID other) -> {
          while (Optional.ofNullable(records.current().get(other))
              .filter(records::isInProgress)
              .isPresent()) {
            Waits.sleep(TURN_POLL_INTERVAL, context.env());
          }
          deadline = context.env().millis() + SnapshotTaker.RETRY_TIME.toMillis();
        }
        case Blocked(String because) -> {
          if (dryRun || context.env().millis() >= deadline) {
            throw SnapshotRules.refusal(id, because);
          }
          delay = SnapshotTaker.RETRY.after(delay);
          Waits.sleep(delay, context.env());
        }
      }
    }
  }

  /** Runs under the lock of the records. */
  private Plan plan(
      SnapshotId id,
      VolumeRecords.View volumes,
      Map<UUID, SnapshotRecord> snapshots,
      Optional<VolumeRecords.Ownership> owner,
      boolean dryRun)
      throws IOException {
    VolumeRecord volume = volumes.ready(id.volume());
    SnapshotRules.checkNew(id, catalog.combine(snapshots));
    SnapshotRules.checkTransfers(id, volume, snapshots.values());
    if (!automatic.map(Automatic::array).map(volume.uuid()::equals).orElse(true)) {
      throw SnapshotRules.refusal(id, "its volume has been deleted");
    }
    SnapshotRules.checkWritable(id, volume);
    MirrorArray array = context.running(volume).array();
    SnapshotRules.checkContent(id, array);
    MemberView members = MemberView.of(array);
    List<VolumeFile> sources = onePerPool(SnapshotRules.sources(volume.memberFiles(), members));
    if (sources.isEmpty()) {
      throw SnapshotRules.refusal(
          id,
          "every in-sync member has bad blocks; overwrite those sectors, or restore the volume from an earlier snapshot");
    }
    List<UUID> holders = sources.stream().map(VolumeFile::pool).toList();
    for (SnapshotRecord other : snapshots.values()) {
      if (!dryRun && records.isInProgress(other) && !Collections.disjoint(other.pools(), holders)) {
        return new Queued(other.uuid());
      }
    }
    if (owner.isPresent()) {
      // This fails if the ownership has ended, or if the name now belongs to another volume.
      var _ = owner.get().change(volumes, now -> now);
    } else if (context.records().isBusy(volume)) {
      return new Blocked("another operation on the volume is in progress; try again later");
    }
    PoolListings pools = context.pools().cached();
    for (VolumeFile source : sources) {
      UUID holder = source.pool();
      Optional<PoolState> pool = pools.find(holder);
      Optional<String> unusable =
          pool.isEmpty()
              ? Optional.of("no host has the pool " + holder)
              : PoolListings.obstacle(pool.get());
      if (unusable.isPresent()) {
        return new Blocked(
            unusable.get() + "; try again when the pool is back or its member has failed");
      }
      SnapshotRules.checkPool(id, pool.orElseThrow());
      if (dryRun) {
        SnapshotRules.checkSpace(id, pool.orElseThrow(), source);
      }
    }
    var record =
        new SnapshotRecord(
            id.volume(),
            id.name(),
            id.uuid(),
            volume.uuid(),
            State.CREATING,
            context.env().wallClock().millis(),
            members.sizeBytes(),
            array.sectorBytes(),
            context.host().incarnation(),
            holders);
    if (!dryRun) {
      records.write(id.uuid(), Optional.empty(), Optional.of(record));
    }
    return new Recorded(record, array, sources);
  }

  /** Keeps the first file of each pool, because a member and its replacement can share one. */
  private static List<VolumeFile> onePerPool(List<VolumeFile> files) {
    List<UUID> pools = files.stream().map(VolumeFile::pool).toList();
    return pools.stream().distinct().map(pool -> files.get(pools.indexOf(pool))).toList();
  }
}

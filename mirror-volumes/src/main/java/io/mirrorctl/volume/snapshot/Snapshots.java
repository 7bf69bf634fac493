package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.CopyWork;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotInfo.Copy;
import io.mirrorctl.volume.state.SnapshotInfo.CopyState;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecord.State;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.Waits;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The snapshots of a cluster or a single host, as one node sees and changes them; see
 * docs/protocols/snapshots.md. Wherever an existing snapshot is named, its UUID can take the place
 * of the part after the {@code @}, because lost or restored records can make a name ambiguous.
 *
 * <p>Threading: any thread. The methods that throw {@link IOException} block. A refusal is an
 * {@link ArrayException}. With {@code dryRun}, a command performs its checks and changes nothing.
 */
public final class Snapshots {
  private static final System.Logger LOG = System.getLogger(Snapshots.class.getName());

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  /** A build closes its snapshots after each turn. */
  private static final Duration BUILD_WAIT = SnapshotBuilder.TURN.multipliedBy(3);

  private final VolumeContext context;
  private final SnapshotRecords records;
  private final SnapshotCatalog catalog;
  private final SnapshotCleaner cleaner;
  private final SnapshotCopier copier;

  public Snapshots(
      VolumeContext context, SnapshotRecords records, Supplier<Optional<Duration>> replaceAfter) {
    this.context = context;
    this.records = records;
    this.catalog = new SnapshotCatalog(context, records);
    this.cleaner = new SnapshotCleaner(context.pools(), records, catalog);
    this.copier = new SnapshotCopier(context, records, catalog, replaceAfter);
  }

  public SnapshotDamage damage() {
    return catalog.damage();
  }

  public SnapshotReconciler reconciler(SnapshotScheduler scheduler) {
    return new SnapshotReconciler(context, records, catalog, cleaner, scheduler, copier);
  }

  /** Returns the unfinished work on the copies of the listed snapshots, without any I/O. */
  public List<CopyWork> copyWork(List<SnapshotInfo> listed) {
    return copier.report(listed);
  }

  /**
   * Returns all snapshots without any I/O, ordered by volume and time. The list includes deleted
   * snapshots whose images remain. Until its manifest has been read, a snapshot without a record
   * has 0 as its time and its sector size.
   */
  public List<SnapshotInfo> list() {
    return catalog.cached();
  }

  /** Reads the records and lists the pools again, and then works like {@link #list}. */
  public List<SnapshotInfo> refresh() throws IOException {
    return catalog.refresh();
  }

  /**
   * Takes a snapshot of a volume that is running on this node, after any other snapshot in its
   * pools. The snapshot is ready when this method returns.
   */
  public SnapshotInfo create(String volume, String name, boolean dryRun) throws IOException {
    return new SnapshotCreator(context, records, catalog, cleaner, Optional.empty())
        .create(volume, name, dryRun);
  }

  /** Works like {@link #create}, but refuses a later volume of the same name. */
  public SnapshotInfo createOf(VolumeRecord volume, String name) throws IOException {
    return automatic(volume.uuid(), context.env()::randomUuid).create(volume.name(), name, false);
  }

  /** Works like {@link #create} for the schedule of an array, and marks the snapshot as its own. */
  SnapshotInfo createScheduled(UUID array, String volume, String name) throws IOException {
    return automatic(array, () -> SnapshotId.newScheduledUuid(context.env().random()))
        .create(volume, name, false);
  }

  /**
   * Takes a transfer snapshot.
   *
   * @param demoted the ownership under which the caller has found the volume to be demoted
   */
  public SnapshotInfo createTransfer(
      VolumeRecord volume, long token, Optional<VolumeRecords.Ownership> demoted)
      throws IOException {
    return automatic(
            volume.uuid(),
            () -> ReplicaIds.newTransferUuid(token, demoted.isPresent(), context.env().random()))
        .create(volume.name(), ReplicaIds.transferName(token), demoted, false);
  }

  private SnapshotCreator automatic(UUID array, Supplier<UUID> uuids) {
    return new SnapshotCreator(
        context,
        records,
        catalog,
        cleaner,
        Optional.of(new SnapshotCreator.Automatic(array, uuids)));
  }

  /** Takes a snapshot of a volume that the calling thread owns. */
  public SnapshotInfo createAsOwner(VolumeRecords.Ownership owner, String name) throws IOException {
    return new SnapshotCreator(context, records, catalog, cleaner, Optional.empty())
        .create(owner.record().name(), name, Optional.of(owner), false);
  }

  /** Returns a snapshot that is ready or being taken. */
  public SnapshotInfo find(String volume, String name) throws IOException {
    List<SnapshotInfo> found = SnapshotCatalog.named(refresh(), volume, name);
    // A restored record can describe an earlier snapshot of this name, which has been deleted.
    List<SnapshotInfo> existing =
        found.stream()
            .filter(
                one -> one.copies().stream().anyMatch(copy -> copy.state() != CopyState.MISSING))
            .toList();
    return SnapshotCatalog.only(existing.isEmpty() ? found : existing, volume, name);
  }

  /** Returns a ready snapshot of which at least one copy can be read now. */
  public SnapshotInfo ready(String volume, String name) throws IOException {
    SnapshotInfo snapshot = find(volume, name);
    String label = snapshot.record().label();
    if (snapshot.record().state() != State.READY) {
      throw ArrayException.failed("%s is still being taken; try again later".formatted(label));
    }
    if (snapshot.presentCopies().isEmpty()) {
      throw ArrayException.failed(
          "no copy of %s can be read, because %s; restore a pool that has one, or use another snapshot"
              .formatted(
                  label,
                  snapshot.copies().stream()
                      .map(Snapshots::whyAbsent)
                      .collect(Collectors.joining(" and "))));
    }
    if (catalog.isUndescribed(snapshot)) {
      throw ArrayException.failed(
          "%s cannot be verified, because none of its manifests can be read; use another snapshot, or copy the raw image %s in %s"
              .formatted(
                  label,
                  snapshot.record().id().imageFileName(),
                  snapshot.presentCopies().getFirst().label()));
    }
    return snapshot;
  }

  private static String whyAbsent(Copy copy) {
    return switch (copy.state()) {
      case UNAVAILABLE -> copy.label() + " is unavailable";
      case POOL_REMOVED -> "no host has the pool " + copy.label();
      case PRESENT, PENDING, MISSING -> copy.label() + " does not have its image";
    };
  }

  /**
   * Frees the name of a snapshot, and removes its images from the available pools. The other images
   * are removed when their pools return. A snapshot that is being taken is cancelled.
   *
   * @return the snapshot as it was before
   * @throws ArrayException if an export, a clone or another program is reading the snapshot
   */
  public SnapshotInfo delete(String volume, String name, boolean dryRun) throws IOException {
    SnapshotInfo snapshot =
        SnapshotCatalog.only(SnapshotCatalog.named(refresh(), volume, name), volume, name);
    SnapshotId id = snapshot.record().id();
    boolean isBeingCopied =
        copyWork(list()).stream().anyMatch(work -> work.volume().equals(volume));
    long deadline = context.env().millis() + (isBeingCopied ? BUILD_WAIT.toMillis() : 0);
    for (Copy copy : snapshot.presentCopies()) {
      while (context.pools().call(copy.pool(), pool -> pool.images().isInUse(id))) {
        if (context.env().millis() < deadline) {
          Waits.sleep(POLL_INTERVAL, context.env());
          continue;
        }
        throw ArrayException.refused(
            "%s cannot be deleted while an attachment, an export, an unfinished clone or another program reads its copy in %s; try again when that has ended. On each host, mirrorctl attach --list shows the attachments"
                .formatted(id.label(), copy.label()));
      }
    }
    if (dryRun) {
      return snapshot;
    }
    List<UUID> holders = records.locked((_, current) -> markDeleted(snapshot, current));
    for (UUID holder : holders) {
      try {
        boolean _ = cleaner.collect(id, holder);
      } catch (PoolException e) {
        LOG.log(Level.DEBUG, "an image of {0} is removed later: {1}", id.label(), e.getMessage());
      } catch (IOException e) {
        throw WorkState.CONTINUES.mark(e);
      }
    }
    var _ = context.pools().refresh();
    return snapshot;
  }

  private List<UUID> markDeleted(SnapshotInfo snapshot, Map<UUID, SnapshotRecord> current)
      throws IOException {
    UUID uuid = snapshot.record().uuid();
    Optional<SnapshotRecord> stored = Optional.ofNullable(current.get(uuid));
    SnapshotRecord record = stored.orElse(snapshot.record());
    List<UUID> holders =
        Stream.concat(record.pools().stream(), snapshot.copies().stream().map(Copy::pool))
            .distinct()
            .toList();
    records.write(uuid, stored, Optional.of(record.withState(State.DELETED).withPools(holders)));
    return holders;
  }

  /**
   * Waits until the images of a deleted snapshot have been removed from all available pools.
   *
   * @return the copies that remain, and are removed later
   */
  public List<Copy> awaitRemoval(UUID snapshot, Duration timeout) throws IOException {
    long deadline = context.env().millis() + timeout.toMillis();
    while (true) {
      List<Copy> remaining =
          catalog.combine(records.current()).stream()
              .filter(one -> one.record().uuid().equals(snapshot) && one.recorded())
              .flatMap(one -> one.copies().stream())
              .filter(copy -> !context.host().isReplaced(copy.pool()))
              .toList();
      PoolListings pools = context.pools().cached();
      if (remaining.stream().allMatch(copy -> pools.usable(copy.pool()).isEmpty())
          || context.env().millis() >= deadline) {
        return remaining;
      }
      Waits.sleep(POLL_INTERVAL, context.env());
    }
  }

  /** Waits until no snapshot of a volume is being taken. The caller must hold no lock. */
  public void awaitIdle(UUID array) throws IOException {
    for (var current = records.latest();
        isBeingTaken(array, current);
        current = records.current()) {
      Waits.sleep(POLL_INTERVAL, context.env());
    }
  }

  /** Returns whether a snapshot of a volume is being taken. None begins while a node owns it. */
  public boolean isBeingTaken(UUID array) throws IOException {
    return isBeingTaken(array, records.latest());
  }

  private boolean isBeingTaken(UUID array, Map<UUID, SnapshotRecord> current) {
    return current.values().stream()
        .anyMatch(one -> one.array().equals(array) && records.isInProgress(one));
  }
}

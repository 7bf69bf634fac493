package io.mirrorctl.volume.snapshot;

import com.google.common.collect.HashBasedTable;
import com.google.common.collect.Table;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolImage;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.PoolInventory;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotInfo.Copy;
import io.mirrorctl.volume.state.SnapshotInfo.CopyState;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecord.State;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeHost;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;

/**
 * Combines the records of snapshots with the listings of the pools. A finished image is a snapshot
 * even if no record lists it, because a pool only gets one after all safety checks have passed.
 *
 * <p>Threading: any thread. Only the methods that throw {@link IOException} or name I/O block.
 */
public final class SnapshotCatalog {
  private static final System.Logger LOG = System.getLogger(SnapshotCatalog.class.getName());
  private static final Comparator<SnapshotInfo> ORDER =
      Comparator.comparing(
          SnapshotInfo::record,
          Comparator.comparing(SnapshotRecord::volume)
              .thenComparingLong(SnapshotRecord::timeMillis)
              .thenComparing(SnapshotRecord::uuid));

  private final VolumeHost host;
  private final PoolInventory pools;
  private final SnapshotRecords records;
  private final SnapshotDamage damage;
  private final Env env;

  /** What the manifests say about the snapshots without a record. */
  private final Map<UUID, SnapshotDescription> descriptions = new ConcurrentHashMap<>();

  SnapshotCatalog(VolumeContext context, SnapshotRecords records) {
    this.host = context.host();
    this.pools = context.pools();
    this.records = records;
    this.env = context.env();
    this.damage = new SnapshotDamage(pools);
  }

  SnapshotDamage damage() {
    return damage;
  }

  /** Opens copies of a snapshot, and records the damage that is found in them. */
  SnapshotReader open(SnapshotId id, List<Copy> copies) throws IOException {
    return new SnapshotReader(
        id,
        copies.stream().map(copy -> new PooledCopy(id, copy, pools, damage).forReader()).toList(),
        env);
  }

  /** Implements {@link Snapshots#list}. */
  List<SnapshotInfo> cached() {
    return records.isLoaded() ? combine(records.cached()) : List.of();
  }

  /** Implements {@link Snapshots#refresh}. */
  List<SnapshotInfo> refresh() throws IOException {
    var _ = records.latest();
    var _ = pools.refresh();
    combine(records.latest()).stream().filter(this::isUndescribed).forEach(this::describe);
    return cached();
  }

  /** Returns the snapshots that the given records and the latest listings show. */
  List<SnapshotInfo> combine(Map<UUID, SnapshotRecord> current) {
    PoolInventory.SnapshotListings listings = pools.cachedForSnapshots();
    Map<UUID, SnapshotRecord> all = new LinkedHashMap<>(current);
    Table<SnapshotId, UUID, PoolImage> images = HashBasedTable.create();
    for (PoolState pool : listings.pools().all()) {
      Map<UUID, SnapshotRecord> before = listings.recordsBefore(pool.pool().uuid());
      pool.status().stream()
          .flatMap(status -> status.images().stream())
          .filter(image -> !image.temporary())
          .forEach(image -> images.put(image.id(), pool.pool().uuid(), image));
      // An image may have been removed since the listing, together with its record.
      pool.status().stream()
          .flatMap(status -> status.images().stream())
          .filter(image -> !image.temporary() && !before.containsKey(image.id().uuid()))
          .forEach(image -> all.computeIfAbsent(image.id().uuid(), _ -> derive(image)));
    }
    descriptions.keySet().retainAll(all.keySet());
    Map<UUID, String> labels = new HashMap<>();
    return all.values().stream()
        .map(record ->
            new SnapshotInfo(
                record,
                current.containsKey(record.uuid()),
                copies(record, images.row(record.id()), labels, listings)))
        .sorted(ORDER)
        .toList();
  }

  private SnapshotRecord derive(PoolImage image) {
    SnapshotId id = image.id();
    Optional<SnapshotDescription> manifest = Optional.ofNullable(descriptions.get(id.uuid()));
    return new SnapshotRecord(
        id.volume(),
        id.name(),
        id.uuid(),
        manifest.map(SnapshotDescription::array).orElse(new UUID(0, 0)),
        State.READY,
        manifest.map(known -> known.time().toEpochMilli()).orElse(0L),
        manifest.map(SnapshotDescription::sizeBytes).orElse(image.sizeBytes()),
        manifest.map(SnapshotDescription::sectorBytes).orElse(0),
        VolumeRecord.NO_OWNER,
        List.of());
  }

  /** Returns the copies of a snapshot, given its finished images by the UUIDs of their pools. */
  private List<Copy> copies(
      SnapshotRecord record,
      Map<UUID, PoolImage> images,
      Map<UUID, String> labels,
      PoolInventory.SnapshotListings listings) {
    PoolListings pools = listings.pools();
    Set<UUID> holders = new TreeSet<>(record.pools());
    holders.addAll(images.keySet());
    List<Copy> copies = new ArrayList<>();
    String file = record.id().imageFileName();
    for (UUID pool : holders) {
      Optional<PoolImage> image = pools.usable(pool).map(_ -> images.get(pool));
      // A pool does not know how long an image must be, and a reader may never come.
      if (record.state() == State.READY
          && image
              .filter(one -> !one.damaged() && one.sizeBytes() < record.sizeBytes())
              .isPresent()) {
        damage.report(record.uuid(), pool);
      }
      copies.add(
          new Copy(
              pool,
              labels.computeIfAbsent(pool, pools::label),
              image.isPresent() ? CopyState.PRESENT : absence(record, pool, listings),
              file,
              image.map(PoolImage::path),
              image.map(PoolImage::addedBytes).orElse(OptionalLong.empty()),
              image.isPresent()
                  && (damage.isUnstored(record.uuid(), pool) || image.get().damaged())));
    }
    copies.sort(Comparator.comparing(Copy::label));
    return copies;
  }

  /** Returns the state of a copy that no listing shows. */
  private CopyState absence(
      SnapshotRecord record, UUID pool, PoolInventory.SnapshotListings listings) {
    if (listings.pools().find(pool).isEmpty()) {
      // A node that is starting or cut off may not know all pools.
      return host.mayAct() ? CopyState.POOL_REMOVED : CopyState.UNAVAILABLE;
    }
    SnapshotRecord before = listings.recordsBefore(pool).get(record.uuid());
    return listings
        .pools()
        .usable(pool)
        .map(status ->
            before == null
                    || before.state() == State.CREATING
                    || status.images().stream().anyMatch(image -> image.id().equals(record.id()))
                ? CopyState.PENDING
                : CopyState.MISSING)
        .orElse(CopyState.UNAVAILABLE);
  }

  /** Returns whether a snapshot has neither a record nor a manifest that has been read. */
  boolean isUndescribed(SnapshotInfo snapshot) {
    return !snapshot.recorded() && snapshot.record().sectorBytes() == 0;
  }

  /** Reads the first intact manifest of a snapshot. This method performs I/O. */
  Optional<SnapshotDescription> readManifest(SnapshotId id, List<UUID> holders) {
    for (UUID holder : holders) {
      try {
        SnapshotDescription found = pools.call(holder, pool -> pool.images().describe(id));
        if (found.id().equals(id)) {
          return Optional.of(found);
        }
      } catch (IOException e) {
        LOG.log(Level.DEBUG, "cannot read a manifest of {0}: {1}", id.label(), e.getMessage());
      }
    }
    return Optional.empty();
  }

  /** Remembers what the manifest says about a snapshot. This method performs I/O. */
  void describe(SnapshotInfo snapshot) {
    readManifest(snapshot.record().id(), snapshot.presentCopies().stream().map(Copy::pool).toList())
        .ifPresent(found -> descriptions.put(snapshot.record().uuid(), found));
  }

  /** Returns the snapshots that hold a name, which may also be a UUID. */
  public static List<SnapshotInfo> named(List<SnapshotInfo> all, String volume, String name) {
    return all.stream()
        .filter(
            one -> one.record().state() != State.DELETED && one.record().volume().equals(volume))
        .filter(
            one -> one.record().name().equals(name) || one.record().uuid().toString().equals(name))
        .toList();
  }

  /** Returns the only one of the snapshots that {@link #named} has found. */
  static SnapshotInfo only(List<SnapshotInfo> found, String volume, String name)
      throws ArrayException {
    if (found.isEmpty()) {
      throw ArrayException.failed(
          "there is no snapshot %s@%s; mirrorctl status lists the snapshots"
              .formatted(volume, name));
    }
    if (found.size() > 1) {
      throw ArrayException.failed(
          "%d snapshots are named %s@%s; choose one by its UUID: %s"
              .formatted(
                  found.size(),
                  volume,
                  name,
                  found.stream()
                      .map(SnapshotInfo::record)
                      .map(one -> "%s@%s (taken at %s)".formatted(volume, one.uuid(), one.time()))
                      .collect(Collectors.joining(" or "))));
    }
    return found.getFirst();
  }
}

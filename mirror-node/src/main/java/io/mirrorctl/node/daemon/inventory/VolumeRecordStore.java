package io.mirrorctl.node.daemon.inventory;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.volume.state.Departures;
import io.mirrorctl.volume.state.Fills;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.Replication;
import io.mirrorctl.volume.state.RollbackRecord;
import io.mirrorctl.volume.state.ScheduleRecord;
import io.mirrorctl.volume.state.SnapshotStore;
import io.mirrorctl.volume.state.SourceRecord;
import io.mirrorctl.volume.state.VolumeOrigin;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeStore;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * The records of volumes, in ZooKeeper or, without a cluster, in the node's state directory. They
 * are stored among the {@link RememberedArrays}, so that a name belongs to one array. Their version
 * is 2, which earlier releases neither start nor overwrite.
 *
 * <p>Threading: any thread.
 */
public final class VolumeRecordStore implements VolumeStore {
  private static final System.Logger LOG = System.getLogger(VolumeRecordStore.class.getName());
  private static final int VERSION = 2;
  private static final String SETTINGS = "volumes";
  private static final String SCHEDULE = "schedule-";
  private static final String ORIGIN = "origin-";
  private static final String DRAINED = "drained";
  private static final String DEPARTURES = "departures-";
  private static final String ROLLBACK = "rollback-";
  private static final String REPLICA = "replica-";
  private static final String SOURCE = "source-";
  private static final Pattern SOURCE_KEY =
      Pattern.compile(SOURCE + "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}");
  private static final String FILLS = "fills";
  private static final String SNAPSHOTS = "snapshots";
  private static final Duration LOCK_TIMEOUT = Duration.ofSeconds(60);

  /** The stored form of the pools that an operator is emptying. */
  record DrainedPools(List<UUID> pools) {
    DrainedPools {
      pools = List.copyOf(new TreeSet<>(pools));
    }
  }

  private final Optional<ClusterMembership> membership;
  private final Optional<NamedTextRecordStore> records;
  private final Optional<NamedTextRecordStore> settings;
  private final Optional<NamedTextRecordStore> snapshotTexts;
  private final SnapshotStore snapshots;
  private final ReentrantLock localLock = new ReentrantLock();

  /** The only incarnation in which a thread may acquire the lock, if there is such a limit. */
  private final Map<Thread, ClusterNode> required = new ConcurrentHashMap<>();

  /** The unreadable records that have been logged. */
  private final Set<String> reported = ConcurrentHashMap.newKeySet();

  /**
   * The incarnation that may hold the cluster's lock, which outlives the local lock if its release
   * has failed. Guarded by {@link #localLock}.
   */
  private @Nullable ClusterNode holder;

  /**
   * The records that were read last, by their texts. Every change makes each node read all records,
   * and only the changed ones need to be decoded.
   */
  private volatile Map<String, VolumeRecord> decoded = Map.of();

  /** The listener for the changes of local records, which no watch reports. */
  private volatile Runnable onLocalChange = () -> {};

  VolumeRecordStore(Optional<ClusterMembership> membership, Optional<FileRecordStore> local) {
    this.membership = membership;
    if (membership.isPresent()) {
      records = Optional.of(new ZooKeeperRecordStore(membership.get(), "remembered"));
      settings = Optional.of(ZooKeeperRecordStore.cached(membership.get(), SETTINGS));
      snapshotTexts = Optional.of(ZooKeeperRecordStore.cached(membership.get(), SNAPSHOTS));
    } else {
      records = local.map(store -> store);
      settings = local.map(store -> new FileRecordStore(store.directory().resolve(SETTINGS)));
      snapshotTexts = local.map(store -> new FileRecordStore(store.directory().resolve(SNAPSHOTS)));
    }
    snapshots =
        new SnapshotRecordStore(
            snapshotTexts.isPresent(), () -> bound(snapshotTexts), () -> onLocalChange.run());
  }

  /** Returns the records of the snapshots, which share this store's lock and listener. */
  @Override
  public SnapshotStore snapshots() {
    return snapshots;
  }

  /** Returns whether a stored text is the record of a volume. */
  static boolean isVolume(String text) {
    return VersionedJsonCodec.matches(text, VERSION, "state");
  }

  static String encode(VolumeRecord record) {
    return VersionedJsonCodec.encode(record, VERSION);
  }

  static VolumeRecord decode(String text) throws IOException {
    return VersionedJsonCodec.decode(text, VolumeRecord.class, VERSION);
  }

  /**
   * Makes the node's current incarnation call a listener whenever any node may have changed a
   * record. It also repeats a release of the lock that has failed. Call it periodically.
   */
  public void maintain(Runnable listener) throws IOException {
    if (membership.isEmpty()) {
      onLocalChange = listener;
    }
    for (Optional<NamedTextRecordStore> store : List.of(records, settings, snapshotTexts)) {
      if (store.orElse(null) instanceof ZooKeeperRecordStore shared) {
        shared.watch(listener);
      }
    }
    if (localLock.tryLock()) {
      unlock();
    }
  }

  /**
   * Makes the calling thread's changes fail once the node's current incarnation has ended, until
   * the result is closed.
   */
  public Closeable requireCurrentIncarnation() throws IOException {
    Thread thread = Thread.currentThread();
    if (membership.isPresent()) {
      required.put(thread, membership.get().node());
    }
    return () -> required.remove(thread);
  }

  @Override
  public Closeable lock() throws IOException {
    try {
      localLock.lockInterruptibly();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while locking the records of the volumes");
    }
    try {
      if (membership.isPresent()) {
        ClusterNode node = required.getOrDefault(Thread.currentThread(), membership.get().node());
        holder = node;
        mutex(node).acquire(LOCK_TIMEOUT);
      }
      return this::unlock;
    } catch (IOException | RuntimeException | Error e) {
      unlock();
      throw e;
    }
  }

  private void unlock() {
    try {
      ClusterNode node = holder;
      if (node != null && node.endReason().isEmpty()) {
        mutex(node).release();
      }
      holder = null;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot unlock the records of the volumes; will retry", e);
    } finally {
      localLock.unlock();
    }
  }

  private static ClusterMutex mutex(ClusterNode node) {
    return new ClusterMutex(node.lockspaceContext(), "/volume-locks", "records");
  }

  @Override
  public Map<String, VolumeRecord> readAll() throws IOException {
    Map<String, VolumeRecord> all = new TreeMap<>();
    if (records.isEmpty()) {
      return all;
    }
    Map<String, VolumeRecord> known = decoded;
    Map<String, VolumeRecord> byText = new HashMap<>();
    for (Map.Entry<String, String> stored : bound(records).readAll().entrySet()) {
      try {
        String text = stored.getValue();
        VolumeRecord unchanged = known.get(text);
        if (unchanged != null || isVolume(text)) {
          VolumeRecord record = unchanged != null ? unchanged : decode(text);
          all.put(stored.getKey(), record);
          byText.put(text, record);
        }
      } catch (IOException e) {
        if (reported.add(stored.getKey())) {
          LOG.log(
              Level.WARNING,
              "cannot read the record of the volume {0}, whose files are left alone: {1}",
              stored.getKey(),
              e.getMessage());
        }
      }
    }
    decoded = byText;
    return all;
  }

  @Override
  public void update(String key, Change change) throws IOException {
    try {
      write(key, change);
    } finally {
      onLocalChange.run();
    }
  }

  private void write(String key, Change change) throws IOException {
    bound(records)
        .change(
            key,
            text -> {
              Optional<VolumeRecord> current =
                  text.isPresent() ? volumeIn(key, text.get()) : Optional.empty();
              Optional<VolumeRecord> next = change.apply(current);
              return next.equals(current) ? text : next.map(VolumeRecordStore::encode);
            });
  }

  /** Returns the volume that a record describes, or empty if its name is free. */
  private static Optional<VolumeRecord> volumeIn(String key, String text) throws IOException {
    try {
      if (isVolume(text)) {
        return Optional.of(decode(text));
      }
      if (VersionedJsonCodec.decode(text, RememberedArrayRecord.class).forgotten()) {
        return Optional.empty();
      }
    } catch (IOException e) {
      throw ArrayException.failed(
          "cannot read the record of %s: %s; choose another name".formatted(key, e.getMessage()),
          e);
    }
    throw ArrayException.failed(
        "an array named %1$s exists, and is not a volume; choose another name, or first run mirrorctl stop %1$s --forget"
            .formatted(key));
  }

  /** Returns a store. The holder of the lock keeps using the session that has acquired it. */
  private NamedTextRecordStore bound(Optional<NamedTextRecordStore> texts) throws ArrayException {
    NamedTextRecordStore store = texts.orElseThrow(VolumeRecordStore::noStateDirectory);
    ClusterNode node = localLock.isHeldByCurrentThread() ? holder : null;
    return node != null && store instanceof ZooKeeperRecordStore shared
        ? shared.boundTo(node)
        : store;
  }

  private static ArrayException noStateDirectory() {
    return ArrayException.failed(
        "the node has no state directory in which to record volumes; a Java program sets one with ScanConfig.withLast");
  }

  @Override
  public Map<UUID, ScheduleRecord> readSchedules() throws IOException {
    return readByVolume(
        SCHEDULE, ScheduleRecord.class, "repeat mirrorctl snapshot VOLUME --keep POLICY");
  }

  @Override
  public Map<UUID, VolumeOrigin> readOrigins() throws IOException {
    return readByVolume(ORIGIN, VolumeOrigin.class, "mirrorctl status omits the volume's claim");
  }

  @Override
  public void setOrigin(UUID array, Optional<VolumeOrigin> origin) throws IOException {
    bound(settings).change(ORIGIN + array, _ -> origin.map(VersionedJsonCodec::encode));
  }

  /** Returns the readable records whose keys consist of a prefix and a volume's UUID. */
  private <T extends Record> Map<UUID, T> readByVolume(String prefix, Class<T> type, String advice)
      throws IOException {
    Map<UUID, T> all = new TreeMap<>();
    if (settings.isEmpty()) {
      return all;
    }
    bound(settings)
        .readAll()
        .forEach((key, text) -> {
          try {
            if (key.startsWith(prefix)) {
              all.put(
                  UUID.fromString(key.substring(prefix.length())),
                  VersionedJsonCodec.decode(text, type));
            }
          } catch (IOException | IllegalArgumentException e) {
            if (reported.add(SETTINGS + "/" + key)) {
              LOG.log(
                  Level.WARNING,
                  "cannot read the record {0}: {1}; {2}",
                  key,
                  e.getMessage(),
                  advice);
            }
          }
        });
    return all;
  }

  @Override
  public void setSchedule(UUID array, Optional<ScheduleRecord> schedule) throws IOException {
    bound(settings).change(SCHEDULE + array, _ -> schedule.map(VersionedJsonCodec::encode));
  }

  @Override
  public Replication readReplication() throws IOException {
    Map<String, ReplicaRecord> replicas = new TreeMap<>();
    Map<UUID, SourceRecord> sources = new TreeMap<>();
    Map<String, String> texts = settings.isEmpty() ? Map.of() : bound(settings).readAll();
    texts.forEach((key, text) -> {
      if (key.startsWith(REPLICA)) {
        replicationIn(key, text, ReplicaRecord.class)
            .ifPresent(one -> replicas.put(key.substring(REPLICA.length()), one));
      } else if (SOURCE_KEY.matcher(key).matches()) {
        replicationIn(key, text, SourceRecord.class)
            .ifPresent(one -> sources.put(UUID.fromString(key.substring(SOURCE.length())), one));
      }
    });
    return new Replication(replicas, sources);
  }

  private <T extends Record> Optional<T> replicationIn(String key, String text, Class<T> type) {
    try {
      return Optional.of(VersionedJsonCodec.decode(text, type));
    } catch (IOException e) {
      if (reported.add(SETTINGS + "/" + key)) {
        LOG.log(
            Level.WARNING,
            "cannot read the record {0}: {1}; set the replica up again",
            key,
            e.getMessage());
      }
      return Optional.empty();
    }
  }

  @Override
  public void updateReplica(String name, UnaryOperator<Optional<ReplicaRecord>> change)
      throws IOException {
    updateReplication(REPLICA + name, ReplicaRecord.class, change);
  }

  @Override
  public void updateSource(UUID array, UnaryOperator<Optional<SourceRecord>> change)
      throws IOException {
    updateReplication(SOURCE + array, SourceRecord.class, change);
  }

  private <T extends Record> void updateReplication(
      String key, Class<T> type, UnaryOperator<Optional<T>> change) throws IOException {
    bound(settings)
        .change(
            key,
            text -> {
              Optional<T> current = text.flatMap(stored -> replicationIn(key, stored, type));
              Optional<T> next = change.apply(current);
              return next.equals(current) ? text : next.map(VersionedJsonCodec::encode);
            });
  }

  @Override
  public Departures readDepartures(UUID array) throws IOException {
    String key = DEPARTURES + array;
    return departuresIn(key, Optional.ofNullable(bound(settings).readAll().get(key)));
  }

  @Override
  public void updateDepartures(UUID array, UnaryOperator<Departures> change) throws IOException {
    String key = DEPARTURES + array;
    bound(settings)
        .change(
            key,
            text -> {
              Departures next = change.apply(departuresIn(key, text));
              return next.files().isEmpty()
                  ? Optional.empty()
                  : Optional.of(VersionedJsonCodec.encode(next));
            });
  }

  private Departures departuresIn(String key, Optional<String> text) {
    try {
      return text.isEmpty()
          ? Departures.NONE
          : VersionedJsonCodec.decode(text.get(), Departures.class);
    } catch (IOException e) {
      if (reported.add(SETTINGS + "/" + key)) {
        LOG.log(
            Level.WARNING,
            "cannot read the record {0}, so replaced files may be kept: {1}",
            key,
            e.getMessage());
      }
      return Departures.NONE;
    }
  }

  @Override
  public Optional<RollbackRecord> readRollback(UUID array) throws IOException {
    return Optional.ofNullable(bound(settings).readAll().get(ROLLBACK + array))
        .flatMap(VolumeRecordStore::rollbackIn);
  }

  @Override
  public void writeRollback(UUID array, Optional<RollbackRecord> record) throws IOException {
    bound(settings).change(ROLLBACK + array, _ -> record.map(VersionedJsonCodec::encode));
  }

  static Optional<RollbackRecord> rollbackIn(String text) {
    try {
      RollbackRecord record = VersionedJsonCodec.decode(text, RollbackRecord.class);
      // The names become parts of commands that operators copy.
      var _ = SnapshotName.parse(record.target());
      var _ = record.undo().map(SnapshotName::parse);
      return Optional.of(record);
    } catch (IOException | IllegalArgumentException e) {
      LOG.log(Level.DEBUG, "cannot read the record of a rollback", e);
      return Optional.empty();
    }
  }

  @Override
  public Fills readFills() throws IOException {
    return fillsIn(Optional.ofNullable(bound(settings).readAll().get(FILLS)));
  }

  @Override
  public void updateFills(UnaryOperator<Fills> change) throws IOException {
    bound(settings)
        .change(
            FILLS,
            text -> {
              Fills next = change.apply(fillsIn(text));
              return next.files().isEmpty()
                  ? Optional.empty()
                  : Optional.of(VersionedJsonCodec.encode(next));
            });
  }

  private static Fills fillsIn(Optional<String> text) {
    try {
      return text.isEmpty() ? Fills.NONE : VersionedJsonCodec.decode(text.get(), Fills.class);
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot read what imports and clones expect to write", e);
      return Fills.NONE;
    }
  }

  @Override
  public Set<UUID> readDrainedPools() throws IOException {
    return settings.isEmpty()
        ? Set.of()
        : drainedIn(Optional.ofNullable(settings.get().readAll().get(DRAINED)));
  }

  @Override
  public void setDrained(UUID pool, boolean drained) throws IOException {
    settings
        .orElseThrow(VolumeRecordStore::noStateDirectory)
        .change(
            DRAINED,
            text -> {
              Set<UUID> pools = drainedIn(text);
              boolean _ = drained ? pools.add(pool) : pools.remove(pool);
              return pools.isEmpty()
                  ? Optional.empty()
                  : Optional.of(VersionedJsonCodec.encode(new DrainedPools(List.copyOf(pools))));
            });
  }

  /** Decodes the drained pools. An unreadable record lists none, so that volumes still start. */
  private Set<UUID> drainedIn(Optional<String> text) {
    Set<UUID> pools = new TreeSet<>();
    try {
      if (text.isPresent()) {
        pools.addAll(VersionedJsonCodec.decode(text.get(), DrainedPools.class).pools());
      }
    } catch (IOException e) {
      if (reported.add(SETTINGS + "/" + DRAINED)) {
        LOG.log(
            Level.WARNING,
            "cannot read the list of pools that are being emptied: {0}; repeat mirrorctl replace --pool HOST:POOL",
            e.getMessage());
      }
    }
    return pools;
  }
}

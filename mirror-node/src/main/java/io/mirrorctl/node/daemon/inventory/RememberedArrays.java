package io.mirrorctl.node.daemon.inventory;

import com.google.common.collect.Maps;
import com.google.common.collect.Sets;
import com.google.common.io.MoreFiles;
import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * The remembered arrays, which a node starts automatically even though its configuration does not
 * list them. Shared arrays are recorded in the cluster, and all nodes start them. Other arrays are
 * recorded in the node's state directory. A configured array takes precedence over a record of the
 * same name.
 *
 * <p>This class keeps the records and declares them to the reconciler, which starts the arrays. A
 * record only tells the node which array and disks to search for. Assembly applies the same checks
 * as for a configured array, so an outdated record cannot start an array from stale disks.
 *
 * <p>Threading: any thread. ZooKeeper is read only after a record has changed.
 */
public final class RememberedArrays implements Closeable {
  private static final System.Logger LOG = System.getLogger(RememberedArrays.class.getName());
  private static final Duration POLL_INTERVAL = Duration.ofMillis(500);

  private record StoredRecord(RememberedArrayRecord record, NamedTextRecordStore store) {}

  private final Optional<ClusterMembership> membership;
  private final Optional<FileRecordStore> localStore;
  private final Optional<ZooKeeperRecordStore> clusterStore;
  private final Set<String> configured;
  private final RunningArrayRegistry arrays;

  private final MemberDiskScanner scanner;

  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final AtomicBoolean outdated = new AtomicBoolean(true);
  private final Map<String, StoredRecord> recordsByName = new ConcurrentHashMap<>();

  /**
   * The disk list and degraded flag that were last saved for each array, by array name. These
   * values are used to detect when a stored record needs an update. Guarded by {@link #lock}.
   */
  private final Map<String, Members> recordedMembers = new HashMap<>();

  private record Members(List<String> disks, boolean degraded) {}

  private volatile @Nullable Future<?> poll;
  private volatile boolean loaded;
  private volatile boolean closed;

  public RememberedArrays(
      NodeConfig config,
      Optional<ClusterMembership> membership,
      RunningArrayRegistry arrays,
      MemberDiskScanner scanner,
      Env env) {
    this.membership = membership;
    this.localStore =
        config
            .scan()
            .last()
            .map(file ->
                new FileRecordStore(
                    file.resolveSibling(MoreFiles.getNameWithoutExtension(file) + ".arrays")));
    this.clusterStore = membership.map(cluster -> new ZooKeeperRecordStore(cluster, "remembered"));
    this.configured =
        Stream.concat(
                config.arrays().stream().map(NodeRequest.Assemble::array),
                config.scan().arrays().stream().map(WantedArray::name))
            .collect(Collectors.toSet());
    this.arrays = arrays;

    this.scanner = scanner;

    this.env = env;
  }

  /**
   * Declares the recorded arrays, and applies later changes to the records until this object is
   * closed.
   */
  public void start() {
    synchronize();
    poll = env.repeat("follow the remembered arrays", POLL_INTERVAL, this::synchronize);
  }

  /** Returns whether the records have been read once, and their arrays have been declared. */
  public boolean isLoaded() {
    return loaded;
  }

  /** Returns the names of the arrays that this node will assemble at its next start. */
  public AutostartNames autostart() {
    return new AutostartNames(
        configured, Sets.union(recordsByName.keySet(), volumeNames()).immutableCopy());
  }

  private Set<String> volumeNames() {
    return arrays.table().stream()
        .flatMap(entry -> entry.declaration().stream())
        .filter(declared -> declared.source() == DesiredArray.Source.VOLUME)
        .map(DesiredArray::name)
        .collect(Collectors.toSet());
  }

  /** Returns whether an array that is not a volume starts automatically under this name. */
  public boolean hasOrdinaryArray(String name) {
    return configured.contains(name) || recordsByName.containsKey(name);
  }

  /** Returns the store of the volumes' records, which share their names with these records. */
  public VolumeRecordStore newVolumeStore() {
    return new VolumeRecordStore(membership, localStore);
  }

  /** Returns the store of the deleted files, which is in the directory of these records. */
  public DeletedFileStore newDeletedFileStore() {
    return new DeletedFileStore(localStore);
  }

  /**
   * Returns the names of the arrays that this node shares with other nodes, or will share once they
   * have started.
   */
  public Set<String> sharedNames() {
    Set<String> names =
        new TreeSet<>(
            Maps.filterValues(
                    recordsByName, stored -> stored.store() instanceof ZooKeeperRecordStore)
                .keySet());
    if (clusterStore.isPresent()) {
      names.addAll(volumeNames());
    }
    names.removeAll(configured);
    for (RunningArray array : arrays.all()) {
      if (array.shared().isPresent()) {
        names.add(array.name());
      } else {
        names.remove(array.name());
      }
    }
    return names;
  }

  /** Records a running array. */
  public void remember(String name) throws IOException, InterruptedException {
    RunningArray array = arrays.find(name);
    NamedTextRecordStore store =
        array.shared().isPresent()
            ? clusterStore.orElseThrow()
            : localStore.orElseThrow(() ->
                ArrayException.failed(
                    "%s cannot be recorded for an automatic start, because the node has no state directory"
                        .formatted(name)));
    RememberedArrayRecord record = RememberedArrayRecord.of(array);
    lock.lockInterruptibly();
    try {
      StoredRecord previous = recordsByName.get(name);
      if (previous != null) {
        checkReplaceable(previous.record(), record);
      }
      store.update(
          name,
          current -> {
            if (current.filter(VolumeRecordStore::isVolume).isPresent()) {
              throw ArrayException.failed(
                  "a volume named %s exists; use another name".formatted(name));
            }
            if (current.isPresent()) {
              checkReplaceable(decode(name, current.get()), record);
            }
            return VersionedJsonCodec.encode(record);
          });
      if (previous != null && !previous.store().equals(store)) {
        // The array has changed from local to shared, or from shared to local.
        updateRecord(previous, RememberedArrayRecord::asForgotten);
      }
      recordsByName.put(name, new StoredRecord(record, store));
      arrays.reconciler().amend(name, Optional.of(record.toDesiredArray()));
      outdated.set(true);
    } finally {
      lock.unlock();
    }
  }

  private static void checkReplaceable(RememberedArrayRecord current, RememberedArrayRecord next)
      throws IOException {
    if (!current.forgotten() && !current.uuid().equals(next.uuid())) {
      throw ArrayException.failed(
          "another array named %1$s is already set to start automatically; use another name, or first run mirrorctl stop %1$s --forget"
              .formatted(next.name()));
    }
  }

  /**
   * Stops an array on this node and records that it must no longer start automatically. The other
   * nodes then stop it too.
   */
  public void forget(String name) throws IOException, InterruptedException {
    if (!recordsByName.containsKey(name)) {
      arrays.stop(name);
      return;
    }
    Optional<String> host = arrays.isRunning(name) ? arrays.attachedBy(name) : Optional.empty();
    if (host.isPresent()) {
      throw ArrayException.refused(
          "%1$s is attached on %2$s; first run mirrorctl detach %1$s --forget there"
              .formatted(name, host.get()));
    }
    // The stop may block on a disk, so it must not hold up the records of other arrays.
    boolean _ = arrays.reconciler().stop(name);
    lock.lockInterruptibly();
    try {
      StoredRecord stored = recordsByName.get(name);
      if (stored != null) {
        updateRecord(stored, RememberedArrayRecord::asForgotten);
        recordsByName.remove(name);
        arrays.reconciler().forget(name);
        outdated.set(true);
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Saves the mode of an array that has just been assembled, so that a restart cannot overtake the
   * next poll. If the record cannot be written now, the poll retries.
   */
  public void onAssembled(RunningArray array) throws InterruptedException {
    StoredRecord stored = recordsByName.get(array.name());
    if (stored == null || stored.record().withModeOf(array).equals(stored.record())) {
      return;
    }
    lock.lockInterruptibly();
    try {
      saveChanges(array);
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0}: cannot record the coherent mode yet; will retry: {1}",
          array.name(),
          e.getMessage());
    } finally {
      lock.unlock();
    }
  }

  /** Returns a notice if a remembered array will restart with other settings than it has now. */
  public Optional<String> settingsNotice(RunningArray array) {
    return Optional.ofNullable(recordsByName.get(array.name()))
        .map(StoredRecord::record)
        .filter(record -> record.uuid().equals(array.uuid()) && !configured.contains(array.name()))
        .flatMap(record -> record.differenceFrom(array))
        .map(setting ->
            "%1$s is remembered %2$s, and starts that way when a node restarts; to keep its current settings instead, run mirrorctl assemble %1$s --remember"
                .formatted(array.name(), setting));
  }

  private void synchronize() {
    if (closed || !lock.tryLock()) {
      return;
    }
    try {
      if (clusterStore.isPresent()) {
        clusterStore.get().watch(() -> outdated.set(true));
      }
      if (outdated.getAndSet(false)) {
        apply(load());
        loaded = true;
      }
      for (RunningArray array : arrays.all()) {
        saveChanges(array);
      }
    } catch (IOException e) {
      outdated.set(true);
      LOG.log(Level.DEBUG, "cannot update the remembered arrays; will retry", e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      lock.unlock();
    }
  }

  private Collection<StoredRecord> load() throws IOException {
    Map<String, StoredRecord> all = new TreeMap<>();
    for (NamedTextRecordStore store :
        Stream.<NamedTextRecordStore>concat(localStore.stream(), clusterStore.stream()).toList()) {
      store
          .readAll()
          .forEach((name, text) -> {
            if (VolumeRecordStore.isVolume(text)) {
              // A volume takes only the name of a forgotten array, whose record was missed here.
              Optional.ofNullable(recordsByName.get(name))
                  .filter(known -> known.store().equals(store))
                  .ifPresent(known ->
                      all.putIfAbsent(name, new StoredRecord(known.record().asForgotten(), store)));
              return;
            }
            try {
              all.merge(
                  name,
                  new StoredRecord(decode(name, text), store),
                  (localRecord, clusterRecord) ->
                      localRecord.record().forgotten() ? clusterRecord : localRecord);
            } catch (IOException e) {
              LOG.log(
                  Level.WARNING, "{0}; start the array with mirrorctl assemble", e.getMessage());
            }
          });
    }
    return all.values();
  }

  private void apply(Collection<StoredRecord> records) {
    for (StoredRecord stored : records) {
      if (stored.record().forgotten()) {
        recordsByName.remove(stored.record().name());
      } else {
        recordsByName.put(stored.record().name(), stored);
      }
    }
    // The scanner must know the disks before the first attempt to start an array.
    scanner.setRememberedDisks(
        recordsByName.values().stream()
            .flatMap(stored -> stored.record().disks().stream())
            .toList());
    for (StoredRecord stored : records) {
      if (stored.record().forgotten()) {
        arrays.reconciler().forget(stored.record().name());
      } else {
        arrays.reconciler().declare(stored.record().toDesiredArray());
      }
    }
  }

  /** Updates the record of a running array whose members, mode or bitmap have changed. */
  private void saveChanges(RunningArray array) throws IOException, InterruptedException {
    StoredRecord stored = recordsByName.get(array.name());
    if (stored == null || !stored.record().uuid().equals(array.uuid())) {
      return;
    }
    if (stored.store() instanceof ZooKeeperRecordStore
        && array.status().bitmapKind() != BitmapKind.CLUSTERED) {
      // The bitmap was converted, so other nodes must no longer start the array.
      if (localStore.isPresent()) {
        remember(array.name());
      } else {
        updateRecord(stored, RememberedArrayRecord::asForgotten);
        recordsByName.remove(array.name());
        arrays.reconciler().amend(array.name(), Optional.empty());
      }
      return;
    }
    var members = new Members(array.nonFaultyDisks(), array.status().degraded());
    if (!members.equals(recordedMembers.get(array.name()))
        || !stored.record().withModeOf(array).equals(stored.record())) {
      updateRecord(stored, record -> record.withDisksOf(array).withModeOf(array));
      recordedMembers.put(array.name(), members);
      outdated.set(true);
    }
  }

  private static void updateRecord(StoredRecord stored, UnaryOperator<RememberedArrayRecord> change)
      throws IOException {
    String name = stored.record().name();
    stored
        .store()
        .update(
            name,
            current ->
                VersionedJsonCodec.encode(
                    change.apply(
                        current.isPresent() ? decode(name, current.get()) : stored.record())));
  }

  private static RememberedArrayRecord decode(String name, String text) throws IOException {
    try {
      return VersionedJsonCodec.decode(text, RememberedArrayRecord.class);
    } catch (IOException e) {
      throw new IOException(
          "cannot read the record of the remembered array %s: %s".formatted(name, e.getMessage()),
          e);
    }
  }

  @Override
  public void close() {
    closed = true;
    Future<?> running = poll;
    if (running != null) {
      running.cancel(false);
    }
  }
}

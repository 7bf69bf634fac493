package io.mirrorctl.node.daemon.inventory;

import com.google.common.collect.Maps;
import com.google.common.io.MoreFiles;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.arrays.ArrayAutoAssembler;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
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
import java.util.function.BooleanSupplier;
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
 * <p>A record only tells the node which array and disks to search for. Assembly applies the same
 * checks as for a configured array, so an outdated record cannot start an array from stale disks.
 *
 * <p>Threading: any thread. ZooKeeper is read only after a record has changed.
 */
public final class RememberedArrays implements Closeable {
  private static final System.Logger LOG = System.getLogger(RememberedArrays.class.getName());
  private static final Duration POLL_INTERVAL = Duration.ofMillis(500);

  /** Stops an array on this node, unless a client depends on it. */
  @FunctionalInterface
  public interface Stopper {
    void stop(String array) throws IOException;
  }

  private record StoredRecord(RememberedArrayRecord record, NamedTextRecordStore store) {}

  private final Optional<NamedTextRecordStore> localStore;
  private final Optional<ZooKeeperRecordStore> clusterStore;
  private final Set<String> configured;
  private final RunningArrayRegistry arrays;
  private final ArrayAutoAssembler autoAssembler;
  private final MemberDiskScanner scanner;
  private final Stopper stopper;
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
  private volatile boolean closed;

  public RememberedArrays(
      NodeConfig config,
      Optional<ClusterMembership> membership,
      RunningArrayRegistry arrays,
      ArrayAutoAssembler autoAssembler,
      MemberDiskScanner scanner,
      Stopper stopper,
      Env env) {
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
    this.autoAssembler = autoAssembler;
    this.scanner = scanner;
    this.stopper = stopper;
    this.env = env;
  }

  /**
   * Starts the recorded arrays, and applies later changes to the records until this object is
   * closed.
   */
  public void start(BooleanSupplier cancelled) {
    reconcile(cancelled);
    poll = env.repeat("follow the remembered arrays", POLL_INTERVAL, () -> reconcile(() -> closed));
  }

  /** Returns the names of the arrays that this node will assemble at its next start. */
  public NodeRequest.Autostart.Names autostart() {
    return new NodeRequest.Autostart.Names(configured, Set.copyOf(recordsByName.keySet()));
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
    lock.lockInterruptibly();
    try {
      StoredRecord stored = recordsByName.get(name);
      if (stored == null) {
        stopper.stop(name);
        return;
      }
      Optional<String> host = arrays.isRunning(name) ? arrays.attachedBy(name) : Optional.empty();
      if (host.isPresent()) {
        throw ArrayException.refused(
            "%1$s is attached on %2$s; first run mirrorctl detach %1$s --forget there"
                .formatted(name, host.get()));
      }
      stopIfPresent(name);
      updateRecord(stored, RememberedArrayRecord::asForgotten);
      recordsByName.remove(name);
      outdated.set(true);
    } finally {
      lock.unlock();
    }
  }

  private void stopIfPresent(String name) throws IOException {
    if (arrays.isRunning(name)
        || autoAssembler.notRunningArrays().stream()
            .anyMatch(array -> array.array().equals(name))) {
      stopper.stop(name);
    }
  }

  private void reconcile(BooleanSupplier cancelled) {
    if (closed || !lock.tryLock()) {
      return;
    }
    try {
      if (clusterStore.isPresent()) {
        clusterStore.get().watch(() -> outdated.set(true));
      }
      if (outdated.getAndSet(false)) {
        apply(load(), cancelled);
      }
      recordMembers();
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
        Stream.concat(localStore.stream(), clusterStore.stream()).toList()) {
      store
          .readAll()
          .forEach((name, text) -> {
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

  private void apply(Collection<StoredRecord> records, BooleanSupplier cancelled)
      throws InterruptedException {
    List<WantedArray> added = new ArrayList<>();
    for (StoredRecord stored : records) {
      RememberedArrayRecord record = stored.record();
      StoredRecord previous =
          record.forgotten()
              ? recordsByName.remove(record.name())
              : recordsByName.put(record.name(), stored);
      boolean unchanged =
          previous != null && !record.forgotten() && previous.record().uuid().equals(record.uuid());
      if (unchanged || configured.contains(record.name())) {
        continue;
      }
      if (previous != null) {
        stopForgotten(previous.record());
      }
      if (!record.forgotten()) {
        added.add(record.toWantedArray());
      }
    }
    scanner.setRememberedDisks(
        recordsByName.values().stream()
            .flatMap(stored -> stored.record().disks().stream())
            .toList());
    autoAssembler.adopt(added, cancelled);
  }

  private void stopForgotten(RememberedArrayRecord record) {
    try {
      if (!arrays.isRunning(record.name())
          || arrays.find(record.name()).uuid().equals(record.uuid())) {
        stopIfPresent(record.name());
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0} was removed from the list of arrays to start automatically, but this node cannot stop it: {1}",
          record.name(),
          e.getMessage());
    }
  }

  private void recordMembers() throws IOException, InterruptedException {
    for (RunningArray array : arrays.all()) {
      StoredRecord stored = recordsByName.get(array.name());
      if (stored == null || !stored.record().uuid().equals(array.uuid())) {
        continue;
      }
      if (stored.store() instanceof ZooKeeperRecordStore
          && array.status().bitmapKind() != BitmapKind.CLUSTERED) {
        // The bitmap was converted, so other nodes must no longer start the array.
        if (localStore.isPresent()) {
          remember(array.name());
        } else {
          updateRecord(stored, RememberedArrayRecord::asForgotten);
          recordsByName.remove(array.name());
        }
        continue;
      }
      var members = new Members(array.nonFaultyDisks(), array.status().degraded());
      if (!members.equals(recordedMembers.get(array.name()))) {
        updateRecord(stored, record -> record.withDisksOf(array));
        recordedMembers.put(array.name(), members);
        outdated.set(true);
      }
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

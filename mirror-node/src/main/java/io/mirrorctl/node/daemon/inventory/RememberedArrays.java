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
 * The arrays that a node starts although its configuration does not list them. Shared arrays are
 * recorded in the cluster, and all nodes start them. Other arrays are recorded in the node's state
 * directory. A configured array takes precedence over a record of the same name.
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

  private record Stored(RememberedArrayRecord record, NamedTextRecordStore store) {}

  private final Optional<NamedTextRecordStore> local;
  private final Optional<ZooKeeperRecordStore> shared;
  private final Set<String> configured;
  private final RunningArrayRegistry arrays;
  private final ArrayAutoAssembler scans;
  private final MemberDiskScanner search;
  private final Stopper stopper;
  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final AtomicBoolean outdated = new AtomicBoolean(true);
  private final Map<String, Stored> known = new ConcurrentHashMap<>();

  /** The state of each array when its disks were last recorded. Guarded by {@link #lock}. */
  private final Map<String, Members> recorded = new HashMap<>();

  private record Members(List<String> disks, boolean degraded) {}

  private volatile @Nullable Future<?> poll;
  private volatile boolean closed;

  public RememberedArrays(
      NodeConfig config,
      Optional<ClusterMembership> membership,
      RunningArrayRegistry arrays,
      ArrayAutoAssembler scans,
      MemberDiskScanner search,
      Stopper stopper,
      Env env) {
    this.local =
        config
            .scan()
            .last()
            .map(file ->
                new FileRecordStore(
                    file.resolveSibling(MoreFiles.getNameWithoutExtension(file) + ".arrays")));
    this.shared = membership.map(cluster -> new ZooKeeperRecordStore(cluster, "remembered"));
    this.configured =
        Stream.concat(
                config.arrays().stream().map(NodeRequest.Assemble::array),
                config.scan().arrays().stream().map(WantedArray::name))
            .collect(Collectors.toSet());
    this.arrays = arrays;
    this.scans = scans;
    this.search = search;
    this.stopper = stopper;
    this.env = env;
  }

  /** Starts the recorded arrays, and applies later changes to the records until this object is closed. */
  public void start(BooleanSupplier cancelled) {
    reconcile(cancelled);
    poll = env.repeat("follow the remembered arrays", POLL_INTERVAL, () -> reconcile(() -> closed));
  }

  /** Returns the names of the arrays that this node will assemble at its next start. */
  public NodeRequest.Autostart.Names autostart() {
    return new NodeRequest.Autostart.Names(configured, Set.copyOf(known.keySet()));
  }

  /** Returns the names of the arrays that this node shares, or will share, with other nodes. */
  public Set<String> sharedNames() {
    Set<String> names =
        new TreeSet<>(
            Maps.filterValues(known, stored -> stored.store() instanceof ZooKeeperRecordStore)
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
            ? shared.orElseThrow()
            : local.orElseThrow(() ->
                ArrayException.failed(
                    "%s cannot be recorded for an automatic start, because the node has no state directory"
                        .formatted(name)));
    RememberedArrayRecord record = RememberedArrayRecord.of(array);
    lock.lockInterruptibly();
    try {
      Stored previous = known.get(name);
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
        change(previous, RememberedArrayRecord::asForgotten);
      }
      known.put(name, new Stored(record, store));
      outdated.set(true);
    } finally {
      lock.unlock();
    }
  }

  private static void checkReplaceable(RememberedArrayRecord current, RememberedArrayRecord next)
      throws IOException {
    if (!current.forgotten() && !current.uuid().equals(next.uuid())) {
      throw ArrayException.failed(
          "another array is remembered as %1$s; use another name, or first run mirrorctl stop %1$s --forget"
              .formatted(next.name()));
    }
  }

  /**
   * Stops an array on this node and marks its record as forgotten, which stops the array on the
   * other nodes too.
   */
  public void forget(String name) throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      Stored stored = known.get(name);
      if (stored == null) {
        stopper.stop(name);
        return;
      }
      Optional<String> host = arrays.runs(name) ? arrays.attachedBy(name) : Optional.empty();
      if (host.isPresent()) {
        throw ArrayException.refused(
            "%1$s is attached on %2$s; first run mirrorctl detach %1$s --forget there"
                .formatted(name, host.get()));
      }
      stopIfPresent(name);
      change(stored, RememberedArrayRecord::asForgotten);
      known.remove(name);
      outdated.set(true);
    } finally {
      lock.unlock();
    }
  }

  private void stopIfPresent(String name) throws IOException {
    if (arrays.runs(name)
        || scans.absent().stream().anyMatch(array -> array.array().equals(name))) {
      stopper.stop(name);
    }
  }

  private void reconcile(BooleanSupplier cancelled) {
    if (closed || !lock.tryLock()) {
      return;
    }
    try {
      if (shared.isPresent()) {
        shared.get().watch(() -> outdated.set(true));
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

  private Collection<Stored> load() throws IOException {
    Map<String, Stored> all = new TreeMap<>();
    for (NamedTextRecordStore store : Stream.concat(local.stream(), shared.stream()).toList()) {
      store
          .readAll()
          .forEach((name, text) -> {
            try {
              all.merge(
                  name,
                  new Stored(decode(name, text), store),
                  (own, clusters) -> own.record().forgotten() ? clusters : own);
            } catch (IOException e) {
              LOG.log(
                  Level.WARNING, "{0}; start the array with mirrorctl assemble", e.getMessage());
            }
          });
    }
    return all.values();
  }

  private void apply(Collection<Stored> records, BooleanSupplier cancelled)
      throws InterruptedException {
    List<WantedArray> added = new ArrayList<>();
    for (Stored stored : records) {
      RememberedArrayRecord record = stored.record();
      Stored previous =
          record.forgotten() ? known.remove(record.name()) : known.put(record.name(), stored);
      boolean unchanged =
          previous != null && !record.forgotten() && previous.record().uuid().equals(record.uuid());
      if (unchanged || configured.contains(record.name())) {
        continue;
      }
      if (previous != null) {
        stopForgotten(previous.record());
      }
      if (!record.forgotten()) {
        added.add(record.wanted());
      }
    }
    search.setRememberedDisks(
        known.values().stream().flatMap(stored -> stored.record().disks().stream()).toList());
    scans.adopt(added, cancelled);
  }

  private void stopForgotten(RememberedArrayRecord record) {
    try {
      if (!arrays.runs(record.name()) || arrays.find(record.name()).uuid().equals(record.uuid())) {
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
      Stored stored = known.get(array.name());
      if (stored == null || !stored.record().uuid().equals(array.uuid())) {
        continue;
      }
      if (stored.store() instanceof ZooKeeperRecordStore
          && array.status().bitmapKind() != BitmapKind.CLUSTERED) {
        // The bitmap was converted, so other nodes must no longer start the array.
        if (local.isPresent()) {
          remember(array.name());
        } else {
          change(stored, RememberedArrayRecord::asForgotten);
          known.remove(array.name());
        }
        continue;
      }
      var members = new Members(array.usedDisks(), array.status().degraded());
      if (!members.equals(recorded.get(array.name()))) {
        change(stored, record -> record.withDisksOf(array));
        recorded.put(array.name(), members);
        outdated.set(true);
      }
    }
  }

  private static void change(Stored stored, UnaryOperator<RememberedArrayRecord> change)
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

package io.mirrorctl.node.daemon.inventory;

import com.google.common.io.MoreFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.UnaryOperator;

/**
 * Stores the speed limits of {@code sync --remember} by array UUID, and applies them to the running
 * arrays. They are kept in ZooKeeper, or in the state directory of a node without a cluster.
 *
 * <p>Threading: any thread. The start of an array never waits for the store.
 */
public final class RememberedSyncLimits implements AutoCloseable {
  /** The name of the collection of records. */
  public static final String KIND = "sync-limits";

  private static final System.Logger LOG = System.getLogger(RememberedSyncLimits.class.getName());
  private static final Duration INTERVAL = Duration.ofSeconds(1);

  private final Optional<NamedTextRecordStore> store;
  private final RunningArrayRegistry arrays;
  private final Env env;
  private final AtomicLong changes = new AtomicLong(1);
  private final ReentrantLock lock = new ReentrantLock();

  /** Guarded by {@link #lock}. */
  private long changesRead;

  private volatile Map<String, SyncSpeed> limits = Map.of();
  private volatile Optional<Future<?>> periodic = Optional.empty();

  public RememberedSyncLimits(
      NodeConfig config,
      Optional<ClusterMembership> membership,
      RunningArrayRegistry arrays,
      Env env) {
    this.store =
        membership.isPresent()
            ? Optional.of(new ZooKeeperRecordStore(membership.get(), KIND))
            : localStore(config);
    this.arrays = arrays;
    this.env = env;
  }

  private static Optional<NamedTextRecordStore> localStore(NodeConfig config) {
    return config
        .scan()
        .last()
        .map(file ->
            new FileRecordStore(
                file.resolveSibling(MoreFiles.getNameWithoutExtension(file) + "." + KIND)));
  }

  /** Removes the record of a deleted array from the state directory. */
  public static void eraseLocal(NodeConfig config, UUID array) throws IOException {
    Optional<NamedTextRecordStore> files = localStore(config);
    if (files.isPresent()) {
      files.get().change(array.toString(), _ -> Optional.empty());
    }
  }

  /** Reads the records, and follows them. Call this method before the first array starts. */
  public void start() {
    if (store.isPresent()) {
      arrays.addStartListener(this::apply);
      poll();
      periodic = Optional.of(env.repeat("follow the sync limits", INTERVAL, this::poll));
    }
  }

  /** Changes the remembered limits of an array, which begin as the default ones. */
  public void remember(RunningArray array, UnaryOperator<SyncSpeed> change) throws IOException {
    change(
        array,
        current ->
            Optional.of(
                VersionedJsonCodec.encode(
                    change.apply(
                        current
                            .flatMap(text -> decode(array.name(), text))
                            .orElse(SyncSpeed.DEFAULT)))));
  }

  /** Returns an array to the default limits. */
  public void forget(RunningArray array) throws IOException {
    change(array, _ -> Optional.empty());
  }

  private void change(RunningArray array, ClusterTextRecordStore.Change change) throws IOException {
    if (store.isEmpty()) {
      throw new IOException(
          "this node cannot remember limits, because it has no state directory; set them without --remember or --forget");
    }
    store.get().change(array.uuid().toString(), change);
    changes.incrementAndGet();
    lock.lock();
    try {
      refresh();
      // Temporary limits end even if the record has not changed.
      array.sync().speed(array.rememberedSpeed().orElse(SyncSpeed.DEFAULT));
    } finally {
      lock.unlock();
    }
  }

  private void poll() {
    if (!lock.tryLock()) {
      return;
    }
    try {
      refresh();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot read the remembered sync limits: {0}", e.getMessage());
    } finally {
      lock.unlock();
    }
  }

  private void refresh() throws IOException {
    NamedTextRecordStore records = store.orElseThrow();
    if (records instanceof ZooKeeperRecordStore shared) {
      shared.watch(changes::incrementAndGet);
    }
    long seen = changes.get();
    if (seen != changesRead) {
      Map<String, SyncSpeed> read = new TreeMap<>();
      records
          .readAll()
          .forEach((uuid, text) -> decode(uuid, text).ifPresent(speed -> read.put(uuid, speed)));
      limits = read;
      changesRead = seen;
    }
    arrays.all().forEach(this::apply);
  }

  private void apply(RunningArray array) {
    array.rememberedSpeed(Optional.ofNullable(limits.get(array.uuid().toString())));
  }

  private static Optional<SyncSpeed> decode(String array, String text) {
    try {
      return Optional.of(VersionedJsonCodec.decode(text, SyncSpeed.class));
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "ignoring the remembered sync limits of array {0}: {1}; set them again with sync --remember",
          array,
          e.getMessage());
      return Optional.empty();
    }
  }

  @Override
  public void close() {
    periodic.ifPresent(task -> task.cancel(false));
  }
}

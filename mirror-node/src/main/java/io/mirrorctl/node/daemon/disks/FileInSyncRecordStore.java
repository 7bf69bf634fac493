package io.mirrorctl.node.daemon.disks;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.cluster.LocalInSyncRecordStore;
import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.block.StateFile.FailurePolicy;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.stream.Stream;

/**
 * Stores this node's copies of the cluster's in-sync records, which list the up-to-date members of
 * each array. The store keeps one file per array, next to the node's other state files. A full or
 * hung file system does not stop the array. A copy that cannot be replaced is deleted, because an
 * outdated copy could confirm a record that ZooKeeper has restored from a backup.
 */
public final class FileInSyncRecordStore implements LocalInSyncRecordStore {
  private static final System.Logger LOG = System.getLogger(FileInSyncRecordStore.class.getName());
  private static final Duration WRITE_TIMEOUT = Duration.ofSeconds(2);

  /**
   * The number of files that are written concurrently. The death of a host changes the records of
   * all arrays at once, and each array's I/O is paused until its record has been written.
   */
  private static final int WRITERS = 16;

  private final Optional<Path> directory;
  private final List<Executor> writers;
  private final Env env;

  /**
   * The latest in-sync record of each array. These records take precedence over the files, which
   * can be out of date. An empty value means that the array's record has been discarded.
   */
  private final Map<UUID, Optional<String>> latest = new ConcurrentHashMap<>();

  /**
   * Creates the store.
   *
   * @param stateFile the file of {@link LastKnownDisks}; without one, copies are kept only in
   *     memory
   */
  public FileInSyncRecordStore(Optional<Path> stateFile, Env env) {
    this.directory = stateFile.map(file -> file.resolveSibling(file.getFileName() + ".in-sync"));
    this.env = env;
    this.writers =
        Stream.generate(() -> MoreExecutors.newSequentialExecutor(env::ioWhenPossible))
            .limit(WRITERS)
            .toList();
  }

  @Override
  public void save(UUID array, String copy) {
    replace(array, Optional.of(copy));
  }

  @Override
  public void saveIfUnchanged(UUID array, Optional<String> expected, String copy) {
    // Without an entry, the expected copy came from the file, which has not been replaced since.
    Optional<String> next = Optional.of(copy);
    if (latest.putIfAbsent(array, next) == null || latest.replace(array, expected, next)) {
      persist(array, true);
    }
  }

  /**
   * Discards this node's copy of the record that lists an array's in-sync disks. Afterwards, this
   * node can no longer confirm that the cluster's copy of the record is up to date.
   */
  @Override
  public void discard(UUID array) {
    replace(array, Optional.empty());
  }

  private void replace(UUID array, Optional<String> copy) {
    persist(array, !copy.equals(latest.put(array, copy)));
  }

  /** Writes a changed copy. For an unchanged one, it waits for the write that may be in flight. */
  private void persist(UUID array, boolean changed) {
    if (directory.isEmpty()) {
      return;
    }
    StateFile file = file(directory.get(), array);
    Executor writer = writers.get(Math.floorMod(array.hashCode(), WRITERS));
    // Concurrent calls can queue their writes in either order, so each writes the latest copy.
    CompletableFuture<Void> written =
        CompletableFuture.runAsync(changed ? () -> write(file, load(array)) : () -> {}, writer);
    Await.atMost(written, WRITE_TIMEOUT, env);
    if (written.isDone()) {
      written.join();
    }
  }

  private static StateFile file(Path directory, UUID array) {
    return new StateFile(directory.resolve(array.toString()), FailurePolicy.DELETE_OLD);
  }

  private static void write(StateFile file, Optional<String> copy) {
    try {
      file.createDirectories();
      // The array does not wait for a slow write, so the outdated copy is deleted first.
      file.delete();
      if (copy.isPresent()) {
        file.write(copy.get());
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot write {0}: {1}; the array may need all its disks to start after an outage. Check the free space and permissions of that directory",
          file.path(),
          e.getMessage());
    }
  }

  @Override
  public Optional<String> load(UUID array) {
    Optional<String> known = latest.get(array);
    return known != null ? known : directory.flatMap(in -> read(file(in, array)));
  }

  private static Optional<String> read(StateFile file) {
    try {
      return file.read().filter(text -> text.length() < ClusterTextRecordStore.MAX_BYTES / 4);
    } catch (IOException damaged) {
      return Optional.empty();
    }
  }
}

package io.mirrorctl.node.daemon.disks;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.LocalInSyncRecordStore;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;

/**
 * Stores this node's copies of the cluster's in-sync records, which list the up-to-date members of
 * each array. The store keeps one file per array, next to the node's other state files. A full or
 * hung file system does not stop the array.
 */
public final class FileInSyncRecordStore implements LocalInSyncRecordStore {
  private static final System.Logger LOG = System.getLogger(FileInSyncRecordStore.class.getName());
  private static final Duration WRITE_TIMEOUT = Duration.ofSeconds(2);

  private final Optional<Path> directory;
  private final Executor writer;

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
    this.writer = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
  }

  @Override
  public void save(UUID array, String copy) {
    replace(array, Optional.of(copy));
  }

  /**
   * Discards this node's copy of the record that lists an array's in-sync disks. Afterwards, this
   * node can no longer confirm that the cluster's copy of the record is up to date.
   */
  public void discard(UUID array) {
    replace(array, Optional.empty());
  }

  private void replace(UUID array, Optional<String> copy) {
    if (copy.equals(latest.put(array, copy)) || directory.isEmpty()) {
      return;
    }
    Path file = directory.get().resolve(array.toString());
    CompletableFuture.runAsync(() -> write(file, copy), writer)
        .completeOnTimeout(null, WRITE_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS)
        .join();
  }

  private static void write(Path file, Optional<String> copy) {
    try {
      Files.createDirectories(file.getParent());
      // Delete first, because an outdated copy must not survive and deleting succeeds even on a
      // full file system.
      SizeLimitedFileIo.delete(file);
      if (copy.isPresent()) {
        SizeLimitedFileIo.replace(file, copy.get().getBytes(UTF_8));
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot write {0}: {1}; the array may need all its disks to start after an outage. Check the free space and permissions of that directory",
          file,
          e.getMessage());
    }
  }

  @Override
  public Optional<String> load(UUID array) {
    Optional<String> known = latest.get(array);
    return known != null ? known : directory.flatMap(in -> read(in.resolve(array.toString())));
  }

  private static Optional<String> read(Path file) {
    try {
      return Optional.of(SizeLimitedFileIo.readText(file))
          .filter(text -> text.length() < ClusterTextRecordStore.MAX_BYTES / 4);
    } catch (IOException missingOrDamaged) {
      return Optional.empty();
    }
  }
}

package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.readd.DiskFailureRecordStore;
import io.mirrorctl.node.daemon.disks.LastKnownDisks;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The failure records of the arrays that a node does not share.
 *
 * <p>Threading: any thread.
 */
final class LocalFailureRecords {
  private final Optional<Path> directory;
  private final Map<UUID, DiskFailureRecordStore> memoryStores = new ConcurrentHashMap<>();

  LocalFailureRecords(LastKnownDisks lastKnown) {
    this.directory =
        lastKnown.path().map(file -> file.resolveSibling(file.getFileName() + ".failures"));
  }

  /** Returns the store for one writable assembly of an array. */
  DiskFailureRecordStore open(UUID array) {
    Optional<Path> file = file(array);
    return file.isPresent()
        ? new DiskFailureFileStore(file)
        : memoryStores.computeIfAbsent(array, _ -> new DiskFailureFileStore(file));
  }

  /** Deletes the record of an array that no longer exists. */
  void erase(UUID array) throws IOException {
    memoryStores.remove(array);
    Optional<Path> file = file(array);
    if (file.isPresent()) {
      Files.deleteIfExists(file.get());
    }
  }

  private Optional<Path> file(UUID array) {
    return directory.map(in -> in.resolve(array.toString()));
  }
}

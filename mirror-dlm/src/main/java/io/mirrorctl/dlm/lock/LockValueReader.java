package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.Store;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** A reader of the value block of a lock. The caller need not be a member of the lockspace. */
public final class LockValueReader {
  private LockValueReader() {}

  /**
   * Reads a value block, or returns empty if the lock has no record. The result is at least as
   * recent as anything that this session has seen.
   */
  public static CompletableFuture<Optional<ValueBlock>> read(
      Store store, String lockspace, String resource) {
    return CachedStoreEntry.readOnce(
            store, new LockspaceZnodePaths(lockspace).resource(resource), LockRecordCodec::decode)
        .thenApply(record -> record.map(LockRecord::value));
  }
}

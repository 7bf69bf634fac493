package io.mirrorctl.dlm.record;

import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * Reads a record of a large collection again only after the store has reported its change.
 *
 * <p>A store reports a change or a reconnection before any later response. A result is therefore at
 * least as recent as the last response that the caller has received, such as that of {@link
 * ClusterTextRecordStore#names}.
 *
 * <p>Threading: any thread. No method blocks.
 */
public final class ClusterRecordCache {
  private final ClusterTextRecordStore records;
  private final Map<String, CompletableFuture<Optional<ClusterTextRecord>>> reads = new HashMap<>();

  ClusterRecordCache(ClusterTextRecordStore records) {
    this.records = records;
  }

  /** Works like {@link ClusterTextRecordStore#read}. */
  public synchronized CompletableFuture<Optional<ClusterTextRecord>> read(String name) {
    CompletableFuture<Optional<ClusterTextRecord>> read = reads.get(name);
    if (read == null || read.isCompletedExceptionally()) {
      read = records.read(name);
      reads.put(name, read);
    }
    return read.copy();
  }

  synchronized void forget(String name) {
    reads.remove(name);
  }

  synchronized void clear() {
    reads.clear();
  }
}

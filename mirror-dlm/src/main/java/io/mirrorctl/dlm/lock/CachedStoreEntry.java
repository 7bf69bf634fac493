package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.BinaryRecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * This node's cached copy of one store entry. The cache also tracks whether the copy may be stale.
 * Every change increments the entry's version, so counting change notifications gives a lower bound
 * for the stored version. The copy is stale if its version is below that bound. This node need not
 * reread the entry after committing a change itself, because the resulting version is known. If an
 * entry is deleted and recreated, its version starts again at 0; see {@link LockRecordCleaner}.
 */
final class CachedStoreEntry<T> {
  /** The version of an entry that does not exist. A newly created entry has version 0. */
  static final int ABSENT = EntryVersionArithmetic.NONE;

  /** A decoder for the stored bytes. */
  interface Decoder<T> {
    T decode(Bytes bytes) throws MalformedRecordException;
  }

  private final DefaultLockspace lockspace;
  private final String path;
  private final Decoder<T> decoder;
  private final T defaultContent;
  private final List<Runnable> readCallbacks = new ArrayList<>();
  private T content;
  private boolean wasRead;
  private int version = ABSENT;
  private int minVersion = ABSENT;
  private int invalidations;
  private int invalidationsRead;
  private int writes;
  private boolean reading;

  /**
   * Creates an empty cache for an entry.
   *
   * @param defaultContent the content that is assumed while the entry does not exist
   */
  CachedStoreEntry(DefaultLockspace lockspace, String path, Decoder<T> decoder, T defaultContent) {
    this.lockspace = lockspace;
    this.path = path;
    this.decoder = decoder;
    this.defaultContent = defaultContent;
    this.content = defaultContent;
  }

  /**
   * Reads an entry once. Fails with a {@link StoreException} on an error, or if the entry is
   * malformed.
   */
  static <T> CompletableFuture<Optional<T>> readOnce(Store store, String path, Decoder<T> decoder) {
    return store
        .read(path)
        .thenCompose(entry -> {
          try {
            return CompletableFuture.completedFuture(
                entry.isPresent()
                    ? Optional.of(decoder.decode(entry.get().data()))
                    : Optional.empty());
          } catch (MalformedRecordException e) {
            return CompletableFuture.failedFuture(new StoreException(path + ": " + e.getMessage()));
          }
        });
  }

  String path() {
    return path;
  }

  T content() {
    return content;
  }

  int version() {
    return version;
  }

  /** Returns whether the cached content reflects every known change. */
  boolean isFresh() {
    return wasRead
        && invalidationsRead == invalidations
        && !EntryVersionArithmetic.isBefore(version, minVersion);
  }

  boolean wasRead() {
    return wasRead;
  }

  /** Records that the store has reported a change to the entry. */
  void onChanged() {
    minVersion =
        EntryVersionArithmetic.next(
            EntryVersionArithmetic.isBefore(minVersion, version) ? version : minVersion);
  }

  /** Marks the copy as stale, because changes may have been missed. */
  void invalidate() {
    invalidations++;
  }

  /** Updates the cache with the content that this node has just committed. */
  void onCommitted(T next) {
    writes++;
    content = next;
    version = EntryVersionArithmetic.next(version);
    wasRead = true;
    invalidationsRead = invalidations;
  }

  /**
   * Returns an operation that writes the given data. The operation succeeds only if the entry still
   * has the cached version.
   */
  StoreOp writeOp(Bytes data) {
    return version == ABSENT
        ? new StoreOp.Create(path, data, StoreOp.Lifetime.PERSISTENT)
        : new StoreOp.Put(path, data, version);
  }

  /** Rereads the entry, and then runs the continuation. */
  void read(Runnable then) {
    readCallbacks.add(then);
    if (!reading) {
      reading = true;
      read(true);
    }
  }

  private void read(boolean mayRepeat) {
    int invalidationsBefore = invalidations;
    int writesBefore = writes;
    lockspace.onResult(
        lockspace.store().read(path),
        entry -> {
          applyRead(entry, writes != writesBefore);
          invalidationsRead = Math.max(invalidationsRead, invalidationsBefore);
          if (invalidationsRead != invalidations
              || (EntryVersionArithmetic.isBefore(version, minVersion) && mayRepeat)) {
            read(invalidationsRead != invalidations);
          } else {
            minVersion = version;
            reading = false;
            List<Runnable> ready = List.copyOf(readCallbacks);
            readCallbacks.clear();
            ready.forEach(Runnable::run);
          }
        });
  }

  private void applyRead(Optional<StoreEntry> entry, boolean mayBeOlder) {
    int found = entry.map(StoreEntry::version).orElse(ABSENT);
    if (mayBeOlder && EntryVersionArithmetic.isBefore(found, version)) {
      return;
    }
    try {
      content = entry.isPresent() ? decoder.decode(entry.get().data()) : defaultContent;
    } catch (MalformedRecordException e) {
      lockspace.halt(
          "%s, version %d: %s; it was written by another program or another version of this one"
              .formatted(path, found, e.getMessage()));
      return;
    }
    version = found;
    wasRead = true;
  }
}

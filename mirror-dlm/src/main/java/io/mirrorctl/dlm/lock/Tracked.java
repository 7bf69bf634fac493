package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.RecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Op;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.Versions;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * What this node knows of one entry, and whether that may be old. Each reported change raises the
 * lowest version that the entry can have; so one's own commits, whose versions one knows, cost no
 * read. An entry may be removed and made anew, and its version begins anew then: see {@link
 * LockRecordSweep}.
 */
final class Tracked<T> {
  /** Version of an entry that does not exist: what a creation makes out of it is 0. */
  static final int ABSENT = Versions.NONE;

  /** Makes sense of what is stored. */
  interface Decoder<T> {
    T decode(Bytes bytes) throws MalformedRecordException;
  }

  private final LockspaceMember member;
  private final String path;
  private final Decoder<T> decoder;
  private final T none;
  private final List<Runnable> waiting = new ArrayList<>();
  private T content;
  private boolean wasRead;
  private int version = ABSENT;
  private int atLeast = ABSENT;
  private int doubts;
  private int doubtsRead;
  private int writes;
  private boolean reading;

  /**
   * @param none what there is while the entry does not exist
   */
  Tracked(LockspaceMember member, String path, Decoder<T> decoder, T none) {
    this.member = member;
    this.path = path;
    this.decoder = decoder;
    this.none = none;
    this.content = none;
  }

  /** Reads an entry once; fails with a {@link StoreException}, also if it is malformed. */
  static <T> CompletableFuture<Optional<T>> once(Store store, String path, Decoder<T> decoder) {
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

  /** Whether nothing is known that the content does not show. */
  boolean isFresh() {
    return wasRead && doubtsRead == doubts && !Versions.isBefore(version, atLeast);
  }

  boolean wasRead() {
    return wasRead;
  }

  /** A change was reported. */
  void changed() {
    atLeast = Versions.next(Versions.isBefore(atLeast, version) ? version : atLeast);
  }

  /** Changes may have been missed. */
  void doubt() {
    doubts++;
  }

  /** This node's commit made it so. */
  void wrote(T next) {
    writes++;
    content = next;
    version = Versions.next(version);
    wasRead = true;
    doubtsRead = doubts;
  }

  /** What makes the entry this, if it is as it is known. */
  Op write(Bytes data) {
    return version == ABSENT
        ? new Op.Create(path, data, Op.Life.PERSISTENT)
        : new Op.Put(path, data, version);
  }

  /** Reads what is not known yet, then goes on. */
  void read(Runnable then) {
    waiting.add(then);
    if (!reading) {
      reading = true;
      read(true);
    }
  }

  private void read(boolean mayRepeat) {
    int doubtsBefore = doubts;
    int writesBefore = writes;
    member.answered(
        member.store().read(path),
        entry -> {
          take(entry, writes != writesBefore);
          doubtsRead = Math.max(doubtsRead, doubtsBefore);
          if (doubtsRead != doubts || (Versions.isBefore(version, atLeast) && mayRepeat)) {
            read(doubtsRead != doubts);
          } else {
            atLeast = version;
            reading = false;
            List<Runnable> ready = List.copyOf(waiting);
            waiting.clear();
            ready.forEach(Runnable::run);
          }
        });
  }

  private void take(Optional<Entry> entry, boolean mayBeOlder) {
    int found = entry.map(Entry::version).orElse(ABSENT);
    if (mayBeOlder && Versions.isBefore(found, version)) {
      return;
    }
    try {
      content = entry.isPresent() ? decoder.decode(entry.get().data()) : none;
    } catch (MalformedRecordException e) {
      member.halt(
          "%s, version %d: %s; it was written by another program or another version of this one"
              .formatted(path, found, e.getMessage()));
      return;
    }
    version = found;
    wasRead = true;
  }
}

package io.mirrorctl.cluster;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.ClusterPort.Work;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.WatchDepth;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.Executor;

/**
 * Keeps a voter's {@linkplain LocalInSyncCopy copies} of all in-sync records up to date, and
 * publishes them as votes. It also covers the arrays that the voter waits for or does not use.
 * Every voter that is up therefore learns of each change of members, and can later tell that
 * ZooKeeper has lost the change. The follower ends with its ZooKeeper session.
 *
 * <p>Threading: any thread. All work runs in sequence on the given executor.
 */
final class InSyncRecordFollower {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(InSyncRecordFollower.class);
  private static final String RECORDS = "/" + InSyncDiskRecordStore.KIND;
  private static final String ACTION = "following the records of in-sync disks";
  private static final int UUID_LENGTH = 36;

  /** A node or a witness. */
  @FunctionalInterface
  interface Voter {
    /** Publishes the voter's copy of an array's record. */
    void vote(UUID array) throws IOException;
  }

  private final Store store;
  private final LocalInSyncRecordStore copies;
  private final Voter voter;
  private final Executor sequence;

  InSyncRecordFollower(Store store, LocalInSyncRecordStore copies, Voter voter, Executor io) {
    this.store = store;
    this.copies = copies;
    this.voter = voter;
    this.sequence = MoreExecutors.newSequentialExecutor(io);
  }

  /** Starts to follow the records, and returns immediately. */
  void start() {
    store.onSession(event -> {
      if (event == SessionEvent.RECONNECTED) {
        schedule(this::readAll);
      }
    });
    watch(RECORDS, true);
    schedule(this::readAll);
  }

  /** Repeats the vote on an array whenever an entry below the path names that array. */
  void voteOnChangesOf(String path) {
    watch(path, false);
  }

  private void watch(String path, boolean isRecord) {
    schedule(() -> {
      var _ =
          Await.uninterruptibly(
              store.watch(
                  path, WatchDepth.SUBTREE, event -> schedule(() -> onChange(event, isRecord))),
              ACTION);
    });
  }

  private void onChange(StoreChangeEvent event, boolean isRecord) throws IOException {
    if (isRecord && event.kind() == StoreChangeEvent.Kind.DELETED) {
      // Only the deletion of a volume removes a record. Lost data causes no such event.
      arrayOf(event.path()).ifPresent(copies::discard);
    }
    read(event.path(), isRecord);
  }

  private void schedule(Work work) {
    sequence.execute(() -> {
      try {
        work.run();
      } catch (IOException e) {
        // The session has ended, and the next session has its own follower.
        LOG.log(Level.DEBUG, "{0}", e.getMessage());
      }
    });
  }

  private void readAll() throws IOException {
    for (String name : new TreeSet<>(Await.uninterruptibly(store.children(RECORDS), ACTION))) {
      schedule(() -> read(name, false));
    }
  }

  private void read(String entry, boolean wasJustWritten) throws IOException {
    Optional<UUID> array = arrayOf(entry);
    if (array.isEmpty()) {
      return;
    }
    // The copy is loaded first, so that the record is at least as recent as a copy that this node's
    // running array has saved.
    Optional<String> stored = copies.load(array.get());
    Optional<LocalInSyncCopy> copy = stored.flatMap(LocalInSyncCopy::decode);
    Optional<LocalInSyncCopy> next =
        readRecord(array.get())
            .flatMap(record -> LocalInSyncCopy.afterReading(copy, record, wasJustWritten));
    if (next.isPresent()) {
      if (!next.equals(copy)) {
        copies.saveIfUnchanged(array.get(), stored, next.get().encode());
      }
      voter.vote(array.get());
    }
  }

  private Optional<InSyncMembers> readRecord(UUID array) throws IOException {
    try {
      return Await.uninterruptibly(store.read(InSyncDiskRecordStore.path(array)), ACTION)
          .flatMap(ClusterTextRecordStore::textOf)
          .map(text -> InSyncDisksRecord.decode(text).members());
    } catch (IllegalArgumentException unreadable) {
      return Optional.empty();
    }
  }

  /** Returns the array whose UUID begins the last component of a path. */
  private static Optional<UUID> arrayOf(String path) {
    String name = path.substring(path.lastIndexOf('/') + 1);
    try {
      return Optional.of(UUID.fromString(name.substring(0, Math.min(name.length(), UUID_LENGTH))));
    } catch (IllegalArgumentException notAnArray) {
      return Optional.empty();
    }
  }
}

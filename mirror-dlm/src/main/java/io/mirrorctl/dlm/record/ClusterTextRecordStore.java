package io.mirrorctl.dlm.record;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.CommitResult.Reason;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StorePath;
import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Consumer;

/**
 * A collection of named text records that the nodes of a cluster share. All records in a collection
 * are of the same kind. Each record holds at most {@link #MAX_BYTES} bytes.
 *
 * <p>A change succeeds only if the record has the expected version and the writer is still in the
 * cluster. The record's version and the writer's membership are checked in the same commit.
 * Removing a record resets its version number, so a version check cannot distinguish a recreated
 * record from the original. To remove a record safely, a node must therefore hold a lock that
 * excludes other writers. {@link #update} derives a record's new text from its current text, and
 * repeats the change after a conflict. {@link #put} and {@link #remove} report the conflict
 * instead, for a caller that holds such a lock.
 *
 * <p>Threading: {@link #update} blocks and must not be called on the event loop. All other methods
 * may be called from any thread. The store completes its futures and reports changes on the node's
 * event loop. While the ZooKeeper servers are unreachable, all operations wait. Once the session is
 * lost, all operations fail with a {@link StoreException}.
 */
public final class ClusterTextRecordStore {
  /** The maximum size of a record's text, in bytes of UTF-8. */
  public static final int MAX_BYTES = 80 << 10;

  private static final String MAGIC = "mirrorctl-record 1 ";
  private static final Duration RETRY_DELAY = Duration.ofMillis(50);

  private final Lockspace.Node node;
  private final String parentPath;
  private final boolean overwritesUnreadable;

  /** The path of an entry without which {@link #update} creates no record. */
  private final Optional<String> prerequisite;

  /** A function that computes the new text of a record from its current text. */
  @FunctionalInterface
  public interface Change {
    /**
     * Returns the text to store. An empty argument or result means that the record does not exist,
     * so returning the argument leaves the record as it is, and returning empty removes it.
     *
     * <p>The function must be idempotent: if it receives a text that already contains its change,
     * it must not make the change again. After a lost response, the store cannot always determine
     * whether the change was committed before another node wrote the record.
     *
     * @throws IOException to end the update without a further write
     */
    Optional<String> apply(Optional<String> current) throws IOException;
  }

  /** A way to wait for the store's response. */
  private interface Waiter {
    <T> T await(Future<T> response) throws IOException;
  }

  /**
   * Creates an accessor for the records of one kind. Reading a record with a damaged or unknown
   * header fails with a {@link StoreException}.
   *
   * @param kind the name of the collection
   */
  public ClusterTextRecordStore(Lockspace.Node node, String kind) {
    this(node, kind, false, Optional.empty());
  }

  private ClusterTextRecordStore(
      Lockspace.Node node,
      String kind,
      boolean overwritesUnreadable,
      Optional<String> prerequisite) {
    this.node = node;
    this.parentPath = StorePath.checkEntry("/" + kind);
    this.overwritesUnreadable = overwritesUnreadable;
    this.prerequisite = prerequisite;
  }

  /**
   * Creates an accessor that reads a record with a damaged or unknown header as an empty text, so
   * that an update can replace it. Use it for records that are unsafe to leave out of date.
   */
  public static ClusterTextRecordStore overwritingUnreadable(Lockspace.Node node, String kind) {
    return new ClusterTextRecordStore(node, kind, true, Optional.empty());
  }

  /**
   * Creates an accessor whose {@link #update} creates a record only while the entry at the given
   * path exists, and otherwise does nothing. Whoever removes that entry first and the records
   * afterwards therefore leaves none behind.
   */
  public static ClusterTextRecordStore dependingOn(Lockspace.Node node, String kind, String path) {
    return new ClusterTextRecordStore(node, kind, false, Optional.of(path));
  }

  private String path(String name) {
    checkArgument(name.indexOf('/') < 0, "'%s' is not a valid record name", name);
    return StorePath.checkEntry(parentPath + "/" + name);
  }

  /** Returns the names of all records, in no particular order. */
  public CompletableFuture<List<String>> names() {
    return node.store().children(parentPath);
  }

  /** Reads a record. The result is empty if the record does not exist. */
  public CompletableFuture<Optional<ClusterTextRecord>> read(String name) {
    String path = path(name);
    return node.store()
        .read(path)
        .thenCompose(entry -> {
          try {
            return CompletableFuture.completedFuture(
                entry.isPresent() ? Optional.of(decode(path, entry.get())) : Optional.empty());
          } catch (StoreException e) {
            return CompletableFuture.failedFuture(e);
          }
        });
  }

  private ClusterTextRecord decode(String path, StoreEntry entry) throws StoreException {
    Optional<String> text = textOf(entry);
    if (text.isEmpty()) {
      if (overwritesUnreadable) {
        return new ClusterTextRecord("", entry.version());
      }
      throw new StoreException(
          StoreException.Kind.OTHER_FORMAT,
          "the record at %s was written by another version of this program; run the same release on all nodes"
              .formatted(path));
    }
    return new ClusterTextRecord(text.get(), entry.version());
  }

  /** Returns the text of the record in an entry, or empty if its header is damaged or unknown. */
  public static Optional<String> textOf(StoreEntry entry) {
    String text = entry.data().text();
    int end = text.indexOf('\n');
    return text.startsWith(MAGIC) && end >= 0
        ? Optional.of(text.substring(end + 1))
        : Optional.empty();
  }

  /**
   * Changes a record atomically. This method reads the record, applies the change, and starts over
   * if another writer has changed the record in the meantime. It blocks for as long as ZooKeeper is
   * unreachable. If it fails, the change might nevertheless have been committed.
   *
   * <p>A change that leaves the record as it is writes nothing. Such an update is only a read, so
   * it does not detect an ejection of which this node is still unaware.
   *
   * @param what the operation, with which error messages begin, such as "recording disk failures"
   * @throws NotMemberException if this node is no longer in the cluster
   * @throws IllegalArgumentException if the new text is too long
   */
  public void update(String name, String what, Change change) throws IOException {
    update(
        name,
        what,
        change,
        new Waiter() {
          @Override
          public <T> T await(Future<T> response) throws IOException {
            return Await.uninterruptibly(response, what);
          }
        });
  }

  /**
   * Changes a record like {@link #update(String, String, Change)}, but fails if the thread is
   * interrupted or a response takes longer than the timeout. The timeout uses the system clock, so
   * code that runs in simulations must not call this method.
   */
  public void update(String name, String what, Duration timeout, Change change) throws IOException {
    update(
        name,
        what,
        change,
        new Waiter() {
          @Override
          public <T> T await(Future<T> response) throws IOException {
            return Await.response(response, timeout, what);
          }
        });
  }

  private void update(String name, String what, Change change, Waiter waiter) throws IOException {
    while (true) {
      Optional<ClusterTextRecord> stored = waiter.await(read(name));
      Optional<String> current = stored.map(ClusterTextRecord::text);
      Optional<String> next = change.apply(current);
      if (next.equals(current)) {
        if (node.standing().end().isPresent()) {
          throw new NotMemberException(what);
        }
        return;
      }
      OptionalInt version = stored.stream().mapToInt(ClusterTextRecord::version).findFirst();
      List<StoreOp> checks = List.of();
      if (stored.isEmpty() && prerequisite.isPresent()) {
        Optional<StoreEntry> entry = waiter.await(node.store().read(prerequisite.get()));
        if (entry.isEmpty()) {
          return;
        }
        checks = List.of(new StoreOp.Check(prerequisite.get(), entry.get().version()));
      }
      RecordUpdateResult outcome =
          waiter.await(
              next.isPresent()
                  ? put(name, next.get(), version, checks)
                  : remove(name, version.getAsInt()));
      switch (outcome) {
        case RecordUpdateResult.Done _ -> {
          return;
        }
        case RecordUpdateResult.NotMember _ -> throw new NotMemberException(what);
        case RecordUpdateResult.VersionConflict _ -> {}
      }
    }
  }

  /**
   * Writes a record.
   *
   * @param expected the version to replace, or empty if the record must not exist yet
   * @throws IllegalArgumentException if the text is too long
   */
  public CompletableFuture<RecordUpdateResult> put(String name, String text, OptionalInt expected) {
    return put(name, text, expected, List.of());
  }

  private CompletableFuture<RecordUpdateResult> put(
      String name, String text, OptionalInt expected, List<StoreOp> checks) {
    int bytes = text.getBytes(StandardCharsets.UTF_8).length;
    checkArgument(
        bytes <= MAX_BYTES,
        "the record %s would have %s bytes, but at most %s are allowed",
        name,
        bytes,
        MAX_BYTES);
    String path = path(name);
    String uniquePrefix = MAGIC + node.env().randomUuid() + "\n";
    Bytes data = Bytes.utf8(uniquePrefix + text);
    StoreOp change =
        expected.isPresent()
            ? new StoreOp.Put(path, data, expected.getAsInt())
            : new StoreOp.Create(path, data, StoreOp.Lifetime.PERSISTENT);
    int nextVersion = EntryVersionArithmetic.next(expected.orElse(EntryVersionArithmetic.NONE));
    return new Commit(change, checks, nextVersion, uniquePrefix).run();
  }

  /** Removes a record if it has the expected version. */
  public CompletableFuture<RecordUpdateResult> remove(String name, int expected) {
    return new Commit(new StoreOp.Delete(path(name), expected), List.of(), expected, "").run();
  }

  /**
   * Registers a watch that runs a task whenever a record might have changed. The watch becomes
   * active when the returned future completes, and stays active until the caller closes the watch.
   */
  public CompletableFuture<StoreWatch> watch(Runnable task) {
    node.store()
        .onSession(event -> {
          if (event == SessionEvent.RECONNECTED) {
            task.run();
          }
        });
    return node.store().watch(parentPath, WatchDepth.SUBTREE, _ -> task.run());
  }

  /** Returns a cache of the records, which lasts as long as the session. */
  public CompletableFuture<ClusterRecordCache> newCache() {
    var cache = new ClusterRecordCache(this);
    node.store().onSession(_ -> cache.clear());
    return node.store()
        .watch(
            parentPath,
            WatchDepth.SUBTREE,
            event -> cache.forget(event.path().substring(event.path().lastIndexOf('/') + 1)))
        .thenApply(_ -> cache);
  }

  /** One change to a record, which is retried until its outcome is known. */
  private final class Commit {
    private final StoreOp change;
    private final List<StoreOp> checks;
    private final int nextVersion;
    private final String uniquePrefix;
    private final CompletableFuture<RecordUpdateResult> outcome = new CompletableFuture<>();

    /** Whether a response was lost, in which case the change might already have been committed. */
    private boolean mayBeCommitted;

    /**
     * Creates a change that has not been submitted yet.
     *
     * @param checks further conditions, whose failure counts as a version conflict
     * @param nextVersion the version that the change produces
     * @param uniquePrefix a prefix that uniquely identifies the data that this change writes
     */
    Commit(StoreOp change, List<StoreOp> checks, int nextVersion, String uniquePrefix) {
      this.change = change;
      this.checks = checks;
      this.nextVersion = nextVersion;
      this.uniquePrefix = uniquePrefix;
    }

    CompletableFuture<RecordUpdateResult> run() {
      submit();
      return outcome;
    }

    private void submit() {
      List<StoreOp> ops = new ArrayList<>(List.of(node.standing().check(), change));
      ops.addAll(checks);
      commit(ops, this::onCommitResult);
    }

    private void commit(List<StoreOp> ops, Consumer<CommitResult> then) {
      BackgroundTasks.onCompletion(
          node.store().commit(ops),
          (result, failure) -> {
            if (failure == null) {
              then.accept(result);
            } else if (OutcomeUnknownException.isCauseOf(failure)) {
              // Retry the commit. Once the retry has received its response, the first attempt can
              // no longer take effect.
              mayBeCommitted = true;
              var _ = node.loop().after(RETRY_DELAY, this::submit);
            } else {
              outcome.completeExceptionally(failure);
            }
          });
    }

    private void onCommitResult(CommitResult result) {
      switch (result) {
        case CommitResult.Committed _ -> outcome.complete(new RecordUpdateResult.Done(nextVersion));
        case CommitResult.Refused(int index, Reason reason) -> {
          if (mayBeCommitted) {
            checkAlreadyCommitted(index, reason);
          } else {
            onRefused(index, reason);
          }
        }
      }
    }

    private void onRefused(int index, Reason reason) {
      if (index == 0) {
        node.standing()
            .membershipRevoked("a change of record %s was refused".formatted(change.path()));
        outcome.complete(new RecordUpdateResult.NotMember());
      } else if (index == 1 && reason == Reason.NO_ENTRY && change instanceof StoreOp.Create) {
        createParent();
      } else {
        outcome.complete(new RecordUpdateResult.VersionConflict());
      }
    }

    /**
     * Creates the collection's parent entry, which must exist before the first record can be
     * stored. It is harmless if another node creates the entry concurrently.
     */
    private void createParent() {
      commit(
          List.of(
              node.standing().check(),
              new StoreOp.Create(parentPath, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT)),
          _ -> submit());
    }

    /**
     * Checks whether an earlier attempt already stored the change. If an attempt succeeds but its
     * response is lost, the store rejects the retry. A rejection therefore does not prove that the
     * change failed.
     */
    private void checkAlreadyCommitted(int index, Reason reason) {
      BackgroundTasks.onCompletion(
          node.store().read(change.path()),
          (entry, failure) -> {
            if (failure != null) {
              outcome.completeExceptionally(failure);
            } else if (isReflectedIn(entry)) {
              outcome.complete(new RecordUpdateResult.Done(nextVersion));
            } else {
              onRefused(index, reason);
            }
          });
    }

    private boolean isReflectedIn(Optional<StoreEntry> entry) {
      return change instanceof StoreOp.Delete
          ? entry.isEmpty()
          : entry.filter(now -> now.data().text().startsWith(uniquePrefix)).isPresent();
    }
  }
}

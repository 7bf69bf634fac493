package io.mirrorctl.dlm.record;

import static com.google.common.base.Preconditions.checkArgument;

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
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * A collection of named text records that the nodes of a cluster share. All records in a collection
 * are of the same kind. Each record holds at most {@link #MAX_BYTES} bytes.
 *
 * <p>A change succeeds only if the record has the expected version and the writer is still in the
 * cluster. The record's version and the writer's membership are checked in the same commit.
 * Removing a record resets its version number, so a version check cannot distinguish a recreated
 * record from the original. To remove a record safely, a node must therefore hold a lock that
 * excludes other writers.
 *
 * <p>Threading: methods may be called from any thread. The store completes its futures and reports
 * changes on the node's event loop. While the ZooKeeper servers are unreachable, all operations
 * wait. Once the session is lost, all operations fail with a {@link StoreException}.
 */
public final class ClusterTextRecordStore {
  /** The maximum size of a record's text, in bytes of UTF-8. */
  public static final int MAX_BYTES = 80 << 10;

  private static final String MAGIC = "mirrorctl-record 1 ";
  private static final Duration RETRY_DELAY = Duration.ofMillis(50);

  private final Lockspace.Node node;
  private final String parentPath;

  /**
   * Creates an accessor for the records of one kind.
   *
   * @param kind the name of the collection
   */
  public ClusterTextRecordStore(Lockspace.Node node, String kind) {
    this.node = node;
    this.parentPath = StorePath.checkEntry("/" + kind);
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

  private static ClusterTextRecord decode(String path, StoreEntry entry) throws StoreException {
    String text = entry.data().text();
    int end = text.indexOf('\n');
    if (!text.startsWith(MAGIC) || end < 0) {
      throw new StoreException(
          StoreException.Kind.OTHER_FORMAT,
          "the record at %s was written by another version of this program; run the same release on all nodes"
              .formatted(path));
    }
    return new ClusterTextRecord(text.substring(end + 1), entry.version());
  }

  /**
   * Writes a record.
   *
   * @param expected the version to replace, or empty if the record must not exist yet
   * @throws IllegalArgumentException if the text is too long
   */
  public CompletableFuture<RecordUpdateResult> put(String name, String text, OptionalInt expected) {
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
    return new Commit(change, nextVersion, uniquePrefix).run();
  }

  /** Removes a record if it has the expected version. */
  public CompletableFuture<RecordUpdateResult> remove(String name, int expected) {
    return new Commit(new StoreOp.Delete(path(name), expected), expected, "").run();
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

  /** One change to a record, which is retried until its outcome is known. */
  private final class Commit {
    private final StoreOp change;
    private final int nextVersion;
    private final String uniquePrefix;
    private final CompletableFuture<RecordUpdateResult> outcome = new CompletableFuture<>();

    /** Whether a response was lost, in which case the change might already have been committed. */
    private boolean mayBeCommitted;

    /**
     * Creates a change that has not been submitted yet.
     *
     * @param nextVersion the version that the change produces
     * @param uniquePrefix a prefix that uniquely identifies the data that this change writes
     */
    Commit(StoreOp change, int nextVersion, String uniquePrefix) {
      this.change = change;
      this.nextVersion = nextVersion;
      this.uniquePrefix = uniquePrefix;
    }

    CompletableFuture<RecordUpdateResult> run() {
      submit();
      return outcome;
    }

    private void submit() {
      commit(List.of(node.standing().check(), change), this::onCommitResult);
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
      } else if (reason == Reason.NO_ENTRY && change instanceof StoreOp.Create) {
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

package io.mirrorctl.dlm.store;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * A small tree of versioned entries that several nodes share, accessed through one session of this
 * node. Paths are absolute, such as {@code /a/b} (see {@link StorePath}). The implementation
 * decides how paths map to locations below its own root.
 *
 * <p>The commits of all sessions are totally ordered. A session sees commits in that order, but
 * possibly with a delay. A read may miss recent commits of other sessions. A read always reflects
 * the session's own commits, and every commit that the session has already seen in a response or
 * change notification.
 *
 * <p>An instance represents one session. When the session is lost, all requests in flight and all
 * later requests fail with {@link SessionLostException}. A new session requires a new instance.
 *
 * <p>Threading: methods may be called from any thread. Futures complete, and changes and session
 * events are reported, on the store's event loop. Responses and notifications are delivered in the
 * order in which they arrived from the servers. A change is reported before the response to any
 * read that saw it, and before the response to any later commit. A change made by this session's
 * own commit is reported before the response to that commit.
 */
public interface Store extends AutoCloseable {
  /**
   * The maximum size of a commit, counting paths, data, and {@link #PART_BYTES} for each operation.
   * ZooKeeper servers close the connection at 1,048,575 bytes, unless their {@code jute.maxbuffer}
   * is larger.
   */
  int COMMIT_BYTES = 1_000_000;

  /**
   * The overhead that is counted for each operation of a commit, in addition to its path and data.
   */
  int PART_BYTES = 200;

  /** Returns the ID of this session, which the servers never reuse. */
  long sessionId();

  /**
   * Returns how long the servers wait for a heartbeat before they expire the session. The result is
   * the negotiated timeout, which may differ from the requested timeout.
   */
  Duration sessionTimeout();

  /**
   * Reads an entry. The result is empty if the entry does not exist. The store retries the read
   * after a lost connection, so the read fails only if the session is lost.
   */
  CompletableFuture<Optional<StoreEntry>> read(String path);

  /**
   * Returns the names of the direct children of the path, in no particular order. The list is also
   * empty if the entry does not exist.
   */
  CompletableFuture<List<String>> children(String path);

  /**
   * Applies the operations atomically, as one commit. The store never retries a commit. If the
   * connection is lost before the response arrives, the future fails with {@link
   * OutcomeUnknownException}. To learn the outcome, the caller reads the entries after the session
   * has {@link SessionEvent#RECONNECTED}; by then, the commit has either been applied or never will
   * be. A commit that is requested while the connection is down fails immediately, also with {@code
   * OutcomeUnknownException}.
   *
   * <p>An operation may depend on earlier operations in the list. For example, if an entry is put
   * twice, its version has advanced by one between the two operations.
   *
   * @param ops at least one operation
   * @throws IllegalArgumentException if there is no operation, an operation has the version {@link
   *     EntryVersionArithmetic#NONE}, or the total size exceeds {@link #COMMIT_BYTES}
   */
  CompletableFuture<CommitResult> commit(List<StoreOp> ops);

  /**
   * Reports every future commit that creates, changes or deletes the entry at the path or, with
   * {@link WatchDepth#SUBTREE}, any entry below it. Earlier commits that this session had not yet
   * seen may be reported too. Changes made while the connection was down are not reported. After
   * {@link SessionEvent#RECONNECTED} the watch is active again, and its owner must reread the
   * entries that it depends on.
   *
   * @return a future that completes once no later commit can be missed
   */
  CompletableFuture<StoreWatch> watch(
      String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange);

  /** Registers a listener for all future session events. */
  void onSession(Consumer<SessionEvent> listener);

  /**
   * Returns the operation counts of this session so far. This method may be called from any thread.
   */
  StoreCounts counts();

  /**
   * Ends the session, which deletes its ephemeral entries, and returns immediately. If the servers
   * are unreachable, they end the session when it times out. No further session events are
   * reported.
   */
  @Override
  void close();
}

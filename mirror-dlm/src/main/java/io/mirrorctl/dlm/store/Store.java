package io.mirrorctl.dlm.store;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * A small tree of versioned entries that several nodes share. This node accesses the tree through
 * one session. Paths are absolute, such as {@code /a/b} (see {@link StorePath}). The implementation
 * decides how paths map to locations below its own root.
 *
 * <p>The commits of all sessions are totally ordered. Every session sees the commits in the same
 * order, but possibly with a delay. A read might miss recent commits of other sessions. A read
 * always reflects the session's own commits. Once a session has learned of a commit from a response
 * or notification, all its later reads reflect that commit.
 *
 * <p>An instance represents one session. When the session is lost, all requests in flight and all
 * later requests fail with {@link SessionLostException}. A new session requires a new instance.
 *
 * <p>Threading: methods may be called from any thread. The store's event loop completes the futures
 * and reports changes and session events. Responses and notifications are delivered in the order in
 * which they arrived from the servers. The notification of a change arrives before the result of
 * any read that sees the change. It also arrives before the result of any later commit. If this
 * session made the change, the notification arrives even before the result of the commit that made
 * it.
 */
public interface Store extends AutoCloseable {
  /**
   * The maximum size of a commit in bytes. The size includes the paths, the data, and {@link
   * #PART_BYTES} for each operation. A ZooKeeper server closes the connection if a request exceeds
   * its {@code jute.maxbuffer} setting, which defaults to 1,048,575 bytes.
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
   * Returns the names of the direct children of the path, in no particular order. The list is empty
   * if the entry has no children or does not exist.
   */
  CompletableFuture<List<String>> children(String path);

  /**
   * Applies the operations atomically, as one commit. The store never retries a commit. If the
   * connection is lost before the response arrives, the future fails with {@link
   * OutcomeUnknownException}. To find out whether a commit was applied, the caller waits for {@link
   * SessionEvent#RECONNECTED} and reads the entries. Once the session has reconnected, the outcome
   * is final: a commit that has not been applied by then never will be. If the connection is
   * already down, a commit fails immediately with {@code OutcomeUnknownException}.
   *
   * <p>An operation is allowed to depend on earlier operations in the list. For example, if the
   * list writes the same entry twice, the second write must expect the version that the first write
   * produces.
   *
   * @param ops at least one operation
   * @throws IllegalArgumentException if there is no operation, an operation has the version {@link
   *     EntryVersionArithmetic#NONE}, or the total size exceeds {@link #COMMIT_BYTES}
   */
  CompletableFuture<CommitResult> commit(List<StoreOp> ops);

  /**
   * Reports every future commit that creates, changes or deletes the entry at the path. With {@link
   * WatchDepth#SUBTREE}, the watch also covers all entries below the path. The watch might also
   * report earlier commits if this session had not seen them yet. Changes made during a connection
   * outage are not reported. After {@link SessionEvent#RECONNECTED}, the watch is active again, and
   * the caller must reread the entries that it depends on.
   *
   * @return a future that completes when the watch is active, so that it cannot miss any later
   *     commit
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

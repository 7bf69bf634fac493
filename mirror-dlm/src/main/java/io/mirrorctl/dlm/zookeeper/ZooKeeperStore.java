package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreCounts;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StorePath;
import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.OpResult;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher.Event.EventType;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.Stat;

/**
 * A {@link Store} that is backed by one ZooKeeper session.
 *
 * <p>Reads are retried after a lost connection; commits never are. After a lost connection, the
 * store first sends a barrier, which is a commit that changes nothing. {@link
 * SessionEvent#RECONNECTED} is reported when the barrier's response arrives. From then on, a read
 * sees all earlier commits of all sessions. The outcome of this session's earlier requests is also
 * final: a request that has not been applied by then never will be. ZooKeeper's {@code sync} cannot
 * replace the barrier, because a read after {@code sync} can miss commits during a leader change.
 *
 * <p>The guarantees of {@link Store} rest on the following properties of ZooKeeper.
 *
 * <ul>
 *   <li>Every commit passes through the leader's log, even a commit that fails. A commit is
 *       therefore answered only after all earlier changes have been applied.
 *   <li>On one connection, a server sends watch events before later responses.
 *   <li>A server refuses a session that has already seen newer data than the server has. A session
 *       therefore never sees the znode tree return to an older state.
 *   <li>The leader refuses requests from sessions that have ended. After a session has moved to
 *       another server, the leader also refuses any of the session's requests that arrive through
 *       the old server.
 *   <li>After reconnecting, the client registers its watches again before it sends anything else.
 * </ul>
 *
 * <p>Threading: all state is confined to the event loop. A request from another thread is first
 * passed to the loop. Responses and events from the servers pass through ZooKeeper's single event
 * thread and reach the loop in the same order.
 */
public final class ZooKeeperStore implements Store {
  private enum State {
    /** There is no connection, or the new connection has not delivered a response yet. */
    SUSPENDED,
    CONNECTED,
    ENDED
  }

  /**
   * The number of retries of a throttled request per session timeout. The delay before each retry
   * is the session timeout divided by this value.
   */
  private static final int RETRIES_PER_SESSION_TIMEOUT = 20;

  private final ZooKeeperSessionHandle connection;
  private final ZooKeeper session;
  private final RootZnode root;
  private final Function<String, List<ACL>> aclProvider;
  private final Loop loop;
  private final ZooKeeperWatchRegistry watches;
  private final CompletableFuture<ZooKeeperStore> opened = new CompletableFuture<>();
  private final List<Consumer<SessionEvent>> listeners = new CopyOnWriteArrayList<>();
  private final Set<PendingRequest<?>> commits = new LinkedHashSet<>();
  private final Map<PendingRequest<?>, Runnable> reads = new LinkedHashMap<>();
  private volatile State state = State.SUSPENDED;
  private boolean closed;

  /**
   * The sequence number of the most recent barrier (an empty commit). Responses to older barriers
   * are ignored, because they say nothing about requests that were sent later.
   */
  private int lastBarrier;

  private volatile StoreCounts counts = StoreCounts.NONE;

  /**
   * Opens a session without blocking.
   *
   * @param loop the event loop on which all results and events are delivered
   * @return a future for the store. It fails with a {@link StoreException} whose kind and message
   *     identify the problem. The possible problems are unreachable servers, a lack of quorum, a
   *     rejected user or certificate, and a root that is not a mirrorctl store.
   */
  public static CompletableFuture<ZooKeeperStore> connect(ZooKeeperOptions options, Loop loop) {
    return ZooKeeperConnector.start(options, false, loop);
  }

  /**
   * Works like {@link #connect}, but also restricts the root and all its entries to the client's
   * user, if they are open to everyone. A client without a user of its own uses the password of an
   * {@link EmbeddedZooKeeper}, and restricts nothing if it finds none.
   */
  public static CompletableFuture<ZooKeeperStore> connectRestricting(
      ZooKeeperOptions options, Loop loop) {
    return ZooKeeperConnector.start(options, true, loop);
  }

  ZooKeeperStore(
      ZooKeeperSessionHandle connection,
      RootZnode root,
      Function<String, List<ACL>> aclProvider,
      Loop loop) {
    this.connection = connection;
    this.session = connection.session();
    this.root = root;
    this.aclProvider = aclProvider;
    this.loop = loop;
    this.watches = new ZooKeeperWatchRegistry(connection, root, loop);
  }

  /**
   * Returns a future that completes on the event loop once the servers have responded to the
   * store's initial commit.
   */
  CompletableFuture<ZooKeeperStore> open() {
    connection.setEventListener(event -> loop.execute(() -> onEvent(event)));
    loop.execute(this::sendBarrier);
    return opened;
  }

  @Override
  public long sessionId() {
    return session.getSessionId();
  }

  @Override
  public Duration sessionTimeout() {
    return Duration.ofMillis(session.getSessionTimeout());
  }

  /** Returns the ZooKeeper client, for tests that make the servers expire the session. */
  ZooKeeper session() {
    return session;
  }

  @Override
  public StoreCounts counts() {
    return counts;
  }

  /**
   * Restricts all entries to the current credentials of this session. This method blocks, and must
   * not run on the event loop. It is not API.
   */
  public void restrictEntries() throws IOException, InterruptedException {
    try {
      new RootAccess(session, root.path()).restrict();
    } catch (KeeperException e) {
      throw new IOException(
          "the ACL of %s cannot be changed: %s"
              .formatted(e.getPath(), EnsembleDiagnosis.describe(e)),
          e);
    }
  }

  private void count(long commits, long reads, long changes) {
    counts = counts.plus(new StoreCounts(commits, reads, changes));
  }

  @Override
  public void onSession(Consumer<SessionEvent> listener) {
    listeners.add(listener);
  }

  // Requests

  @Override
  public CompletableFuture<Optional<StoreEntry>> read(String path) {
    String znode = root.znode(StorePath.checkEntry(path));
    var pending = new PendingRequest<Optional<StoreEntry>>("read of " + path);
    return submitWithRetry(pending, 1, () -> read(znode, pending));
  }

  private void read(String znode, PendingRequest<Optional<StoreEntry>> pending) {
    session.getData(
        znode,
        false,
        (code, _, _, data, stat) -> {
          if (code == Code.OK.intValue() && stat.getVersion() == EntryVersionArithmetic.NONE) {
            advanceAndRead(znode, data, pending);
          } else {
            pending.onReadResponse(code, Optional.empty(), () -> Optional.of(entry(data, stat)));
          }
        },
        null);
  }

  /**
   * Advances a znode from version -1 to version 0 and reads it again. Another program may have left
   * the znode at version -1. A commit cannot check for version -1, because ZooKeeper treats -1 as
   * "any version".
   */
  private void advanceAndRead(
      String znode, byte[] data, PendingRequest<Optional<StoreEntry>> pending) {
    connection.commit(
        ZooKeeperOpTranslator.advanceToZero(znode, data),
        (code, _, _) -> {
          switch (Code.get(code)) {
            case OK, BADVERSION, NONODE -> read(znode, pending);
            case null, default -> pending.onError(code);
          }
        });
  }

  private static StoreEntry entry(byte[] data, Stat stat) {
    Bytes content = data == null ? Bytes.EMPTY : Bytes.of(data);
    return new StoreEntry(content, stat.getVersion(), stat.getEphemeralOwner());
  }

  @Override
  public CompletableFuture<List<String>> children(String path) {
    String znode = root.znode(StorePath.checkPath(path));
    var pending = new PendingRequest<List<String>>("children of " + path);
    return submitWithRetry(
        pending,
        1,
        () ->
            session.getChildren(
                znode,
                false,
                (int code, String _, Object _, List<String> names) ->
                    pending.onReadResponse(code, List.of(), () -> List.copyOf(names)),
                null));
  }

  @Override
  public CompletableFuture<StoreWatch> watch(
      String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
    StorePath.checkPath(path);
    var watch = new RegisteredWatch(path, depth, onChange);
    var pending = new PendingRequest<StoreWatch>("watch on " + path);
    loop.hop(() -> watches.add(path, depth, watch.listener));
    return submitWithRetry(
        pending,
        0,
        () ->
            watches.register(
                path, depth, (code, _, _) -> pending.onReadResponse(code, watch, () -> watch)));
  }

  private final class RegisteredWatch implements StoreWatch {
    private final String path;
    private final WatchDepth depth;
    private final Consumer<StoreChangeEvent> onChange;
    private final Consumer<StoreChangeEvent> listener = this::deliver;
    private volatile boolean removed;

    RegisteredWatch(String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
      this.path = path;
      this.depth = depth;
      this.onChange = onChange;
    }

    private void deliver(StoreChangeEvent change) {
      if (!removed && !closed) {
        count(0, 0, 1);
        onChange.accept(change);
      }
    }

    @Override
    public void close() {
      removed = true;
      loop.hop(() -> watches.remove(path, depth, listener));
    }
  }

  private <T> CompletableFuture<T> submitWithRetry(
      PendingRequest<T> pending, int readCount, Runnable request) {
    return pending.submit(() -> {
      count(0, readCount, 0);
      if (state == State.ENDED) {
        pending.fail(sessionLostException(pending.description));
      } else {
        reads.put(pending, request);
        if (state == State.CONNECTED) {
          request.run();
        }
      }
    });
  }

  @Override
  public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
    List<StoreOp> checkedOps = StoreOp.checked(ops);
    var pending = new PendingRequest<CommitResult>("commit on " + checkedOps.getFirst().path());
    return pending.submit(() -> {
      count(1, 0, 0);
      switch (state) {
        case ENDED -> pending.fail(sessionLostException(pending.description));
        case SUSPENDED -> pending.fail(outcomeUnknownException(pending.description));
        case CONNECTED -> {
          commits.add(pending);
          connection.commit(
              ZooKeeperOpTranslator.toZooKeeper(checkedOps, root, aclProvider),
              (code, zxid, results) -> onCommitResponse(pending, code, zxid, results));
        }
      }
    });
  }

  private void onCommitResponse(
      PendingRequest<CommitResult> pending, int code, long zxid, List<OpResult> results) {
    if (code == Code.OK.intValue()) {
      pending.complete(new CommitResult.Committed(zxid));
    } else {
      Optional.ofNullable(results)
          .flatMap(ZooKeeperOpTranslator::refusal)
          .ifPresentOrElse(pending::complete, () -> pending.onError(code));
    }
  }

  /** A request that is waiting for its response. The response may arrive on any thread. */
  private final class PendingRequest<T> {
    private final String description;
    private final CompletableFuture<T> future = new CompletableFuture<>();

    PendingRequest(String description) {
      this.description = description;
    }

    CompletableFuture<T> submit(Runnable start) {
      if (state == State.ENDED && !loop.isCurrent()) {
        // The event loop may be closed as well.
        future.completeExceptionally(sessionLostException(description));
      } else {
        loop.hop(start);
      }
      return future;
    }

    void onReadResponse(int code, T absent, Supplier<T> present) {
      switch (Code.get(code)) {
        case OK -> complete(present.get());
        case NONODE -> complete(absent);
        case null, default -> onError(code);
      }
    }

    void complete(T result) {
      loop.execute(() -> {
        if (removeIfPending()) {
          future.complete(result);
        }
      });
    }

    /**
     * Handles a ZooKeeper error code, which means that the request either failed or received no
     * response.
     */
    void onError(int code) {
      loop.execute(() -> {
        switch (Code.get(code)) {
          case CONNECTIONLOSS -> suspend();
          case THROTTLEDOP -> onThrottled();
          case SESSIONEXPIRED, SESSIONMOVED, AUTHFAILED, SESSIONCLOSEDREQUIRESASLAUTH ->
              onSessionLost();
          case NOAUTH ->
              failIfPending(Kind.USER_REFUSED, "refused: the znode has another owner", null);
          case null -> failIfPending(Kind.OTHER, "failed with code " + code, null);
          default -> {
            KeeperException cause = KeeperException.create(Code.get(code));
            failIfPending(Kind.OTHER, "failed: " + EnsembleDiagnosis.describe(cause), cause);
          }
        }
      });
    }

    /** Handles a request that the servers rejected because they are overloaded. */
    private void onThrottled() {
      Runnable read = reads.get(this);
      if (read == null) {
        suspend(); // Later commits may have been applied, so this commit cannot simply be resent.
        sendBarrierLater();
      } else {
        scheduleRetry(() -> {
          if (state == State.CONNECTED && reads.containsKey(this)) {
            read.run();
          }
        });
      }
    }

    private void failIfPending(Kind kind, String detail, Throwable cause) {
      if (removeIfPending()) {
        future.completeExceptionally(
            new StoreException(
                kind, "%s below %s %s".formatted(description, root.path(), detail), cause));
      }
    }

    private boolean removeIfPending() {
      return reads.remove(this) != null || commits.remove(this);
    }

    /**
     * Fails the request in a separate task, because the caller might be in the middle of an update.
     */
    void fail(StoreException cause) {
      loop.execute(() -> future.completeExceptionally(cause));
    }
  }

  private String name() {
    return "session 0x%x with %s".formatted(session.getSessionId(), connection.servers());
  }

  private SessionLostException sessionLostException(String description) {
    return new SessionLostException("%s: %s has ended".formatted(description, name()));
  }

  private OutcomeUnknownException outcomeUnknownException(String description) {
    return new OutcomeUnknownException(
        "%s: %s has lost its connection".formatted(description, name()), null);
  }

  // Session state

  private void onEvent(WatchedEvent event) {
    if (event.getType() == EventType.None) {
      switch (event.getState()) {
        case SyncConnected, ConnectedReadOnly -> sendBarrier();
        case Disconnected -> suspend();
        case Expired, AuthFailed, Closed -> onSessionLost();
        default -> {}
      }
    }
  }

  private void suspend() {
    if (state == State.CONNECTED) {
      state = State.SUSPENDED;
      List<PendingRequest<?>> unanswered = List.copyOf(commits);
      commits.clear();
      notifyListeners(SessionEvent.SUSPENDED);
      unanswered.forEach(pending -> pending.fail(outcomeUnknownException(pending.description)));
    }
  }

  /**
   * Sends a barrier transaction. A barrier always succeeds, but the whole ZooKeeper ensemble has to
   * process it. After a lost connection, the barrier is sent before any other request.
   */
  private void sendBarrier() {
    if (state == State.SUSPENDED) {
      int number = ++lastBarrier;
      var check = org.apache.zookeeper.Op.check(root.path(), -1);
      connection.commit(
          List.of(check),
          (code, _, results) ->
              loop.execute(() -> {
                if (number == lastBarrier) {
                  onBarrierResponse(code, results != null);
                }
              }));
    }
  }

  private void sendBarrierLater() {
    scheduleRetry(this::sendBarrier);
  }

  private void scheduleRetry(Runnable task) {
    Loop.Timer _ = loop.after(sessionTimeout().dividedBy(RETRIES_PER_SESSION_TIMEOUT), task);
  }

  private void onBarrierResponse(int code, boolean answered) {
    if (Code.get(code) == Code.SESSIONEXPIRED) {
      onSessionLost();
    } else if (Code.get(code) == Code.THROTTLEDOP) {
      sendBarrierLater();
    } else if (Code.get(code) == Code.NOTREADONLY) {
      onReadOnly();
    } else if (answered && state == State.SUSPENDED) {
      state = State.CONNECTED;
      if (opened.isDone()) {
        notifyListeners(SessionEvent.RECONNECTED);
      } else {
        opened.complete(this);
      }
      List.copyOf(reads.values()).forEach(Runnable::run);
    }
  }

  /**
   * Handles a borrowed client that is connected to a read-only server. An open store stays
   * suspended until the client reaches a quorum, but a caller must not wait for that to open one.
   */
  private void onReadOnly() {
    String problem =
        "ZooKeeper %s is read-only because it has no quorum; start the missing servers"
            .formatted(connection.servers());
    if (opened.completeExceptionally(new StoreException(Kind.NO_QUORUM, problem))) {
      close();
    }
  }

  private void onSessionLost() {
    if (state != State.ENDED) {
      state = State.ENDED;
      connection.close();
      notifyListeners(SessionEvent.LOST);
      failAll();
    }
  }

  private void notifyListeners(SessionEvent event) {
    listeners.forEach(listener -> listener.accept(event));
  }

  private void failAll() {
    List<PendingRequest<?>> failing = new ArrayList<>(commits);
    failing.addAll(reads.keySet());
    commits.clear();
    reads.clear();
    failing.forEach(pending -> pending.fail(sessionLostException(pending.description)));
    opened.completeExceptionally(sessionLostException("connecting"));
  }

  @Override
  public void close() {
    loop.hop(() -> {
      closed = true;
      if (state != State.ENDED) {
        state = State.ENDED;
        failAll();
      }
    });
    // Close the connection even if the loop has already been closed.
    connection.close();
  }

  /**
   * Returns a future that completes once the servers have been notified of {@link #close}, or the
   * attempt to notify them has failed.
   */
  public CompletableFuture<Void> closed() {
    return connection.closed();
  }
}

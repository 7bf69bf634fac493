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
 * SessionEvent#RECONNECTED} is reported when the barrier's response arrives. A read after the
 * barrier sees all earlier commits of all sessions. Once the barrier completes, each earlier
 * request of this session has either been applied or never will be. ZooKeeper's {@code sync} cannot
 * replace the barrier, because {@code sync} may miss commits during a leader change.
 *
 * <p>The guarantees of {@link Store} rest on the following properties of ZooKeeper.
 *
 * <ul>
 *   <li>Every commit passes through the leader's log, even a commit that fails. A commit is therefore answered only after all earlier changes have been applied.
 *   <li>On one connection, a server sends watch events before later responses.
 *   <li>A server refuses a session that has already seen newer data than the server has.
 *       A session therefore never sees the znode tree return to an older state.
 *   <li>The leader refuses requests from sessions that have ended. After a session has moved to
 *       another server, the leader also refuses its requests from the old server.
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
    OVER
  }

  /**
   * The session timeout is divided by this value to obtain the delay before a throttled request is retried.
   */
  private static final int RETRIES_PER_SESSION_TIMEOUT = 20;

  private final ZooKeeperSessionHandle connection;
  private final ZooKeeper session;
  private final RootZnode root;
  private final Function<String, List<ACL>> owner;
  private final Loop loop;
  private final ZooKeeperWatchRegistry watches;
  private final CompletableFuture<ZooKeeperStore> opened = new CompletableFuture<>();
  private final List<Consumer<SessionEvent>> listeners = new CopyOnWriteArrayList<>();
  private final Set<PendingRequest<?>> commits = new LinkedHashSet<>();
  private final Map<PendingRequest<?>, Runnable> reads = new LinkedHashMap<>();
  private State state = State.SUSPENDED;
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
   *     identify the problem: the servers are unreachable, have no quorum, or refuse the user or
   *     the certificate, or the root is not a mirrorctl store.
   */
  public static CompletableFuture<ZooKeeperStore> connect(ZooKeeperOptions options, Loop loop) {
    return ZooKeeperConnector.start(options, loop);
  }

  ZooKeeperStore(
      ZooKeeperSessionHandle connection,
      RootZnode root,
      Function<String, List<ACL>> owner,
      Loop loop) {
    this.connection = connection;
    this.session = connection.session();
    this.root = root;
    this.owner = owner;
    this.loop = loop;
    this.watches = new ZooKeeperWatchRegistry(connection, root, loop);
  }

  /**
   * Returns a future that completes on the loop once the servers have responded to a first commit.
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
    String znode = root.znode(StorePath.entry(path));
    var asked = new PendingRequest<Optional<StoreEntry>>("read of " + path);
    return submitWithRetry(asked, 1, () -> read(znode, asked));
  }

  private void read(String znode, PendingRequest<Optional<StoreEntry>> asked) {
    session.getData(
        znode,
        false,
        (code, _, _, data, stat) -> {
          if (code == Code.OK.intValue() && stat.getVersion() == EntryVersionArithmetic.NONE) {
            advanceAndRead(znode, data, asked);
          } else {
            asked.read(code, Optional.empty(), () -> Optional.of(entry(data, stat)));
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
      String znode, byte[] data, PendingRequest<Optional<StoreEntry>> asked) {
    connection.commit(
        ZooKeeperOpTranslator.advanceToZero(znode, data),
        (code, _, _) -> {
          switch (Code.get(code)) {
            case OK, BADVERSION, NONODE -> read(znode, asked);
            case null, default -> asked.failed(code);
          }
        });
  }

  private static StoreEntry entry(byte[] data, Stat stat) {
    Bytes content = data == null ? Bytes.EMPTY : Bytes.of(data);
    return new StoreEntry(content, stat.getVersion(), stat.getEphemeralOwner());
  }

  @Override
  public CompletableFuture<List<String>> children(String path) {
    String znode = root.znode(StorePath.any(path));
    var asked = new PendingRequest<List<String>>("children of " + path);
    return submitWithRetry(
        asked,
        1,
        () ->
            session.getChildren(
                znode,
                false,
                (int code, String _, Object _, List<String> names) ->
                    asked.read(code, List.of(), () -> List.copyOf(names)),
                null));
  }

  @Override
  public CompletableFuture<StoreWatch> watch(
      String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
    StorePath.any(path);
    var watch = new RegisteredWatch(path, depth, onChange);
    var asked = new PendingRequest<StoreWatch>("watch on " + path);
    loop.hop(() -> watches.add(path, depth, watch.told));
    return submitWithRetry(
        asked,
        0,
        () -> watches.register(path, depth, (code, _, _) -> asked.read(code, watch, () -> watch)));
  }

  private final class RegisteredWatch implements StoreWatch {
    private final String path;
    private final WatchDepth depth;
    private final Consumer<StoreChangeEvent> onChange;
    private final Consumer<StoreChangeEvent> told = this::told;
    private volatile boolean removed;

    RegisteredWatch(String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
      this.path = path;
      this.depth = depth;
      this.onChange = onChange;
    }

    private void told(StoreChangeEvent change) {
      if (!removed && !closed) {
        count(0, 0, 1);
        onChange.accept(change);
      }
    }

    @Override
    public void close() {
      removed = true;
      loop.hop(() -> watches.remove(path, depth, told));
    }
  }

  private <T> CompletableFuture<T> submitWithRetry(
      PendingRequest<T> asked, int reading, Runnable request) {
    loop.hop(() -> {
      count(0, reading, 0);
      if (state == State.OVER) {
        asked.fail(lost(asked.what));
      } else {
        reads.put(asked, request);
        if (state == State.CONNECTED) {
          request.run();
        }
      }
    });
    return asked.future;
  }

  @Override
  public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
    List<StoreOp> parts = StoreOp.checked(ops);
    var asked = new PendingRequest<CommitResult>("commit on " + parts.getFirst().path());
    loop.hop(() -> {
      count(1, 0, 0);
      switch (state) {
        case OVER -> asked.fail(lost(asked.what));
        case SUSPENDED -> asked.fail(unknown(asked.what));
        case CONNECTED -> {
          commits.add(asked);
          connection.commit(
              ZooKeeperOpTranslator.toZooKeeper(parts, root, owner),
              (code, zxid, results) -> committed(asked, code, zxid, results));
        }
      }
    });
    return asked.future;
  }

  private void committed(
      PendingRequest<CommitResult> asked, int code, long zxid, List<OpResult> results) {
    if (code == Code.OK.intValue()) {
      asked.answer(new CommitResult.Committed(zxid));
    } else {
      Optional.ofNullable(results)
          .flatMap(ZooKeeperOpTranslator::refusal)
          .ifPresentOrElse(asked::answer, () -> asked.failed(code));
    }
  }

  /** A request that is waiting for its response. The response may arrive on any thread. */
  private final class PendingRequest<T> {
    private final String what;
    private final CompletableFuture<T> future = new CompletableFuture<>();

    PendingRequest(String what) {
      this.what = what;
    }

    void read(int code, T absent, Supplier<T> present) {
      switch (Code.get(code)) {
        case OK -> answer(present.get());
        case NONODE -> answer(absent);
        case null, default -> failed(code);
      }
    }

    void answer(T answer) {
      loop.execute(() -> {
        if (removeIfPending()) {
          future.complete(answer);
        }
      });
    }

    /** Handles a missing response or an error response. */
    void failed(int code) {
      loop.execute(() -> {
        switch (Code.get(code)) {
          case CONNECTIONLOSS -> suspend();
          case THROTTLEDOP -> throttled();
          case SESSIONEXPIRED, SESSIONMOVED, AUTHFAILED, SESSIONCLOSEDREQUIRESASLAUTH ->
              onSessionLost();
          case NOAUTH -> end(Kind.USER_REFUSED, "refused: the znode has another owner", null);
          case null -> end(Kind.OTHER, "failed with code " + code, null);
          default -> {
            KeeperException cause = KeeperException.create(Code.get(code));
            end(Kind.OTHER, "failed: " + EnsembleDiagnosis.describe(cause), cause);
          }
        }
      });
    }

    /** Handles a request that the servers rejected because they are overloaded. */
    private void throttled() {
      Runnable read = reads.get(this);
      if (read == null) {
        suspend(); // Later commits may have been applied, so this commit cannot simply be resent.
        sendBarrierLater();
      } else {
        later(() -> {
          if (state == State.CONNECTED && reads.containsKey(this)) {
            read.run();
          }
        });
      }
    }

    private void end(Kind kind, String how, Throwable cause) {
      if (removeIfPending()) {
        future.completeExceptionally(
            new StoreException(kind, "%s below %s %s".formatted(what, root.path(), how), cause));
      }
    }

    private boolean removeIfPending() {
      return reads.remove(this) != null || commits.remove(this);
    }

    /**
     * Fails the request in a separate task, because the caller may be in the middle of an update.
     */
    void fail(StoreException cause) {
      loop.execute(() -> future.completeExceptionally(cause));
    }
  }

  private String name() {
    return "session 0x%x with %s".formatted(session.getSessionId(), connection.servers());
  }

  private SessionLostException lost(String what) {
    return new SessionLostException("%s: %s has ended".formatted(what, name()));
  }

  private OutcomeUnknownException unknown(String what) {
    return new OutcomeUnknownException(
        "%s: %s has lost its connection".formatted(what, name()), null);
  }

  // Session state

  private void onEvent(WatchedEvent event) {
    if (event.getType() == EventType.None) {
      switch (event.getState()) {
        case SyncConnected -> sendBarrier();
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
      unanswered.forEach(asked -> asked.fail(unknown(asked.what)));
    }
  }

  /**
   * Sends a barrier: a transaction that always succeeds, but that the whole ZooKeeper ensemble has
   * to process. After a lost connection, the barrier is sent before any other request.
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
    later(this::sendBarrier);
  }

  private void later(Runnable task) {
    Loop.Timer _ = loop.after(sessionTimeout().dividedBy(RETRIES_PER_SESSION_TIMEOUT), task);
  }

  private void onBarrierResponse(int code, boolean answered) {
    if (Code.get(code) == Code.SESSIONEXPIRED) {
      onSessionLost();
    } else if (Code.get(code) == Code.THROTTLEDOP) {
      sendBarrierLater();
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

  private void onSessionLost() {
    if (state != State.OVER) {
      state = State.OVER;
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
    failing.forEach(asked -> asked.fail(lost(asked.what)));
    opened.completeExceptionally(lost("connecting"));
  }

  @Override
  public void close() {
    loop.hop(() -> {
      closed = true;
      if (state != State.OVER) {
        state = State.OVER;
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

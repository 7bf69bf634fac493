package io.mirrorctl.dlm.zookeeper;

import com.google.common.collect.HashMultimap;
import com.google.common.collect.SetMultimap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.AsyncCallback.VoidCallback;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.Watcher.Event.EventType;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.Watcher.WatcherType;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ZKClientConfig;
import org.apache.zookeeper.proto.CreateRequest;

/**
 * The current session of an application's ZooKeeper client. The session outlives the store. The
 * store must therefore remove its own ephemeral znodes and watches when it is closed.
 *
 * <p>Two stores must not use the same ephemeral path, because closing a store deletes every
 * ephemeral znode that it tried to create.
 */
final class BorrowedZooKeeperSession implements ZooKeeperSessionHandle {
  private static final Executor RETRY_EXECUTOR =
      CompletableFuture.delayedExecutor(200, TimeUnit.MILLISECONDS);
  private static final VoidCallback IGNORED = (_, _, _) -> {};

  /**
   * The identity of a watch on the server. The server keeps only one watch per session and znode.
   * If several stores share a watch, the watch must not be removed until the last of them has
   * finished with it.
   */
  private record ServerWatch(long session, String znode) {}

  private record Registration(Watcher watcher, AddWatchMode mode) {}

  private static final SetMultimap<ServerWatch, BorrowedZooKeeperSession> WATCH_USERS =
      HashMultimap.create();

  private final ZooKeeper session;
  private final long sessionId;
  private final String servers;
  private final SetMultimap<String, Registration> watchers = HashMultimap.create();
  private final Set<String> ephemerals = new LinkedHashSet<>();
  private final CompletableFuture<Void> closed = new CompletableFuture<>();
  private volatile Consumer<WatchedEvent> listener = _ -> {};
  private boolean closing;

  BorrowedZooKeeperSession(ZooKeeper session, String servers) {
    this.session = session;
    this.sessionId = session.getSessionId();
    this.servers = servers;
  }

  /**
   * Subscribes to session events by watching an unused path. A watcher is used instead of a Curator
   * listener, because a watcher receives session events in the correct order relative to
   * ZooKeeper's replies. In addition, a watcher receives only the events of its own session,
   * whereas a Curator listener also receives those of other sessions.
   */
  void subscribe(String unusedPath) throws KeeperException {
    var reply = new CompletableFuture<Integer>();
    addWatch(
        unusedPath, this::onEvent, AddWatchMode.PERSISTENT, (code, _, _) -> reply.complete(code));
    Code code = Code.get(reply.join());
    if (code != Code.OK) {
      close();
      throw KeeperException.create(code, unusedPath);
    }
  }

  /**
   * A client whose JAAS configuration has no login for ZooKeeper reports {@code AuthFailed} at each
   * connection, and then continues without SASL. A refusal by the server ends the client instead.
   */
  private void onEvent(WatchedEvent event) {
    if (event.getType() == EventType.None && event.getState() == KeeperState.SyncConnected) {
      restoreWatches();
    }
    if (event.getState() != KeeperState.AuthFailed || !session.getState().isAlive()) {
      listener.accept(event);
    }
  }

  /**
   * Registers the watches on a new connection, unless the client does that itself. The requests
   * precede the store's barrier, after which the store reads whatever it has missed.
   */
  private synchronized void restoreWatches() {
    if (session.getClientConfig().getBoolean(ZKClientConfig.DISABLE_AUTO_WATCH_RESET)) {
      watchers.forEach(
          (znode, watch) -> session.addWatch(znode, watch.watcher(), watch.mode(), IGNORED, null));
    }
  }

  @Override
  public ZooKeeper session() {
    return session;
  }

  @Override
  public String servers() {
    return servers;
  }

  @Override
  public void setEventListener(Consumer<WatchedEvent> events) {
    listener = events;
    if (!session.getState().isAlive()) {
      events.accept(new WatchedEvent(EventType.None, KeeperState.Expired, null));
    }
  }

  @Override
  public synchronized void commit(List<Op> ops, SingleSessionZooKeeper.CommitCallback callback) {
    if (closing) {
      callback.onResult(Code.SESSIONEXPIRED.intValue(), 0, null);
      return;
    }
    for (Op part : ops) {
      if (part.toRequestRecord() instanceof CreateRequest create
          && create.getFlags() == CreateMode.EPHEMERAL.toFlag()) {
        ephemerals.add(part.getPath());
      }
    }
    session.multi(ops, (code, _, _, results) -> callback.onResult(code, 0, results), null);
  }

  @Override
  public synchronized void addWatch(
      String znode, Watcher watcher, AddWatchMode mode, VoidCallback callback) {
    if (closing) {
      callback.processResult(Code.SESSIONEXPIRED.intValue(), znode, null);
      return;
    }
    watchers.put(znode, new Registration(watcher, mode));
    synchronized (WATCH_USERS) {
      WATCH_USERS.put(new ServerWatch(sessionId, znode), this);
      session.addWatch(znode, watcher, mode, callback, null);
    }
  }

  @Override
  public synchronized void removeWatches(String znode) {
    var watch = new ServerWatch(sessionId, znode);
    Set<Registration> own = watchers.removeAll(znode);
    synchronized (WATCH_USERS) {
      // With a chroot, removeAllWatches of ZooKeeper 3.10 removes only the server's watch.
      own.forEach(
          one -> session.removeWatches(znode, one.watcher(), WatcherType.Any, true, IGNORED, null));
      if (WATCH_USERS.remove(watch, this) && !WATCH_USERS.containsKey(watch)) {
        session.removeAllWatches(znode, WatcherType.Any, true, IGNORED, null);
      }
    }
  }

  @Override
  public synchronized void close() {
    if (!closing) {
      closing = true;
      List.copyOf(watchers.keySet()).forEach(this::removeWatches);
      delete(List.copyOf(ephemerals));
    }
  }

  /**
   * Deletes znodes from newest to oldest. The order matters because an older znode can reserve the
   * names that newer znodes use.
   */
  private void delete(List<String> znodes) {
    if (znodes.isEmpty() || !session.getState().isAlive()) {
      closed.complete(null);
      return;
    }
    session.delete(
        znodes.getLast(),
        -1,
        (code, _, _) -> {
          switch (Code.get(code)) {
            case CONNECTIONLOSS, THROTTLEDOP, SESSIONMOVED ->
                RETRY_EXECUTOR.execute(() -> delete(znodes));
            case null, default -> delete(znodes.subList(0, znodes.size() - 1));
          }
        },
        null);
  }

  @Override
  public CompletableFuture<Void> closed() {
    return closed;
  }
}

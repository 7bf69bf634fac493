package io.mirrorctl.dlm.zookeeper;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.dlm.store.StoreException;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;
import org.apache.curator.framework.AuthInfo;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryUntilElapsed;
import org.apache.curator.utils.ZookeeperFactory;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.AsyncCallback.VoidCallback;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.Watcher.WatcherType;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ZKClientConfig;

/**
 * A Curator client that is bound to one session. This class gives Curator only one ZooKeeper
 * handle, so that no request can be sent on a later session (CURATOR-604). Curator manages
 * connections and authentication, and expires the session if the servers have been silent for too
 * long. The end of the session is reported only to this class, not to Curator.
 */
final class SingleSessionCurator implements ZooKeeperSessionHandle {
  private static final int RETRY_DELAY_MILLIS = 200;
  private static final int CLOSE_WAIT_MILLIS = 1000;

  private final String servers;
  private final CuratorFramework curator;
  private final CompletableFuture<KeeperState> firstState = new CompletableFuture<>();
  private final CompletableFuture<Void> closed = new CompletableFuture<>();
  // Guarded by this.
  private SingleSessionZooKeeper session;
  private Consumer<WatchedEvent> listener = _ -> {};
  private boolean sessionEnded;
  private boolean closing;

  SingleSessionCurator(ZooKeeperOptions options, ZKClientConfig config, List<String> credentials) {
    this.servers = options.connectString();
    CuratorFrameworkFactory.Builder builder =
        CuratorFrameworkFactory.builder()
            .connectString(servers)
            .sessionTimeoutMs((int) options.sessionTimeout().toMillis())
            .connectionTimeoutMs((int) options.connectTimeout().toMillis())
            // This policy applies only to setting up the root; commits bypass Curator.
            .retryPolicy(new ThrottleAwareRetryPolicy((int) options.connectTimeout().toMillis()))
            .ensembleTracker(false)
            .dontUseContainerParents()
            .canBeReadOnly(false)
            .maxCloseWaitMs(CLOSE_WAIT_MILLIS)
            .waitForShutdownTimeoutMs(CLOSE_WAIT_MILLIS)
            .zkClientConfig(config)
            .zookeeperFactory(new Factory());
    if (!credentials.isEmpty()) {
      builder.authorization(
          credentials.stream()
              .map(login -> new AuthInfo("digest", login.getBytes(UTF_8)))
              .toList());
    }
    curator = builder.build();
  }

  /** A retry policy that also retries a request if an overloaded server throttled it. */
  private static final class ThrottleAwareRetryPolicy extends RetryUntilElapsed {
    ThrottleAwareRetryPolicy(int millis) {
      super(millis, RETRY_DELAY_MILLIS);
    }

    @Override
    public boolean allowRetry(Throwable failure) {
      return failure instanceof KeeperException.ThrottledOpException || super.allowRetry(failure);
    }
  }

  private final class Factory implements ZookeeperFactory {
    @Override
    public ZooKeeper newZooKeeper(
        String connectString, int sessionTimeout, Watcher watcher, boolean canBeReadOnly) {
      throw new UnsupportedOperationException(
          "cannot create a ZooKeeper client without a configuration");
    }

    @Override
    public ZooKeeper newZooKeeper(
        String connectString,
        int sessionTimeout,
        Watcher curatorWatcher,
        boolean canBeReadOnly,
        ZKClientConfig config)
        throws IOException {
      synchronized (SingleSessionCurator.this) {
        if (session != null) {
          throw new IllegalStateException(
              "session 0x%x cannot be replaced by a new session".formatted(session.getSessionId()));
        }
        session =
            new SingleSessionZooKeeper(
                connectString,
                sessionTimeout,
                event -> onEvent(event, curatorWatcher),
                canBeReadOnly,
                config);
        return session;
      }
    }
  }

  private void onEvent(WatchedEvent event, Watcher curatorWatcher) {
    Consumer<WatchedEvent> currentListener;
    boolean ended;
    synchronized (this) {
      currentListener = listener;
      ended =
          switch (event.getState()) {
            case Expired, AuthFailed, Closed -> true;
            default -> false;
          };
      sessionEnded |= ended;
    }
    if (!ended) {
      // Curator would react to the end of the session by opening a new one.
      curatorWatcher.process(event);
    }
    currentListener.accept(event);
    if (event.getState() != KeeperState.Disconnected) {
      firstState.complete(event.getState());
    }
  }

  @Override
  public String servers() {
    return servers;
  }

  CuratorFramework curator() {
    return curator;
  }

  /**
   * Starts the client and waits until it first reports a connection state.
   *
   * @return the first reported state, normally SyncConnected; Disconnected if there was no response
   *     in time
   */
  KeeperState start(Duration timeout) throws InterruptedException, StoreException {
    curator.start();
    try {
      return firstState.get(timeout.toMillis(), TimeUnit.MILLISECONDS);
    } catch (TimeoutException _) {
      return KeeperState.Disconnected;
    } catch (ExecutionException e) {
      throw new StoreException("connecting to %s failed".formatted(servers), e.getCause());
    }
  }

  @Override
  public synchronized SingleSessionZooKeeper session() {
    return session;
  }

  /**
   * Sets the listener for session events. If the session has already ended, the listener
   * immediately receives an expiry event.
   */
  @Override
  public void setEventListener(Consumer<WatchedEvent> events) {
    boolean alreadyEnded;
    synchronized (this) {
      listener = events;
      alreadyEnded = sessionEnded;
    }
    if (alreadyEnded) {
      events.accept(new WatchedEvent(Watcher.Event.EventType.None, KeeperState.Expired, null));
    }
  }

  /**
   * Ends the session on a dedicated thread. The process does not exit until that thread has
   * finished.
   */
  @Override
  public void close() {
    synchronized (this) {
      if (closing) {
        return;
      }
      closing = true;
    }
    Thread.ofPlatform()
        .name("zookeeper-close")
        .daemon(false)
        .start(() -> {
          try {
            curator.close();
          } finally {
            closed.complete(null);
          }
        });
  }

  @Override
  public CompletableFuture<Void> closed() {
    return closed;
  }

  @Override
  public void commit(List<Op> ops, SingleSessionZooKeeper.CommitCallback callback) {
    session().commit(ops, callback);
  }

  @Override
  public void addWatch(String znode, Watcher watcher, AddWatchMode mode, VoidCallback callback) {
    session().addWatch(znode, watcher, mode, callback, null);
  }

  @Override
  public void removeWatches(String znode) {
    session().removeAllWatches(znode, WatcherType.Any, true, (_, _, _) -> {}, null);
  }
}

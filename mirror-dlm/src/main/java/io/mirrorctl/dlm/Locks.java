package io.mirrorctl.dlm;

import static com.google.common.base.Preconditions.checkState;

import com.google.common.base.Throwables;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.CuratorStoreConnector;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import org.apache.curator.framework.CuratorFramework;

/**
 * Distributed locks for the threads of all processes that share a root path in ZooKeeper.
 *
 * <pre>{@code
 * try (var locks = Locks.using(curator, "/shop");
 *     var held = locks.acquire("/orders/42", LockMode.EX, Duration.ofSeconds(5))) {
 *   ship(order, held.fencingToken());
 * }
 * }</pre>
 *
 * <p>Create one instance per process and share it between threads. The threads of an instance get a
 * lock in the order of their requests. Instances that compete for a lock take turns.
 *
 * <p>Locks are <b>not reentrant</b>. A lock belongs to its {@link LockHandle}, not to a thread, so
 * a thread that requests a lock it already holds waits like any other thread.
 *
 * <p>If the ZooKeeper session is lost, all held locks are lost. The instance then reconnects
 * automatically, and waiting requests continue in the new session.
 *
 * <p>The methods that create an instance throw {@link InterruptedIOException} if the thread is
 * interrupted, and leave its interrupt status set.
 */
@Api
public final class Locks implements AutoCloseable {
  /** The maximum number of characters in a lock name. */
  public static final int MAX_NAME_LENGTH = 1024;

  /** The maximum size of a lock's value. */
  public static final int MAX_VALUE_BYTES = ValueBlock.BYTES - 1;

  /** The maximum number of instances that can be open on one root path at a time. */
  public static final int MAX_PROCESSES = 64;

  private static final Duration RETRY_DELAY = Duration.ofMillis(100);

  private final Env env = Env.system();
  private final LockSession.Connector connector;
  private CompletableFuture<LockSession> session;
  private boolean closed;

  private Locks(LockSession.Connector connector) throws IOException {
    this.connector = connector;
    this.session = openSession();
    try {
      session.get();
    } catch (ExecutionException e) {
      Throwables.throwIfInstanceOf(e.getCause(), IOException.class);
      Throwables.throwIfUnchecked(e.getCause());
      throw new IOException("the locks cannot be opened: " + e.getCause(), e.getCause());
    } catch (InterruptedException e) {
      // An abandoned join would make the other processes wait for this one's session timeout.
      var _ = session.thenAcceptAsync(LockSession::close, env::ioWhenPossible);
      Thread.currentThread().interrupt();
      throw (IOException)
          new InterruptedIOException("interrupted while opening the locks").initCause(e);
    }
  }

  private CompletableFuture<LockSession> openSession() {
    return Await.start(env.io(), () -> LockSession.open(connector, env));
  }

  /**
   * Creates an instance that uses the session, credentials, namespace and ACL provider of a started
   * Curator client. {@link #close} leaves the client open. As with Curator's recipes, code that
   * runs on ZooKeeper's event thread must not wait for a lock.
   *
   * @param root a path within the client's namespace; other znodes are allowed under this path
   * @throws IOException if ZooKeeper cannot be used, or {@link #MAX_PROCESSES} would be exceeded
   */
  public static Locks using(CuratorFramework curator, String root) throws IOException {
    return new Locks(
        new CuratorStoreConnector(curator, LockNameAndValueCodec.storePath(root))::open);
  }

  /**
   * Creates an instance that opens its own ZooKeeper session, with a session timeout of 9 seconds.
   *
   * @param servers a comma-separated list of {@code host:port}
   * @param root a path, which may contain other znodes
   * @throws IOException if ZooKeeper cannot be used, or {@link #MAX_PROCESSES} would be exceeded
   */
  public static Locks connect(String servers, String root) throws IOException {
    return connect(ZooKeeperOptions.of(servers, root));
  }

  /**
   * Works like {@link #connect(String, String)}, with options for timeouts, credentials and TLS.
   */
  public static Locks connect(ZooKeeperOptions options) throws IOException {
    var store =
        new ZooKeeperOptions(
            options.connectString(),
            LockNameAndValueCodec.storePath(options.root()),
            options.sessionTimeout(),
            options.connectTimeout(),
            options.user(),
            options.tls(),
            options.sasl());
    return new Locks(loop -> ZooKeeperStore.connect(store, loop));
  }

  /**
   * Waits for a lock. If this method throws an exception, the request is withdrawn.
   *
   * @param name any text of 1 to {@link #MAX_NAME_LENGTH} characters. Names have no hierarchy: a
   *     lock on {@code /orders} does not cover {@code /orders/42}.
   * @param timeout how long to wait for other holders; zero acquires the lock only if it is free.
   *     If ZooKeeper is slow or unreachable, the call can take up to 2 seconds longer.
   * @throws TimeoutException if the lock was not granted in time
   * @throws IOException if reconnecting failed permanently, for example because access is denied
   * @throws IllegalStateException if this instance is closed
   */
  public LockHandle acquire(String name, LockMode mode, Duration timeout)
      throws IOException, InterruptedException, TimeoutException {
    LockNameAndValueCodec.checkName(name);
    Objects.requireNonNull(mode, "mode");
    LockWaitDeadline deadline = LockWaitDeadline.after(timeout, env);
    while (true) {
      if (Thread.interrupted()) {
        throw new InterruptedException();
      }
      String problem = "the connection to ZooKeeper is still being restored";
      try {
        CompletableFuture<LockSession> current = session();
        if (deadline.withGrace().await(current)) {
          return Await.join(current).acquire(name, mode, deadline);
        }
      } catch (IOException e) {
        if (e.getCause() instanceof StoreException cause && cause.kind().isPermanent()) {
          throw e;
        }
        problem = e.getMessage();
      }
      if (deadline.hasPassed()) {
        throw deadline.timeoutException(name, mode, problem);
      }
      env.sleep(RETRY_DELAY);
    }
  }

  /**
   * Returns the current session. If that session has ended, this method starts to open a new one.
   */
  private synchronized CompletableFuture<LockSession> session() {
    checkState(!closed, "this Locks instance is closed");
    if (session.isDone()
        && (session.isCompletedExceptionally() || session.resultNow().hasEnded())) {
      session = openSession();
    }
    return session;
  }

  /**
   * Releases all locks. Open handles are notified that their locks are lost. Any blocked call to
   * {@link #acquire} throws {@link IllegalStateException}. Further calls have no effect.
   */
  @Override
  public void close() {
    CompletableFuture<LockSession> last;
    synchronized (this) {
      if (closed) {
        return;
      }
      closed = true;
      last = session;
    }
    BackgroundTasks.onSuccess(last, LockSession::close);
  }
}

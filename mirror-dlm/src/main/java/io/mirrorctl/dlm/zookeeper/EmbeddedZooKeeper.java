package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.store.StoreException;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.BindException;
import java.net.InetSocketAddress;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.zookeeper.server.DatadirCleanupManager;
import org.apache.zookeeper.server.ServerConfig;
import org.apache.zookeeper.server.ZooKeeperServerMain;
import org.apache.zookeeper.util.ServiceUtils;

/**
 * An in-process ZooKeeper server, for a cluster whose nodes all run on this host. Every
 * acknowledged change is durable, because the log is flushed before each response. The server is
 * not an ensemble: when this process exits, the store is unavailable until the server is started
 * again.
 *
 * <p>The server has no TLS, and listens only on a loopback address. It generates a password, to
 * which nodes restrict the entries of their cluster; see {@link Access}. Other entries, such as
 * those of {@code Locks}, keep the access that their creator gives them.
 *
 * <p>The server has no admin server. This class prevents every ZooKeeper server in the process from
 * terminating it when a disk fails; {@link #ended} reports the failure instead.
 *
 * <p>Threading: {@code start} and {@code close} block. All methods are safe to call from any
 * thread.
 */
@Api
public final class EmbeddedZooKeeper implements AutoCloseable {
  /**
   * The configuration of an embedded server.
   *
   * @param directory the data directory, which is created if it is missing; only one process at a
   *     time can use the directory
   * @param host the address to listen on
   * @param port the port to listen on, or 0 for an automatic choice. With 0, the server reuses the
   *     port that it last used with this directory, if that port is free. Otherwise, the server
   *     takes any free port
   * @param tick the tick time; session timeouts range from 2 to 20 ticks
   */
  public record Options(Path directory, String host, int port, Duration tick) {
    private static final Duration TICK = Duration.ofSeconds(2);

    /**
     * Returns options for a server on the loopback address, with a free port and a tick time of 2
     * s.
     */
    public static Options in(Path directory) {
      return new Options(directory, "127.0.0.1", 0, TICK);
    }

    /** Returns whether only this host can reach the server. */
    public boolean isLoopback() {
      return EnsembleConfiguration.isLoopback(host);
    }

    /** Returns a copy with the given port. */
    public Options withPort(int other) {
      return new Options(directory, host, other, tick);
    }

    /** Returns a copy with the given listen address. */
    public Options withHost(String other) {
      return new Options(directory, other, port, tick);
    }

    /** Returns a copy with the given tick time. */
    public Options withTick(Duration other) {
      return new Options(directory, host, port, other);
    }
  }

  /** The programs that can use the entries of a cluster without being given {@link #userFile}. */
  public enum Access {
    /** Only this process has the password. Nothing is written outside the data directory. */
    PROCESS,
    /** Programs of the same user find the password in that user's state directory. */
    USER,
    /**
     * The server may listen on any address, and generates no password. Data that already has one is
     * treated as with {@link #USER}.
     */
    ANYONE
  }

  private static final System.Logger LOG = Slf4jLoggerBridge.of(EmbeddedZooKeeper.class);
  private static final String ADMIN_SERVER_PROPERTY = "zookeeper.admin.enableServer";
  private static final long START_TIMEOUT_SECONDS = 60;
  private static final int KEPT_SNAPSHOTS = 3;
  private static final int PURGE_INTERVAL_MILLIS = 86_400_000;

  private final Options options;
  private final ZooKeeperDataDirectory directory;
  private final CompletableFuture<Void> started = new CompletableFuture<>();
  private final CompletableFuture<Void> ended = new CompletableFuture<>();
  private final Server server = new Server();
  private final DatadirCleanupManager purge;
  private final Optional<String> credentials;
  private final Access access;
  private volatile Runnable withdrawal = () -> {};

  private EmbeddedZooKeeper(Options options, Access access, ZooKeeperDataDirectory directory)
      throws StoreException {
    this.access = access;
    credentials = directory.credentials(access != Access.ANYONE);
    this.options = options;
    this.directory = directory;
    var data = directory.path().toFile();
    purge = new DatadirCleanupManager(data, data, KEPT_SNAPSHOTS, PURGE_INTERVAL_MILLIS);
  }

  /** Works like {@link #start(Options, Access)} with {@link Access#USER}. */
  public static EmbeddedZooKeeper start(Options options) throws StoreException {
    return start(options, Access.USER);
  }

  /**
   * Starts a server and waits until it is serving.
   *
   * @throws StoreException if the directory is in use or holds unrelated files, the port is in use,
   *     the data is corrupt, or the access does not allow the address
   */
  public static EmbeddedZooKeeper start(Options options, Access access) throws StoreException {
    if (access != Access.ANYONE && !options.isLoopback()) {
      throw new StoreException(
          "the embedded ZooKeeper cannot listen on %s, because it has no TLS; use a loopback address, such as 127.0.0.1"
              .formatted(options.host()));
    }
    if ("no".equals(System.getProperty("zookeeper.forceSync"))) {
      throw new StoreException(
          "zookeeper.forceSync=no is set: ZooKeeper could lose changes that it has acknowledged");
    }
    ServiceUtils.setSystemExitProcedure(code ->
        LOG.log(
            Level.ERROR,
            "ZooKeeper requested that this process exit with status {0,number,#}",
            code));
    ZooKeeperDataDirectory directory = ZooKeeperDataDirectory.claim(options.directory());
    boolean serving = false;
    try {
      directory.protectData();
      EmbeddedZooKeeper embedded = startIsolated(options, access, directory);
      directory.keepFilesPrivate();
      serving = true;
      return embedded;
    } finally {
      if (!serving) {
        directory.release();
      }
    }
  }

  /**
   * Starts a server, and then restores the settings of the process. ZooKeeper's admin server can be
   * disabled only by a system property. The first server also installs a default handler for
   * uncaught exceptions, which would hide those of the application.
   */
  private static synchronized EmbeddedZooKeeper startIsolated(
      Options options, Access access, ZooKeeperDataDirectory directory) throws StoreException {
    Thread.UncaughtExceptionHandler handler = Thread.getDefaultUncaughtExceptionHandler();
    String adminServer = System.setProperty(ADMIN_SERVER_PROPERTY, "false");
    try {
      return start(options, access, directory);
    } finally {
      Thread.setDefaultUncaughtExceptionHandler(handler);
      if (adminServer == null) {
        System.clearProperty(ADMIN_SERVER_PROPERTY);
      } else {
        System.setProperty(ADMIN_SERVER_PROPERTY, adminServer);
      }
    }
  }

  private static EmbeddedZooKeeper start(
      Options options, Access access, ZooKeeperDataDirectory directory) throws StoreException {
    int lastPort = options.port() == 0 ? directory.lastPort() : 0;
    if (lastPort != 0) {
      try {
        return startAt(options.withPort(lastPort), access, directory);
      } catch (StoreException e) {
        if (!(e.getCause() instanceof BindException)) {
          throw e;
        }
        LOG.log(
            Level.WARNING,
            "ZooKeeper in {0} cannot listen on its previous port {1}, which is in use;"
                + " clients configured with that port will not be able to connect",
            directory,
            lastPort);
      }
    }
    return startAt(options, access, directory);
  }

  private static EmbeddedZooKeeper startAt(
      Options options, Access access, ZooKeeperDataDirectory directory) throws StoreException {
    var embedded = new EmbeddedZooKeeper(options, access, directory);
    try {
      // A client that is already waiting for this port connects as soon as the server listens.
      if (options.port() != 0 && !EmbeddedPasswords.isPublished(embedded.address(options.port()))) {
        embedded.publish(
            options.port(), embedded.credentials.map(_ -> EmbeddedPasswords.newPlaceholder()));
      }
      embedded.run();
      embedded.publish(embedded.port(), embedded.credentials);
      directory.savePort(embedded.port());
      return embedded;
    } catch (StoreException e) {
      embedded.stop();
      throw e;
    }
  }

  private void publish(int port, Optional<String> entry) {
    String address = address(port);
    entry.ifPresent(line -> {
      EmbeddedPasswords.publish(address, line, access != Access.PROCESS);
      withdrawal = () -> EmbeddedPasswords.withdraw(address, line);
    });
  }

  private void run() throws StoreException {
    Thread.ofPlatform().name("zookeeper-server").daemon(true).start(this::serve);
    try {
      started.get(START_TIMEOUT_SECONDS, TimeUnit.SECONDS);
    } catch (ExecutionException e) {
      throw startFailure(e.getCause());
    } catch (TimeoutException e) {
      throw new StoreException(
          "ZooKeeper in %s is still not serving after %d s"
              .formatted(directory, START_TIMEOUT_SECONDS),
          e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new StoreException(
          "interrupted while starting ZooKeeper in %s".formatted(directory), e);
    }
    purge.start();
  }

  private StoreException startFailure(Throwable cause) {
    String text =
        cause instanceof BindException
            ? "ZooKeeper cannot listen on %s port %d: %s"
                .formatted(options.host(), options.port(), cause.getMessage())
            : "ZooKeeper in %s cannot start: %s".formatted(directory, cause);
    return new StoreException(text, cause);
  }

  private void serve() {
    try {
      server.runFromConfig(new Config());
      started.completeExceptionally(new IOException("the server stopped immediately"));
    } catch (Exception | Error e) {
      if (!started.completeExceptionally(e)) {
        LOG.log(Level.ERROR, "ZooKeeper in %s failed".formatted(directory), e);
      }
    } finally {
      ended.complete(null);
    }
  }

  private final class Config extends ServerConfig {
    Config() {
      clientPortAddress = new InetSocketAddress(options.host(), options.port());
      dataDir = directory.path().toFile();
      dataLogDir = dataDir;
      tickTime = (int) options.tick().toMillis();
      maxClientCnxns = 0;
    }
  }

  private final class Server extends ZooKeeperServerMain {
    @Override
    protected void serverStarted() {
      started.complete(null);
    }
  }

  /** Returns the connect string with which clients on this host reach the server. */
  public String connectString() {
    return address(port());
  }

  private String address(int port) {
    var address = new InetSocketAddress(options.host(), port);
    boolean wildcard = !address.isUnresolved() && address.getAddress().isAnyLocalAddress();
    return "%s:%d".formatted(wildcard ? "127.0.0.1" : options.host(), port);
  }

  /**
   * Returns the file for {@link ZooKeeperOptions#withUser} that gives access to the entries of
   * clusters. It does not exist if the server has only been started with {@link Access#ANYONE}.
   */
  public Path userFile() {
    return directory.userFile();
  }

  /** Returns the port on which the server listens. */
  public int port() {
    return server.getClientPort();
  }

  /**
   * Returns a future that completes when the server has stopped, either because it was closed or
   * because it failed. The cause of a failure is logged.
   */
  public CompletableFuture<Void> ended() {
    return ended.copy();
  }

  /** Stops the server. All acknowledged changes are kept for the next start. */
  @Override
  public void close() {
    stop();
    directory.release();
  }

  private void stop() {
    withdrawal.run();
    withdrawal = () -> {};
    purge.shutdown();
    // On an interrupted thread, ZooKeeper would cut its shutdown short and clear the status.
    CompletableFuture.runAsync(server::close, Env.system().ioOrHere()).join();
    ended.orTimeout(START_TIMEOUT_SECONDS, TimeUnit.SECONDS).handle((_, _) -> null).join();
  }
}

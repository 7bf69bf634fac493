package io.mirrorctl.dlm.zookeeper;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.base.Throwables;
import com.google.common.collect.Comparators;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.io.Closeable;
import java.io.IOException;
import java.io.StringReader;
import java.lang.System.Logger.Level;
import java.net.BindException;
import java.nio.file.AccessDeniedException;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import org.apache.zookeeper.server.DatadirCleanupManager;
import org.apache.zookeeper.server.quorum.QuorumPeer;
import org.apache.zookeeper.server.quorum.QuorumPeerConfig;
import org.apache.zookeeper.server.quorum.QuorumPeerMain;

/**
 * One server of an Apache ZooKeeper ensemble. Unlike {@link EmbeddedZooKeeper}, an ensemble server
 * needs a process of its own, because ZooKeeper terminates the process on errors that could make
 * the replicas diverge.
 *
 * <p>This class supervises ZooKeeper. It starts ZooKeeper only when the disk works and the data is
 * intact, replaces damaged data, and restarts ZooKeeper after a failed write. Meanwhile, the client
 * ports report the {@link StorageFault}.
 */
public final class EnsembleMember implements Closeable {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(EnsembleMember.class);

  private static final Duration POLL_INTERVAL = Duration.ofMillis(50);
  private static final Duration REPAIR_RETRY_INTERVAL = Duration.ofSeconds(1);
  private static final long REMINDER_MILLIS = 60_000;

  /** The settings that apply unless the configuration file or the JVM's options override them. */
  private static final Map<String, String> DEFAULTS =
      Map.of(
          "ssl.quorum.protocol",
          TlsSettings.NEWEST_PROTOCOL,
          // A peer connects from an address, but its certificate usually names a host.
          "ssl.quorum.allowReverseDnsLookup",
          "true",
          // Closing a TLS socket to a silent server blocks, which would delay the election.
          "learner.closeSocketAsync",
          "true",
          "leader.closeSocketAsync",
          "true",
          // The connections for elections are otherwise idle, and firewalls forget them.
          "tcpKeepAlive",
          "true",
          // By default, a server without a majority retries only once a minute.
          "fastleader.maxNotificationInterval",
          "5000");

  private final Path file;
  private final QuorumPeerConfig config;
  private final Env env;
  private final ServerDataDirectory data;
  private final StorageMonitor storage;
  private final CompletableFuture<Void> closing = new CompletableFuture<>();
  private final CompletableFuture<Void> stopped = new CompletableFuture<>();
  private volatile Optional<DataLossGuardedQuorumPeer> peer = Optional.empty();
  private volatile boolean running;

  private EnsembleMember(Path file, QuorumPeerConfig config, Env env) {
    this.file = file;
    this.config = config;
    this.env = env;
    data = new ServerDataDirectory(config.getDataDir().toPath(), config.getDataLogDir().toPath());
    storage = new StorageMonitor(data, env);
  }

  /**
   * Starts a server in the background.
   *
   * @param file a standard {@code zoo.cfg}
   * @throws IllegalArgumentException if the configuration is invalid
   */
  public static EnsembleMember start(Path file) {
    QuorumPeerConfig config = parse(file);
    System.setProperty("zookeeper.admin.enableServer", "false");
    DEFAULTS.forEach((key, value) ->
        System.getProperties().putIfAbsent("zookeeper." + key, System.getProperty(key, value)));
    DigestLogins.allowOnServer();
    RefusedHosts.install();
    var member = new EnsembleMember(file, config, Env.system());
    Thread.ofPlatform().name("zookeeper-supervisor").daemon(true).start(member::run);
    return member;
  }

  /**
   * Checks a configuration file without starting a server.
   *
   * @throws IllegalArgumentException if {@link #start} would reject the file
   */
  public static void check(Path file) {
    var _ = parse(file);
  }

  private static QuorumPeerConfig parse(Path file) {
    var config = new QuorumPeerConfig();
    try {
      var properties = new Properties();
      properties.load(new StringReader(SizeLimitedFileIo.readPlainText(file)));
      config.parseProperties(properties);
    } catch (NoSuchFileException e) {
      throw new IllegalArgumentException(file + " does not exist", e);
    } catch (IOException | QuorumPeerConfig.ConfigException | IllegalArgumentException e) {
      throw new IllegalArgumentException(
          "%s is not a valid ZooKeeper configuration: %s".formatted(file, e.getMessage()), e);
    }
    checkArgument(
        config.isDistributed(),
        "%s defines no ensemble; add a line server.N=HOST:2888:3888 for each server",
        file);
    checkArgument(
        !"no".equals(System.getProperty("zookeeper.forceSync")),
        "with forceSync=no, ZooKeeper could lose changes that it has acknowledged; remove the setting");
    return config;
  }

  private void run() {
    try {
      while (awaitUsableData()) {
        runZooKeeper();
      }
      stopped.complete(null);
    } catch (Exception | Error e) {
      stopped.completeExceptionally(new IOException(describeFailure(e), e));
    }
  }

  private String describeFailure(Throwable failure) {
    String cause = EnsembleDiagnosis.rootCauseMessage(failure);
    return switch (Throwables.getRootCause(failure)) {
      case AccessDeniedException denied ->
          "ZooKeeper has no permission to use %s; correct its owner and mode, or run the server as its owner"
              .formatted(denied.getFile());
      case BindException _ ->
          "ZooKeeper cannot open its client port: %s; look for another program on that port with ss -ltnp, and check the addresses in %s. If this host's address has changed, run mirrorctl setup for instructions"
              .formatted(cause, file);
      default ->
          "ZooKeeper has failed: %s; check the addresses and directories in %s"
              .formatted(cause, file);
    };
  }

  /** Waits until ZooKeeper can start, and returns false if this server is closed first. */
  private boolean awaitUsableData() throws IOException, InterruptedException {
    try (var ports = new FaultReportingPorts(config)) {
      if (!awaitStorage(ports)) {
        return false;
      }
      Optional<String> damage = ServerDataCheck.findDamage(data);
      return damage.isEmpty() || replaceData(damage.get(), ports);
    }
  }

  private boolean awaitStorage(FaultReportingPorts ports) throws IOException, InterruptedException {
    while (!closing.isDone()) {
      Optional<StorageFault> fault = storage.poll();
      if (storage.isWorking()) {
        return true;
      }
      if (fault.isPresent()) {
        ports.report(fault.get());
        running = true;
      }
      env.sleep(POLL_INTERVAL);
    }
    return false;
  }

  /** Sets the data aside as soon as the other servers have proved that they do not need it. */
  private boolean replaceData(String damage, FaultReportingPorts ports)
      throws IOException, InterruptedException {
    long reminderMillis = env.millis();
    while (awaitStorage(ports)) {
      // This fails if another process is serving from the same directory.
      ports.report(StorageFault.DAMAGED);
      running = true;
      if (FreshWriteProbe.succeeds(config, env)) {
        Path kept = data.setAside();
        LOG.log(
            Level.WARNING,
            "the data of this ZooKeeper server cannot be used: {0}. The other servers have committed"
                + " a write without it, so it was moved to {1}, which you may delete",
            damage,
            kept);
        return true;
      }
      if (env.millis() >= reminderMillis) {
        reminderMillis = env.millis() + REMINDER_MILLIS;
        logRemedy(damage);
      }
      env.sleep(REPAIR_RETRY_INTERVAL);
    }
    return false;
  }

  private void logRemedy(String damage) {
    LOG.log(
        Level.WARNING,
        "the data of this ZooKeeper server cannot be used: {0}. Start the other servers; this one"
            + " copies their data as soon as they form a majority without it. {1}If they never will,"
            + " stop all nodes and ZooKeeper servers, move {2} away on every server, and start them"
            + " again. That discards the cluster''s state; see \"Damaged data\" in zookeeper.md",
        damage,
        data.isOutdated()
            ? "If no other host has taken its place, you can instead delete %s and restart it. "
                .formatted(data.snapshots().resolve(ServerDataDirectory.OUTDATED))
            : "",
        data);
  }

  /** Runs ZooKeeper until this server is closed, or until one of ZooKeeper's writes fails. */
  private void runZooKeeper() throws Exception {
    var current = new DataLossGuardedQuorumPeer(data);
    peer = Optional.of(current);
    var cleanup =
        new DatadirCleanupManager(
            config.getDataDir(),
            config.getDataLogDir(),
            config.getSnapRetainCount(),
            config.getPurgeIntervalInMs());
    cleanup.start();
    CompletableFuture<Void> exited = launch(current);
    CompletableFuture<?> ended = CompletableFuture.anyOf(exited, closing, current.storageFailed());
    try {
      while (!exited.isDone() && !(current.isAlive() && mustStop(current))) {
        if (current.isAlive()) {
          running = true;
          current.report(storage.poll());
          boolean _ =
              Await.completesWithin(ended, Comparators.max(POLL_INTERVAL, storage.idleTime()));
        } else {
          env.sleep(POLL_INTERVAL);
        }
      }
      if (current.isAlive()) {
        current.shutdown();
      }
      exited.get();
    } finally {
      peer = Optional.empty();
      cleanup.shutdown();
    }
    if (!closing.isDone()) {
      storage.onWriteFailed(
          current
              .storageFailure()
              .orElseThrow(() -> new IOException("its main thread has exited")));
    }
  }

  private boolean mustStop(DataLossGuardedQuorumPeer current) {
    return closing.isDone() || current.storageFailure().isPresent();
  }

  private CompletableFuture<Void> launch(QuorumPeer current) {
    var exited = new CompletableFuture<Void>();
    var main =
        new QuorumPeerMain() {
          @Override
          protected QuorumPeer getQuorumPeer() {
            return current;
          }
        };
    Thread.ofPlatform()
        .name("zookeeper-server")
        .daemon(true)
        .start(() -> {
          try {
            main.runFromConfig(config);
            exited.complete(null);
          } catch (Exception | Error e) {
            exited.completeExceptionally(e);
          }
        });
    return exited;
  }

  /** Returns whether the server has opened its client port, to serve or to report a fault. */
  public boolean isRunning() {
    return running;
  }

  /** Returns whether the server is part of a majority. */
  public boolean isServing() {
    return peer.filter(current -> current.getZabState() == QuorumPeer.ZabState.BROADCAST)
        .isPresent();
  }

  boolean isAbstaining() {
    return peer.filter(DataLossGuardedQuorumPeer::isAbstaining).isPresent();
  }

  /**
   * Returns a future that completes when the server stops. If the server has failed, the future
   * completes with an exception whose message includes the remedy.
   */
  public CompletableFuture<Void> stopped() {
    return stopped.copy();
  }

  /** Begins to stop the server. Use {@link #stopped} to wait for the end. */
  @Override
  public void close() {
    closing.complete(null);
  }
}

package io.mirrorctl.node.daemon.process;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.content.ExistingDataDetector;
import io.mirrorctl.nbd.server.DiskFencingEnforcer;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.status.DiskServerMetrics;
import io.mirrorctl.node.daemon.status.HttpEndpoint;
import io.mirrorctl.node.daemon.status.MonitoredDiskExport;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/**
 * A server that exports one raw disk to the nodes of a cluster, and refuses the nodes that are
 * fenced.
 *
 * <p>Threading: safe to call from any thread. If {@link #start} fails, it releases everything that
 * it has acquired.
 */
public final class DiskServer implements Closeable {
  private static final System.Logger LOG = System.getLogger(DiskServer.class.getName());
  private static final Path BOOT_ID_FILE = Path.of("/proc/sys/kernel/random/boot_id");

  /**
   * The maximum time to wait for a fenced node's outstanding requests to complete. This timeout is
   * shorter than a client's handshake timeout.
   */
  private static final Duration DRAIN_TIMEOUT = Duration.ofSeconds(5);

  private final Config config;
  private final MonitoredDiskExport disk;
  private final boolean direct;
  private final NbdServer server;

  /**
   * The lock on the state file. Two servers that shared the file would overwrite each other's
   * records of fenced nodes.
   */
  private final LockFile stateLock;

  private final DiskServerMetrics metrics;
  private final Optional<HttpEndpoint> http;

  private boolean closed;

  /**
   * The configuration of a disk server.
   *
   * @param disk the absolute path of the disk
   * @param export the name of the export; a client that requests the empty name gets this export
   *     too
   * @param state the file in which the list of fenced nodes is stored
   * @param anonymousWriters see {@link DiskFencingEnforcer#load}
   * @param force whether to serve a disk that holds data and is not a member of an array
   * @param http the address at which the server reports its status, if any
   * @param socketDirectory where the server creates the private socket through which the nodes on
   *     this host avoid TLS; if empty, there is no such socket
   */
  public record Config(
      Path disk,
      String export,
      Path state,
      boolean anonymousWriters,
      boolean force,
      NbdServerConfig nbd,
      Optional<HttpAddress> http,
      Optional<Path> socketDirectory) {

    /** Creates a configuration without a private socket. */
    public Config(
        Path disk,
        String export,
        Path state,
        boolean anonymousWriters,
        boolean force,
        NbdServerConfig nbd,
        Optional<HttpAddress> http) {
      this(disk, export, state, anonymousWriters, force, nbd, http, Optional.empty());
    }
  }

  private DiskServer(
      Config config,
      MonitoredDiskExport disk,
      boolean direct,
      NbdServer server,
      LockFile stateLock,
      DiskServerMetrics metrics,
      Optional<HttpEndpoint> http) {
    this.stateLock = stateLock;
    this.metrics = metrics;
    this.http = http;
    this.config = config;
    this.disk = disk;
    this.direct = direct;
    this.server = server;
  }

  /**
   * Starts the server, which is serving when this method returns. The server has exclusive use of
   * the disk.
   */
  public static DiskServer start(Config config, Env env) throws IOException {
    return start(config, _ -> {}, env);
  }

  /**
   * Starts the server like {@link #start(Config, Env)}.
   *
   * @param superblocks if the disk is a block device, receives its superblock before the server
   *     accepts clients, and again before each write to the superblock completes. The value is
   *     empty if the disk has no superblock
   */
  public static DiskServer start(Config config, Consumer<Optional<Superblock>> superblocks, Env env)
      throws IOException {
    FileDevice disk = FileDevice.open(config.disk(), new DeviceAccess.Exclusive());
    BlockDevice exported =
        Files.isRegularFile(config.disk()) ? disk : new SuperblockWatcher(disk, superblocks);
    var metered = new MonitoredDiskExport(exported, config.state(), config.nbd().tls(), env);
    var metrics = new DiskServerMetrics(metered, env);
    LockFile lock = null;
    HttpEndpoint http = null;
    try {
      if (!config.force()) {
        checkMemberOrEmpty(disk);
      }
      Path parent = config.state().toAbsolutePath().getParent();
      if (parent != null) {
        PrivateFiles.createDirectories(parent);
      }
      lock =
          LockFile.tryAcquire(config.state())
              .orElseThrow(() ->
                  new IOException(
                      "%s: another disk server uses this state file; give each server its own with --state"
                          .formatted(config.state())));
      DiskFencingEnforcer fences =
          DiskFencingEnforcer.load(
              config.state(),
              storageId(config.disk(), env),
              config.anonymousWriters(),
              env.ticker(),
              DRAIN_TIMEOUT);
      PrivateFiles.restrictMember(disk); // A remote create or add cannot do this.
      if (exported instanceof SuperblockWatcher watcher) {
        watcher.report();
      }
      var exports = new NbdExports();
      exports.add(config.export(), metered, NbdExports.FENCED_DISK + config.disk());
      if (config.http().isPresent()) {
        http = HttpEndpoint.start(config.http().get(), metrics, env);
      }
      NbdServer server =
          NbdServer.start(
              config.nbd(), exports, Optional.of(fences), config.socketDirectory(), env);
      metrics.setServer(server);
      return new DiskServer(
          config, metered, disk.direct(), server, lock, metrics, Optional.ofNullable(http));
    } catch (IOException | RuntimeException | Error e) {
      metrics.close();
      if (http != null) {
        http.close();
      }
      OpenDiskSet.closeAfterFailure(metered, e);
      if (lock != null) {
        lock.close();
      }
      throw e;
    }
  }

  private static void checkMemberOrEmpty(FileDevice disk) throws IOException {
    Optional<String> foreign = ExistingDataDetector.findIgnoringArrays(disk);
    if (foreign.isPresent()) {
      throw ArrayException.refused(
          ("%s holds %s, but nodes would treat it as a raw disk; serve an empty disk, or"
                  + " back up this one first. If you use --force, the disk is served anyway, and"
                  + " its contents are lost when a client writes to it")
              .formatted(disk.name(), foreign.get()));
    }
  }

  /**
   * Returns a storage ID that changes only if the disk is replaced or the host reboots. An
   * unchanged ID means that no acknowledged write has been lost. Even if the server was killed,
   * every acknowledged write is on the disk or in the kernel's cache.
   */
  private static UUID storageId(Path disk, Env env) throws IOException {
    String identity =
        Files.readAttributes(disk, "unix:dev,ino,rdev").entrySet().stream()
            .sorted(Map.Entry.comparingByKey())
            .map(attribute -> attribute.getKey() + "=" + attribute.getValue())
            .collect(Collectors.joining(","));
    return UUID.nameUUIDFromBytes((bootId(env) + " " + identity).getBytes(UTF_8));
  }

  /** Returns a text that changes when the host reboots. */
  static String bootId(Env env) {
    try {
      return Files.readString(BOOT_ID_FILE).strip();
    } catch (IOException e) {
      LOG.log(
          Level.INFO,
          "{0} cannot be read, so each restart of this server is treated as a host reboot: {1}",
          BOOT_ID_FILE,
          e);
      return env.randomUuid().toString();
    }
  }

  /** Returns whether I/O bypasses the page cache. */
  public boolean isDirect() {
    return direct;
  }

  /**
   * Returns the addresses at which clients reach the server, including any port numbers that the
   * operating system assigned.
   */
  public List<Endpoint> addresses() {
    return server.addresses();
  }

  /**
   * Returns the address at which the server reports its status, including the port number if the
   * operating system assigned it.
   */
  public Optional<HttpAddress> httpAddress() {
    return http.map(HttpEndpoint::address);
  }

  /** Returns the line that the process prints when it is ready to serve. */
  public String readyLine() {
    return "ready disk=%s name=%s nbd=%s state=%s%s"
        .formatted(
            config.disk(),
            config.export(),
            addresses().stream().map(Endpoint::toString).collect(Collectors.joining(",")),
            config.state(),
            httpAddress().map(address -> " http=" + address).orElse(""));
  }

  /**
   * Notifies the nodes that this server will shut down. The nodes can then stop using the disk
   * before {@link #close} is called, so that client I/O does not stall.
   *
   * @param rebuildTimeout how long to wait if the disk is the only source of a rebuild
   */
  public void announceShutdown(Duration rebuildTimeout) {
    try {
      server.announceShutdown(rebuildTimeout);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** Completes the requests in flight, and then flushes and closes the disk. */
  @Override
  public synchronized void close() throws IOException {
    if (closed) {
      return;
    }
    closed = true;
    metrics.close();
    try (stateLock;
        disk) {
      server.close();
      disk.flush();
    } finally {
      http.ifPresent(HttpEndpoint::close);
    }
    LOG.log(Level.INFO, "{0} is no longer served", config.disk());
  }
}

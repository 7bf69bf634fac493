package io.mirrorctl.cli.command.server;

import io.mirrorctl.cli.command.base.DurationOptionParser;
import io.mirrorctl.cli.command.base.ServerLifecycle;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.StateDirectory;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.setup.PoolRemounter;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.process.DiskServer;
import io.mirrorctl.node.daemon.process.PoolServer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/**
 * The {@code serve-disk} command, which serves one raw disk or one pool to the nodes until it
 * receives SIGTERM.
 */
@Command(
    name = "serve-disk",
    description = {
      "Serve one raw disk or one pool to nodes, until SIGTERM.",
      "The server rejects all requests from fenced nodes. When it is ready, it prints one"
          + " line: ready disk=... name=... nbd=... state=..., followed by http=... if --http is"
          + " given. On SIGTERM, it first waits for the attachments on this host to write back"
          + " their data, and then for the nodes to stop using the disk.",
      "If DISK is a pool's directory, the server exports each member file under its name, and"
          + " prints pool=... instead of state=.... Only the nodes of the pool's cluster can"
          + " write. While the pool's disk is not mounted, the server reports the pool as"
          + " unavailable."
    })
public final class ServeDiskCommand extends Subcommand {
  @Parameters(
      paramLabel = "DISK",
      description =
          "A file, a block device, or the directory of a pool that setup has made."
              + " A kernel name such as /dev/sdb stands for the disk that had"
              + " this name when it was first exported.")
  private String disk;

  @Option(
      names = "--nbd",
      paramLabel = "ADDR",
      description =
          "Listen at host:port or unix:PATH. Required unless socket activation is used. Port"
              + " 0 selects a free port. May be repeated. :port without a host listens on every"
              + " interface; see --allow."
              + " A TCP address needs --tls-cert, --tls-key and --tls-ca, even on 127.0.0.1. A Unix socket needs only write permission.")
  private List<String> nbd = new ArrayList<>();

  @Option(
      names = "--name",
      paramLabel = "NAME",
      description = "The export name, which URLs may omit. Default: the file name of DISK.")
  private Optional<String> name;

  @Option(
      names = "--pool-uuid",
      paramLabel = "UUID",
      description =
          "Serve DISK only while it is the pool with this UUID. Default: the pool that the"
              + " directory holds when the server starts.")
  private Optional<UUID> poolUuid;

  @Option(
      names = "--state",
      paramLabel = "FILE",
      description =
          "The file that records fenced nodes across restarts. Keep it with the disk."
              + " Default: DISK.fences, or for a block device, a file in"
              + " ~/.local/state/mirrorctl/fences (/var/lib/mirrorctl/fences for root) that is named"
              + " after the DISK argument.")
  private Optional<Path> state;

  @Option(
      names = "--allow-anonymous",
      description =
          "Allow clients other than cluster nodes to write while no node is connected, as"
              + " create and zero-superblock need to. By default, such clients can only read a disk"
              + " that a cluster has used.")
  private boolean anonymousWriters;

  @Option(
      names = "--force",
      description =
          "Serve a disk that contains data and is not an array member. Clients can overwrite"
              + " that data.")
  private boolean force;

  @Option(
      names = "--rebuild-wait",
      paramLabel = "TIME",
      description =
          "How long to keep serving after SIGTERM while the disk holds the last current copy and"
              + " another copy is being rebuilt from it. Default: 10m.")
  private String rebuildWait = "10m";

  @Mixin private HttpOption http;

  @Mixin private NbdListenOptions listenOptions;

  @Mixin private InsecureOption insecure;

  @Option(
      names = "--check",
      description = "Validate the options and find the disk, without starting the server.")
  private boolean check;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (NbdUri.hasNbdScheme(disk)) {
      throw usage("%s is already an NBD export; serve-disk requires a file or block device", disk);
    }
    Path configured = Path.of(disk(disk));
    if (poolUuid.isPresent() || Files.isDirectory(configured)) {
      return servePool(configured, console);
    }
    var tracker = new ExportedDiskTracker(configured, console);
    if (check) {
      // The state file is left alone, because a running server may still use its legacy location.
      if (!Files.exists(tracker.disk())) {
        throw new CommandException(
            ExitCode.FAILED, tracker.disk() + " does not exist; connect the disk again");
      }
      return checkOptions(console);
    }
    DiskServer.Config config = config(configured, tracker.disk());
    Duration rebuildTimeout = rebuildTimeout();

    HttpOption.warnIfExposed(config.http(), console);
    DiskServer server = DiskServer.start(config, tracker::superblockSeen, Env.system());
    ServerLifecycle.onShutdown(() ->
        GracefulServerShutdown.stop(
            server, () -> server.announceShutdown(rebuildTimeout), console));
    if (!server.isDirect()) {
      console.note(
          "%s is on a file system without direct I/O, so a crash of this host loses"
              + " unflushed writes",
          config.disk());
    }
    ServerLifecycle.serve(server.readyLine(), console);
    return ExitCode.DONE;
  }

  private ExitCode servePool(Path directory, Console console)
      throws IOException, InterruptedException {
    PoolServer.Config config = poolConfig(directory);
    if (check) {
      return checkOptions(console);
    }
    Duration rebuildTimeout = rebuildTimeout();

    HttpOption.warnIfExposed(config.http(), console);
    PoolServer server = PoolServer.start(config, Env.system());
    PoolRemounter.watch(config.uuid(), config.directory(), Env.system());
    ServerLifecycle.onShutdown(() ->
        GracefulServerShutdown.stop(
            server, () -> server.announceShutdown(rebuildTimeout), console));
    ServerLifecycle.serve(server.readyLine(), console);
    return ExitCode.DONE;
  }

  private ExitCode checkOptions(Console console) throws IOException {
    try {
      var _ = nbdConfig();
      var _ = http.address();
      var _ = rebuildTimeout();
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
    console.print(
        CommandOutputReport.builder()
            .line("A server can start with these options.")
            .data("usable", true)
            .build());
    return ExitCode.DONE;
  }

  private PoolServer.Config poolConfig(Path directory) throws IOException {
    if (state.isPresent() || anonymousWriters || force) {
      throw usage(
          "--state, --allow-anonymous and --force do not apply to a pool, which stores its own state and lets only nodes write");
    }
    try {
      NbdServerConfig server = nbdConfig();
      return new PoolServer.Config(
          directory,
          poolUuid.isPresent() ? poolUuid.get() : uuidInMarker(directory),
          name.orElseGet(() -> String.valueOf(directory.getFileName())),
          server,
          http.address(),
          Optional.of(socketDirectory()));
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
  }

  private static UUID uuidInMarker(Path directory) throws IOException {
    return PoolMarker.read(directory)
        .orElseThrow(() ->
            new CommandException(
                ExitCode.FAILED,
                ("%s is a directory, but not a pool; mount the pool's disk there, or make it a pool"
                        + " with mirrorctl setup --pool DIRECTORY")
                    .formatted(directory)))
        .uuid();
  }

  private NbdServerConfig nbdConfig() throws IOException {
    List<Endpoint> addresses = NbdListenOptions.addresses(nbd);
    if (addresses.isEmpty()) {
      throw usage("Missing required option: '--nbd=ADDR'");
    }
    return listenOptions.server(addresses, insecure.protocols());
  }

  private Duration rebuildTimeout() {
    try {
      return DurationOptionParser.parse("--rebuild-wait", rebuildWait);
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
  }

  /** The export name and the state file follow the configured path, even if the disk has moved. */
  private DiskServer.Config config(Path path, Path current) throws IOException {
    try {
      String exportName = name.orElseGet(() -> String.valueOf(path.getFileName()));
      NbdServerConfig server = nbdConfig();
      return new DiskServer.Config(
          current,
          exportName,
          state.isPresent() ? state.get().toAbsolutePath().normalize() : stateFile(path),
          anonymousWriters,
          force,
          server,
          http.address(),
          Optional.of(socketDirectory()));
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
  }

  private static Path socketDirectory() {
    return Path.of(System.getenv().getOrDefault("MIRRORCTL_RUNTIME_DIRECTORY", "/run/mirrorctl"))
        .toAbsolutePath()
        .resolve("disk-servers");
  }

  /**
   * Returns the default state file of a disk. If the disk is a regular file, the state file is
   * stored next to the disk, and no state directory is needed.
   */
  static Path stateFile(Path diskPath) throws CommandException {
    Path path = realPath(diskPath);
    return path.startsWith("/dev")
        ? stateFile(diskPath, StateDirectory.forCurrentUser().resolve("fences"))
        : path.resolveSibling(path.getFileName() + ".fences");
  }

  /**
   * Returns the state file of a block device. The file's name is derived from the device path as
   * the operator typed it. Such a path can stay valid across a reboot even if the kernel's device
   * name changes.
   */
  static Path stateFile(Path diskPath, Path fences) throws CommandException {
    Path path = realPath(diskPath);
    Path state = fences.resolve(flattenPath(diskPath.toAbsolutePath().normalize()));
    migrateLegacyState(fences.resolve(flattenPath(path)), state);
    return state;
  }

  private static String flattenPath(Path path) {
    return path.toString().substring(1).replace('/', '-');
  }

  /**
   * Copies a state file from the location that early releases of mirrorctl used. Those releases
   * derived the file name from the kernel's device name.
   */
  private static void migrateLegacyState(Path legacyFile, Path state) throws CommandException {
    if (Files.notExists(state) && Files.exists(legacyFile)) {
      try {
        SizeLimitedFileIo.replace(state, SizeLimitedFileIo.read(legacyFile));
      } catch (IOException e) {
        throw new CommandException(
            ExitCode.FAILED,
            "the state file %s cannot be copied to %s: %s; copy it manually, or specify its location with --state"
                .formatted(legacyFile, state, CommandFailure.of(e).text()),
            e);
      }
    }
  }

  private static Path realPath(Path diskPath) {
    try {
      return diskPath.toRealPath();
    } catch (IOException e) {
      return diskPath; // Opening the disk will fail with a better message.
    }
  }
}

package io.mirrorctl.cli.command.server;

import io.mirrorctl.cli.command.base.Serving;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.SmallFile;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.Failure;
import io.mirrorctl.node.daemon.process.DiskServer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

@Command(
    name = "serve-disk",
    description = {
      "Serve one raw disk to nodes, until SIGTERM.",
      "It refuses nodes that are dead, whatever they still send. When it serves it prints"
          + " one line: ready disk=... name=... nbd=... state=..., and with --http http=..."
    })
public final class ServeDiskCommand extends Subcommand {
  @Parameters(paramLabel = "DISK", description = "A file or block device.")
  private String disk;

  @Option(
      names = "--nbd",
      paramLabel = "ADDR",
      description =
          "Listen at host:port or unix:PATH; port 0 takes a free one. May be repeated. Needed unless"
              + " systemd or a client hands over a socket. :port without a"
              + " host is every interface: see --allow. Every user of this host can read and write at"
              + " 127.0.0.1; a unix socket is for those who may write to it.")
  private List<String> nbd = new ArrayList<>();

  @Option(
      names = "--name",
      paramLabel = "NAME",
      description =
          "Name of the export, the file name of DISK if left out; URLs may leave it out too.")
  private Optional<String> name;

  @Option(
      names = "--state",
      paramLabel = "FILE",
      description =
          "Where it is kept which nodes are refused, for later runs: keep this file with the disk."
              + " DISK.fences if left out; for a"
              + " block device a file in ~/.local/state/mirrorctl/fences (/var/lib/mirrorctl/fences for"
              + " root), which goes by DISK as it is written here.")
  private Optional<Path> state;

  @Option(
      names = "--allow-anonymous",
      description =
          "Let clients that are no nodes of a cluster write although nodes have used the disk, while"
              + " none is connected; else they can only read then. For create and zero-superblock.")
  private boolean anonymousWriters;

  @Option(
      names = "--force",
      description = "Serve a disk that holds something and is no member of an array.")
  private boolean force;

  @Mixin private HttpOption http;

  @Mixin private NbdListenOptions tls;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    DiskServer.Config config = config();
    NbdListenOptions.warn(
        config.nbd().addresses(), config.nbd().tls(), config.nbd().allowed(), console);
    HttpOption.warn(config.http(), console);
    DiskServer server = DiskServer.start(config, Env.system());
    Serving.onEnd(() -> ServerStop.stop(server, console));
    if (!server.isDirect()) {
      console.note(
          "%s is on a file system without direct I/O, so a crash of this host loses what was not flushed",
          config.disk());
    }
    Serving.serve(server.readyLine(), console);
    return ExitCode.DONE;
  }

  private DiskServer.Config config() throws IOException {
    if (NbdUri.looksLike(disk)) {
      throw usage("%s is an NBD export already; serve-disk takes a file or block device", disk);
    }
    try {
      Path path = Path.of(disk(disk));
      String called = name.orElseGet(() -> String.valueOf(path.getFileName()));
      List<Endpoint> addresses = NbdListenOptions.addresses(nbd);
      if (addresses.isEmpty()) {
        throw usage("Missing required option: '--nbd=ADDR'");
      }
      return new DiskServer.Config(
          path,
          called,
          state.isPresent() ? state.get().toAbsolutePath().normalize() : stateOf(path),
          anonymousWriters,
          force,
          NbdServerConfig.on(addresses.toArray(Endpoint[]::new))
              .withTls(tls.tls())
              .withAllowed(tls.allowed()),
          http.address());
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
  }

  /** A file has its state beside it, and needs no directory for that. */
  static Path stateOf(Path typed) throws CommandException {
    Path path = real(typed);
    return path.startsWith("/dev")
        ? stateOf(typed, StateDirectory.ours().resolve("fences"))
        : path.resolveSibling(path.getFileName() + ".fences");
  }

  /**
   * Goes by the path of a block device as it was typed, which can be one that means the same disk
   * after a boot.
   */
  static Path stateOf(Path typed, Path fences) throws CommandException {
    Path path = real(typed);
    Path state = fences.resolve(oneName(typed.toAbsolutePath().normalize()));
    keepFormer(fences.resolve(oneName(path)), state);
    return state;
  }

  private static String oneName(Path path) {
    return path.toString().substring(1).replace('/', '-');
  }

  /** The first releases named it by the kernel's name of the device. */
  private static void keepFormer(Path former, Path state) throws CommandException {
    if (Files.notExists(state) && Files.exists(former)) {
      try {
        SmallFile.replace(state, SmallFile.read(former));
      } catch (IOException e) {
        throw new CommandException(
            ExitCode.FAILED,
            "%s cannot be copied to %s: %s; copy it, or name it with --state"
                .formatted(former, state, Failure.of(e).text()),
            e);
      }
    }
  }

  private static Path real(Path typed) {
    try {
      return typed.toRealPath();
    } catch (IOException e) {
      return typed; // opening it will fail with a better message
    }
  }
}

package io.mirrorctl.cli.attach;

import io.mirrorctl.cli.command.base.DiskSubcommand;
import io.mirrorctl.cli.command.base.Serving;
import io.mirrorctl.cli.command.base.WaitingNotes;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.Report;
import io.mirrorctl.core.block.ShellWord;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.AttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.ControlSocket;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

@Command(
    name = "attach",
    description = {
      "Attach an array as a block device, and mount it.",
      "If the node fails, requests wait and then continue through the next node, or"
          + " through the same node when it returns. Only one host at a time can attach an"
          + " array. This command requires root. Do not put swap space on an array: it can"
          + " deadlock the host.",
      "The log is written to /run/mirrorctl/attach/NAME/log, or to standard error with"
          + " --foreground. $MIRRORCTL_RUNTIME_DIRECTORY replaces the directory for"
          + " attachments; nodes and disk servers on this host need the same value."
    })
public final class AttachCommand extends DiskSubcommand {
  private static final Duration TRY_AGAIN = Duration.ofSeconds(1);

  @Parameters(paramLabel = "NAME", arity = "0..1", description = "The array.")
  private Optional<String> name;

  @Option(names = "--list", description = "List the arrays attached to this host.")
  private boolean list;

  @Option(
      names = "--nbd",
      paramLabel = "ADDR",
      description =
          "The NBD address of a node that serves the array: host:port, unix:PATH, or a URL"
              + " such as nbds://host. Repeat this option to list several nodes. Default: the node"
              + " at --socket.")
  private List<String> nbd = new ArrayList<>();

  @Option(
      names = "--at",
      paramLabel = "DIR",
      description = "Mount the array's file system on this empty directory.")
  private Optional<Path> at;

  @Option(
      names = {"-o", "--mount-options"},
      paramLabel = "OPTIONS",
      description = "Options to pass to mount -o when --at is given.")
  private Optional<String> mountOptions;

  @Option(
      names = "--via",
      paramLabel = "nbd|fuse",
      description =
          "How to create the device: nbd uses the nbd kernel module and nbd-client; fuse uses"
              + " FUSE and a loop device. Default: nbd if available, otherwise fuse.")
  private Optional<HostDisk> via;

  @Option(
      names = "--foreground",
      description =
          "Run until SIGTERM, then unmount and detach the array. When the device is"
              + " available, print one line: ready name=... device=..., followed by at=... if --at"
              + " is given.")
  private boolean foreground;

  @Option(
      names = "--wait",
      description =
          "Wait instead of failing if no node responds or another host has attached the"
              + " array.")
  private boolean patient;

  @Option(
      names = "--socket",
      paramLabel = "PATH",
      description = "The node's control socket. Default: $MIRRORCTL_SOCKET, or the standard path.")
  private Optional<Path> socket;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    AttachedArray.requireRoot();
    if (list) {
      console.print(list());
      return ExitCode.DONE;
    }
    String array = array(name.orElseThrow(() -> usage("Missing required parameter: 'NAME'")));
    Optional<Path> directory = at.map(path -> path.toAbsolutePath().normalize());
    Attachment.checkFree(array, directory);
    if (directory.isPresent()) {
      checkMountPoint(directory.get());
    }
    HostDisk disk = via.isPresent() ? via.get().checked() : HostDisk.best();
    List<NbdUri> nodes = nodes(array, console);
    var request =
        new Attachment.Request(
            array, nodes, diskTls(), disk, directory, mountOptions.orElse(""), patient);
    if (foreground) {
      Attachment attachment =
          Attachment.start(
              request, begun -> Serving.onEnd(() -> end(begun, console)), Env.system());
      Serving.serve(attachment.readyLine(), console);
      return ExitCode.DONE;
    }
    AttachmentProcess.start(request, said -> console.note("%s: %s", array, said));
    AttachedArray attached = AttachedArray.find(array).orElseThrow();
    console.print(
        report(attached)
            .line(
                "%s: attached as %s%s"
                    .formatted(
                        array,
                        attached.device().orElseThrow(),
                        directory.map(path -> ", mounted at " + path).orElse("")))
            .build());
    return ExitCode.DONE;
  }

  private static void end(Attachment attachment, Console console) {
    attachment.announceDetach();
    var _ = Serving.extendStopTimeout(attachment.watchProgress());
    if (!attachment.isClosed()) { // else it was not made, and the process ends with that status
      Serving.end(attachment, console);
    }
  }

  private static void checkMountPoint(Path directory) throws IOException {
    if (!Files.isDirectory(directory)) {
      throw new CommandException(
          ExitCode.FAILED,
          "--at %s: there is no such directory; make it with mkdir -p %s"
              .formatted(directory, ShellWord.of(directory.toString())));
    }
    try (Stream<Path> entries = Files.list(directory)) {
      if (entries.findAny().isPresent()) {
        throw new CommandException(
            ExitCode.FAILED,
            "--at %s: the directory is not empty, and what is in it would be hidden; name an empty one"
                .formatted(directory));
      }
    }
  }

  /** Where the array is, by each node. */
  private List<NbdUri> nodes(String array, Console console)
      throws IOException, InterruptedException {
    List<String> addresses = nbd.isEmpty() ? ofThisHost(array, console) : nbd;
    try {
      return addresses.stream().map(address -> node(address, array)).toList();
    } catch (IllegalArgumentException e) {
      throw usage("--nbd: %s", e.getMessage());
    }
  }

  /** The NBD addresses of the node at --socket. */
  private List<String> ofThisHost(String array, Console console)
      throws IOException, InterruptedException {
    boolean noted = false;
    while (true) {
      var node = new NodeClient(socket.orElseGet(ControlSocket::ofNode).toAbsolutePath());
      try (var _ = WaitingNotes.with(console, node)) { // it answers when it has started
        List<String> addresses = node.ask(new NodeRequest.NbdAddresses());
        if (addresses.isEmpty()) {
          throw new CommandException(
              ExitCode.FAILED,
              "the node serves no arrays over NBD; start it with --nbd, or name another one's address"
                  + " with --nbd");
        }
        return addresses;
      } catch (CommandException e) {
        if (e.code() != ExitCode.NO_NODE) {
          throw e;
        }
        String advice = e.getMessage() + ", or the address of a node with --nbd";
        if (!patient) {
          throw new CommandException(e.code(), advice, e);
        }
        if (!noted) {
          console.note("%s: waits for a node: %s", array, advice);
          noted = true;
        }
      }
      Env.system().sleep(TRY_AGAIN);
    }
  }

  private static NbdUri node(String address, String array) {
    if (!NbdUri.looksLike(address)) {
      return new NbdUri(false, reachable(Endpoint.parse(address)), array, Optional.empty());
    }
    NbdUri uri = NbdUri.parse(address);
    return new NbdUri(uri.tls(), uri.address(), array, uri.tlsHostname());
  }

  /** A node that listens at every address does so at this host's own. */
  private static Endpoint reachable(Endpoint address) {
    return address instanceof Endpoint.Tcp(String host, int port) && host.isEmpty()
        ? new Endpoint.Tcp("localhost", port)
        : address;
  }

  private Report list() throws IOException {
    List<Report> rows = new ArrayList<>();
    for (AttachedArray attached : AttachedArray.all()) {
      rows.add(report(attached).build());
    }
    var report = Report.builder().table("attached", rows);
    if (rows.isEmpty()) {
      report.line("nothing is attached");
    }
    return report.build();
  }

  private static Report.Builder report(AttachedArray attached) throws IOException {
    String device = attached.device().map(Path::toString).orElse(null);
    String state =
        !attached.isServed()
            ? "its process has ended; detach it"
            : !attached.trouble().isEmpty()
                ? (attached.trouble().contains(AttachLock.FOR_GOOD) ? "fails: " : "waits: ")
                    + attached.trouble()
                : device == null ? "is being detached" : "ok";
    List<String> mounts = attached.mounts().stream().map(Path::toString).toList();
    return Report.builder()
        .field("name", "Name", attached.name())
        .field("device", "Device", device, device == null ? "-" : device)
        .field("mounts", "Mounted at", mounts, mounts.isEmpty() ? "-" : String.join(", ", mounts))
        .field("node", "Node", attached.node())
        .field("state", "State", state);
  }
}

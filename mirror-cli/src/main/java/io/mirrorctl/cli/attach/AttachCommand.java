package io.mirrorctl.cli.attach;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.BlockDeviceAttachment;
import io.mirrorctl.attach.BlockDeviceBackend;
import io.mirrorctl.attach.BlockDeviceBackendSelector;
import io.mirrorctl.attach.FileSystemMounter;
import io.mirrorctl.attach.SharedAttachOptions;
import io.mirrorctl.attach.XfsUuidCheck;
import io.mirrorctl.cli.command.base.DiskSubcommand;
import io.mirrorctl.cli.command.base.DurationOptionParser;
import io.mirrorctl.cli.command.config.NodeConfigFile;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.stream.Stream;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/**
 * The {@code attach} command, which attaches an array as a block device and optionally mounts it.
 */
@Command(
    name = "attach",
    description = {
      "Attach an array as a block device, and mount it.",
      "If the node fails, requests wait and then continue through the next node, or"
          + " through the same node when it returns. Without --shared, only one host at a time can"
          + " attach an array. This command requires root. Do not put swap space on an array: it can"
          + " deadlock the host.",
      "A snapshot is mounted read-only, without being copied. It stays readable until the node on this host stops.",
      "Under systemd, the service mirrorctl-attachments holds the array, and journalctl -u"
          + " mirrorctl-attachments shows the log. Otherwise, the log is written to"
          + " /run/mirrorctl/attach/NAME/log, or to standard error with --foreground."
          + " $MIRRORCTL_RUNTIME_DIRECTORY replaces the directory for"
          + " attachments; nodes and disk servers on this host need the same value."
    })
public final class AttachCommand extends DiskSubcommand {
  private static final ImmutableSet<String> NON_SERVICE_OPTIONS =
      ImmutableSet.of("at", "at-boot", "mkfs", "mount-options", "wait");

  @Parameters(
      paramLabel = "NAME",
      arity = "0..1",
      description = "The array, or a snapshot as VOLUME@NAME.")
  private Optional<String> name;

  @Option(names = "--list", description = "List the arrays attached to this host.")
  private boolean list;

  @Option(
      names = "--nbd",
      paramLabel = "ADDR",
      description =
          "The NBD address of a node that serves the array: host:port, unix:PATH, or a URL"
              + " such as nbds://host. Repeat this option to list several nodes. Default: the node"
              + " at --socket and, for a clustered array, the other nodes of its cluster.")
  private List<String> nbd = new ArrayList<>();

  @Option(
      names = "--at",
      paramLabel = "DIR",
      description = "Mount the array's file system on this empty or new directory.")
  private Optional<Path> mountPoint;

  @Option(
      names = "--mkfs",
      paramLabel = "TYPE",
      description =
          "Create a file system, such as ext4, if the array is blank. An existing file system"
              + " of this type is kept. Any other content is refused with exit status 4. Unless the"
              + " array is new and has never been written, all of it except holes is read first.")
  private Optional<String> mkfs;

  @Option(
      names = "--at-boot",
      description =
          "Install systemd units that attach and mount the array now and at every boot."
              + " detach --forget removes them.")
  private boolean atBoot;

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
              + " FUSE and a loop device. Default: fuse if it is available, and otherwise nbd on"
              + " Linux 6.14 or later. Snapshots always use fuse.")
  private Optional<BlockDeviceBackend> via;

  @Option(
      names = "--foreground",
      description =
          "Run until SIGTERM, then unmount and detach the array. When the device is"
              + " available, print one line: ready name=... device=..., followed by at=... if --at"
              + " is given. SIGHUP switches to the installed version without unmounting.")
  private boolean foreground;

  @Option(
      names = "--wait",
      description =
          "Wait instead of failing if no node responds or another host has attached the"
              + " array.")
  private boolean waitForNode;

  @Option(
      names = "--socket",
      paramLabel = "PATH",
      description = "The node's control socket. Default: $MIRRORCTL_SOCKET, or the standard path.")
  private Optional<Path> socket;

  @Option(
      names = "--shared",
      description =
          "Let other hosts attach this clustered array with --shared at the same time, for a"
              + " cluster file system or the live migration of virtual machines. Every write is"
              + " durable when it completes. --at accepts only OCFS2 and GFS2.")
  private boolean shared;

  @Option(
      names = "--io-timeout",
      paramLabel = "TIME",
      description =
          "With --shared, revoke the attachment when no node has responded, or a write has waited,"
              + " for this long. All requests then fail until the array is attached again. Default:"
              + " 60s, or more if the cluster has a long session timeout.")
  private Optional<String> ioTimeout;

  @Mixin private FailoverOptions failover;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    AttachmentStateRecord.requireRoot();
    if (list) {
      console.print(list());
      return ExitCode.DONE;
    }
    if (name.filter(SnapshotName::isSnapshot).isPresent()) {
      return attachSnapshot(name.get(), console);
    }
    String array = array(name.orElseThrow(() -> usage("Missing required parameter: 'NAME'")));
    if (foreground && (mkfs.isPresent() || atBoot)) {
      throw usage("--foreground cannot be combined with --mkfs or --at-boot");
    }
    var _ = sharing();
    Optional<BlankDeviceFormatter> fileSystem =
        parseArgument(() -> mkfs.map(BlankDeviceFormatter::new));
    Optional<Path> directory = directory();
    if (parseArgument(failover::isGiven)) {
      attachWithFailover(array, directory, fileSystem, console);
      return ExitCode.DONE;
    }
    Consumer<String> notes = text -> console.note("%s: %s", array, text);
    var boot = new SystemdMountConfig(HostSystem.local(), array);
    Optional<SystemdMountConfig.Plan> plan =
        atBoot
            ? Optional.of(
                parseArgument(
                    () -> boot.plan(serviceOptions(), directory, mountOptions.orElse(""))))
            : Optional.empty();
    if (plan.isPresent() && boot.check(plan.get()) && boot.isRunning()) {
      boot.enable(plan.get());
      return printAttached(array, directory, console);
    }
    if (plan.isPresent()) {
      boolean isDuplicate = runTrial(array, directory, fileSystem, console);
      boot.install(plan.get(), isDuplicate, notes);
    } else {
      checkAvailable(array, directory);
      var _ = attach(array, directory, fileSystem, false, console);
    }
    return foreground ? ExitCode.DONE : printAttached(array, directory, console);
  }

  private Optional<Path> directory() throws IOException {
    return mountPoint.isPresent()
        ? Optional.of(mountPoint.get().toFile().getCanonicalFile().toPath())
        : mountPoint;
  }

  private ExitCode attachSnapshot(String snapshot, Console console)
      throws IOException, InterruptedException {
    var steps =
        parseArgument(() ->
            new SnapshotAttach(
                SnapshotName.parse(snapshot),
                spec().commandLine().getParseResult(),
                nbd,
                mountOptions.orElse("")));
    Optional<Path> directory = directory();
    checkAvailable(snapshot, directory);
    BlockDeviceBackend backend = BlockDeviceBackendSelector.forSnapshot(via);
    steps.run(
        node(),
        export -> {
          var _ = start(snapshot, export, backend, directory, console);
        });
    if (foreground) {
      return ExitCode.DONE;
    }
    if (directory.isEmpty()) {
      console.note(
          "writes to the device do not change the snapshot, and detach discards them; mount its file systems with -o ro,nosuid,nodev, and add nouuid for XFS");
    }
    return printAttached(snapshot, directory, console);
  }

  /** Returns the options of a shared attachment, after checking them against the other options. */
  private Optional<SharedAttachOptions> sharing() {
    boolean withFailover = parseArgument(failover::isGiven);
    if (!shared) {
      if (ioTimeout.isPresent()) {
        throw usage("--io-timeout requires --shared");
      }
      if (failover.isForced() && !withFailover) {
        throw usage("--force requires --failover or --shared");
      }
      return Optional.empty();
    }
    if (withFailover) {
      throw usage(
          "--shared cannot be combined with --failover, which mounts an array on one host at a time");
    }
    if (mkfs.isPresent()) {
      throw usage(
          "--shared cannot be combined with --mkfs, because another host may be using the array; attach it without --at, and run mkfs.ocfs2 or mkfs.gfs2 on one host");
    }
    Optional<Duration> timeout =
        parseArgument(() ->
            ioTimeout.map(text ->
                new SharedAccess(DurationOptionParser.parse("--io-timeout", text)).ioTimeout()));
    return Optional.of(new SharedAttachOptions(timeout));
  }

  private void checkAvailable(String array, Optional<Path> directory) throws IOException {
    BlockDeviceAttachment.checkNotAttached(array, directory, shared);
    if (directory.isPresent()) {
      checkMountPoint(directory.get());
    }
  }

  /**
   * Attaches and detaches the array, to report errors that a service would retry forever. The file
   * system is mounted in a temporary directory, because systemd would start the services that the
   * real mount point wants, and they would then lose their files.
   *
   * @return whether the mount needed {@code nouuid}
   */
  private boolean runTrial(
      String array,
      Optional<Path> directory,
      Optional<BlankDeviceFormatter> fileSystem,
      Console console)
      throws IOException, InterruptedException {
    checkAvailable(array, directory);
    if (directory.isEmpty()) {
      return attach(array, directory, fileSystem, true, console);
    }
    Files.createDirectories(directory.get());
    Path temporary = Files.createTempDirectory(Path.of("/run"), "mirrorctl-trial-");
    try {
      return attach(array, Optional.of(temporary), fileSystem, true, console);
    } finally {
      // This fails, and deletes nothing, if the file system is still mounted.
      boolean _ = temporary.toFile().delete();
    }
  }

  /**
   * Attaches the array, and formats and mounts it as requested.
   *
   * @param trial whether to detach it again
   * @return whether it was mounted in the background with {@code nouuid}
   */
  private boolean attach(
      String array,
      Optional<Path> directory,
      Optional<BlankDeviceFormatter> fileSystem,
      boolean trial,
      Console console)
      throws IOException, InterruptedException {
    Consumer<String> notes = text -> console.note("%s: %s", array, text);
    BlockDeviceBackend backend = backend(array, console);
    AttachNodeList found = nodes(array, console);
    BlockDeviceAttachment.Request request = start(array, found, backend, directory, console);
    if (foreground) {
      return false;
    }
    boolean keep = false;
    try {
      if (fileSystem.isPresent()) {
        AttachmentStateRecord attached = AttachmentStateRecord.find(array).orElseThrow();
        Path device = attached.device().orElseThrow();
        fileSystem.get().apply(attached, found, console);
        if (directory.isPresent()) {
          FileSystemMounter.mount(request, device, directory.get());
        }
      }
      keep = !trial;
      return MountPoint.all().stream()
          .filter(mount -> directory.equals(Optional.of(mount.path())))
          .anyMatch(mount -> XfsUuidCheck.isDisabledIn(mount.options()));
    } finally {
      if (!keep) {
        AttachmentStateRecord.find(array).orElseThrow().detach(false, notes, Env.system());
      }
    }
  }

  private BlockDeviceBackend backend(String array, Console console) throws IOException {
    return BlockDeviceBackendSelector.select(via, text -> console.note("%s: %s", array, text));
  }

  /** Creates the device, and mounts it unless it has to be formatted first. */
  private BlockDeviceAttachment.Request start(
      String array,
      AttachNodeList found,
      BlockDeviceBackend backend,
      Optional<Path> directory,
      Console console)
      throws IOException, InterruptedException {
    if (directory.isPresent()) {
      Files.createDirectories(directory.get());
    }
    var request =
        new BlockDeviceAttachment.Request(
            array,
            found.nodes(),
            found.tls(),
            backend,
            mkfs.isPresent() ? Optional.empty() : directory,
            mountOptions.orElse(""),
            waitForNode,
            Optional.empty(),
            AttachmentStarter.owner(foreground),
            sharing());
    var starter = new AttachmentStarter(text -> console.note("%s: %s", array, text), Env.system());
    if (foreground) {
      starter.startInForeground(request, console);
    } else {
      starter.startInBackground(request);
    }
    return request;
  }

  private void attachWithFailover(
      String array,
      Optional<Path> directory,
      Optional<BlankDeviceFormatter> fileSystem,
      Console console)
      throws IOException, InterruptedException {
    if (foreground) {
      throw usage("--failover cannot be combined with --foreground");
    }
    if (AttachmentStateRecord.find(array).filter(AttachmentStateRecord::shared).isPresent()) {
      // Failover replaces only an exclusive attachment, because the other hosts would refuse it.
      BlockDeviceAttachment.checkNotAttached(array, directory, false);
    }
    var command =
        parseArgument(() ->
            new FailoverAttach(
                HostSystem.local(),
                array,
                failover.settings(directory),
                mountOptions,
                via,
                Optional.of(node().socket()).filter(_ -> nbd.isEmpty()),
                console,
                Env.system()));
    var _ = BlockDeviceBackendSelector.select(via, _ -> {});
    command.run(
        nodes(array, console),
        diskTls().equals(NbdClientTls.DEFAULT),
        at -> runTrial(array, at, fileSystem, console));
  }

  private static ExitCode printAttached(String array, Optional<Path> directory, Console console)
      throws IOException {
    AttachmentStateRecord attached = AttachmentStateRecord.find(array).orElseThrow();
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

  static void checkMountPoint(Path directory) throws IOException {
    if (Files.notExists(directory)) {
      return;
    }
    if (!Files.isDirectory(directory)) {
      throw new CommandException(
          ExitCode.FAILED,
          "--at %s: this is not a directory; specify an empty or new one".formatted(directory));
    }
    try (Stream<Path> entries = Files.list(directory)) {
      if (entries.findAny().isPresent()) {
        throw new CommandException(
            ExitCode.FAILED,
            "--at %s: the directory is not empty, and its contents would be hidden; specify an empty one"
                .formatted(directory));
      }
    }
  }

  @Override
  protected NodeClient node() {
    return new NodeClient(socket.orElseGet(ControlSocketFile::defaultClientPath).toAbsolutePath());
  }

  private AttachNodeList nodes(String array, Console console)
      throws IOException, InterruptedException {
    return AttachNodeList.of(nbd, diskTls(), this::node, array, waitForNode, console);
  }

  /**
   * Returns the options to pass to the systemd service, so that it attaches the array as this
   * command would.
   */
  private List<String> serviceOptions() {
    List<String> options = new ArrayList<>();
    NodeConfigFile.toSettings(spec().commandLine().getParseResult())
        .forEach((key, value) -> {
          if (!NON_SERVICE_OPTIONS.contains(key)) {
            List<?> values = value instanceof List<?> several ? several : List.of(value);
            values.forEach(one -> options.add("--" + key + "=" + one));
          }
        });

    return options;
  }

  private CommandOutputReport list() throws IOException {
    List<CommandOutputReport> rows = new ArrayList<>();
    for (AttachmentStateRecord attached : AttachmentStateRecord.all()) {
      rows.add(report(attached).build());
    }
    var report = CommandOutputReport.builder().table("attached", rows);
    if (rows.isEmpty()) {
      report.line("nothing is attached");
    }
    return report.build();
  }

  private static CommandOutputReport.Builder report(AttachmentStateRecord attached)
      throws IOException {
    String device = attached.device().map(Path::toString).orElse(null);
    String state = attached.stateText();
    List<String> mounts = attached.mounts().stream().map(Path::toString).toList();
    return CommandOutputReport.builder()
        .field("name", "Name", attached.name())
        .field("device", "Device", device, device == null ? "-" : device)
        .field("mounts", "Mounted at", mounts, mounts.isEmpty() ? "-" : String.join(", ", mounts))
        .field("shared", "Shared", attached.shared(), attached.shared() ? "yes" : "no")
        .field("node", "Node", attached.node())
        .field("state", "State", state);
  }
}

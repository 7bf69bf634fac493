package io.mirrorctl.cli.command.server;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.host.MdadmAutoAssemblyExclusion;
import io.mirrorctl.cli.host.StateDirectory;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.process.ExportedDiskLocator;
import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Pattern;
import java.util.stream.StreamSupport;
import picocli.CommandLine.Command;

/** The {@code protect-disks} command, which prepares the disks that are in use for a reboot. */
@Command(
    name = "protect-disks",
    description = {
      "Keep Linux md away from the disks that this host uses.",
      "The command makes mdadm ignore the running arrays that this host starts at boot, and the"
          + " arrays on the disks that it exports. It also records the identity of each disk that"
          + " is exported under a name such as /dev/sdb. The package and the services run this"
          + " command automatically."
    })
public final class ProtectDisksCommand extends Subcommand {
  /** How long to wait for each disk or node. A node does not reply while it waits for ZooKeeper. */
  private static final int TIMEOUT_SECONDS = 20;

  private static final Pattern DISK_VARIABLE =
      Pattern.compile("(?m)^\\s*DISK\\s*=\\s*[\"']?(/[^\"'\\n]*?)[\"']?\\s*$");

  private final HostSystem host;
  private final Set<UUID> arrays = new TreeSet<>();
  private boolean complete = true;

  ProtectDisksCommand() {
    this(HostSystem.local());
  }

  ProtectDisksCommand(HostSystem host) {
    this.host = host;
  }

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (!Files.isWritable(host.path("/etc"))) {
      throw new CommandException(
          ExitCode.FAILED, "protect-disks cannot write to /etc; run it as root");
    }
    for (Path file : list("/etc/mirrorctl", "disk-*.env")) {
      collect(file, () -> exportedArray(file), console);
    }
    for (Path socket : list("/run/mirrorctl", "*.sock")) {
      collect(socket, () -> startedArrays(new NodeClient(socket)), console);
    }
    var exclusion = new MdadmAutoAssemblyExclusion(host, note -> console.note("%s", note));
    List<String> excluded = arrays.stream().filter(exclusion::exclude).map(MdUuid::format).toList();
    complete &= exclusion.updateInitramfs() && excluded.size() == arrays.size();
    var report = CommandOutputReport.builder().data("excluded", excluded);
    excluded.forEach(uuid -> report.line("mdadm ignores the array %s.".formatted(uuid)));
    console.print(report.build());
    return complete ? ExitCode.DONE : ExitCode.FAILED;
  }

  private List<Path> list(String directory, String glob) throws IOException {
    if (!Files.isDirectory(host.path(directory))) {
      return List.of();
    }
    try (DirectoryStream<Path> entries = Files.newDirectoryStream(host.path(directory), glob)) {
      return StreamSupport.stream(entries.spliterator(), false).sorted().toList();
    }
  }

  /** Adds the arrays of one disk or node. Its failure does not affect the other ones. */
  private void collect(Path source, Callable<List<UUID>> query, Console console)
      throws InterruptedException {
    var task = new FutureTask<>(query);
    Env.system().io().execute(task);
    try {
      arrays.addAll(task.get(TIMEOUT_SECONDS, TimeUnit.SECONDS));
    } catch (ExecutionException | TimeoutException e) {
      complete = false;
      console.note(
          "%s was skipped: %s; repeat mirrorctl protect-disks when it works again",
          source, e.getCause() == null ? "there was no response" : e.getCause().getMessage());
    }
  }

  private List<UUID> exportedArray(Path file) throws IOException {
    String name = file.getFileName().toString().replaceAll("^disk-|\\.env$", "");
    String settings = host.read("/etc/mirrorctl/" + file.getFileName()).orElse("");
    if (settings.contains("--pool-uuid")) {
      return List.of(); // Linux md does not look into the files of a pool.
    }
    Optional<Path> configured =
        DISK_VARIABLE
            .matcher(settings)
            .results()
            .reduce((_, last) -> last)
            .map(match -> Path.of(match.group(1)));
    // Only a running server proves that a kernel name still refers to the exported disk.
    if (configured.isEmpty()
        || (host.runsSystemd()
            && !host.systemd().isActive("mirrorctl-disk@%s.service".formatted(name)))) {
      return List.of();
    }
    var locator = new ExportedDiskLocator(StateDirectory.forServices(host), Env.system());
    if (locator.isUnrecorded(configured.get())) {
      var _ = locator.record(configured.get(), configured.get());
    }
    return Optional.of(locator.locate(configured.get()).toString())
        .filter(MdadmAutoAssemblyExclusion::isBlockDevice)
        .flatMap(DiskOpener.DEFAULT::readSuperblock)
        .map(superblock -> List.of(superblock.setUuid()))
        .orElse(List.of());
  }

  private static List<UUID> startedArrays(NodeClient node)
      throws IOException, InterruptedException {
    Optional<AutostartNames> autostart = callIfPossible(node, new NodeRequest.Autostart());
    if (autostart.isEmpty()) {
      return List.of();
    }
    Set<UUID> found = new TreeSet<>();
    for (ArraySummary array : node.status()) {
      if (autostart.get().configured().contains(array.name())
          || autostart.get().remembered().contains(array.name())) {
        callIfPossible(node, new NodeRequest.Detail(array.name()))
            .filter(MdadmAutoAssemblyExclusion::hasBlockDevice)
            .ifPresent(detail -> found.add(MdUuid.parse(detail.uuid())));
      }
    }
    return List.copyOf(found);
  }

  /** Returns empty if the node or the array is not running, or if the node is too old. */
  private static <A> Optional<A> callIfPossible(NodeClient node, NodeRequest<A> request)
      throws IOException, InterruptedException {
    try {
      return Optional.of(node.call(request));
    } catch (CommandException e) {
      return Optional.empty();
    }
  }
}

package io.mirrorctl.cli.upgrade;

import io.mirrorctl.attach.AttachmentReloader.Supervisor;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.setup.TlsUpgrade;
import io.mirrorctl.cli.turn.HostUpgradeTurn;
import io.mirrorctl.cli.turn.UpgradeTurn;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.control.CommandWork;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;

/** The {@code upgrade} command, which switches this host's services to the installed version. */
@Command(
    name = "upgrade",
    description = {
      "Switch the services of this host to the installed version.",
      "The command checks their settings, restarts ZooKeeper, the disk servers and the node, and"
          + " reloads the attachments. File systems stay mounted, and stopped services stay"
          + " stopped. You can run it on all hosts at once, because they take turns. On a single"
          + " host, I/O pauses during the restart.",
      "Also run it after an update of Java or of a system library, to restart the services that"
          + " still use the replaced files.",
      "A cluster that was set up without TLS needs the command twice on each host. The first run"
          + " makes the host offer TLS. Once all hosts do, the second run makes it require TLS.",
      "If the command is interrupted, run it again. It exits with status 2 if the installed"
          + " version rejects a setting or a process of release 0.5 or older runs, and with"
          + " status 4 if the cluster cannot do without this"
          + " host, if the restart would make reads of damaged sectors fail, if a pool's directory"
          + " is unsafe, or if TLS cannot be required yet."
    },
    footer = {"", "Example: mirrorctl upgrade --dry-run", "         mirrorctl upgrade"})
public final class UpgradeCommand extends Subcommand {
  /** Opens the turn of a host; see {@link HostUpgradeTurn#open}. */
  interface TurnOpener {
    UpgradeTurn open(
        HostSystem host,
        Root root,
        List<NodeClient> nodes,
        UpgradeTurn.Options options,
        Consumer<String> notes)
        throws IOException;
  }

  /** Creates the pass of a host towards TLS. */
  interface PassOpener {
    TlsUpgrade open(HostSystem host, boolean dryRun, Consumer<String> notes);
  }

  @Option(
      names = "--timeout",
      paramLabel = "TIME",
      description =
          "Exit with status 1 if any one wait takes longer than this, such as 30m. Default: 5m"
              + " for the start of a service, 2m for a reload, and no limit for the cluster.")
  private Optional<String> timeout;

  @Option(
      names = "--allow-outage",
      description =
          "Proceed even if the cluster cannot do without this host. The hosts still take turns.")
  private boolean allowOutage;

  @Option(
      names = "--accept-read-errors",
      description =
          "Restart a node of release 0.6 even if its arrays have damaged sectors, whose reads then"
              + " fail.")
  private boolean acceptReadErrors;

  @Option(
      names = "--release",
      paramLabel = "HOST",
      description =
          "Only end the turn of a host whose upgrade was interrupted, so that others can continue.")
  private Optional<String> release;

  @Option(
      names = "--check",
      description =
          "Only check that this program, which need not be installed, would refuse no server,"
              + " initiator, array or attachment that release 0.6 accepts, and that no process of"
              + " release 0.5 or older runs.")
  private boolean check;

  @Mixin private DryRunOption dryRun;

  private final HostSystem host;
  private final HostProcesses processes;
  private final TurnOpener turns;
  private final PassOpener passes;
  private final Path home;

  UpgradeCommand() {
    this(
        HostSystem.local(),
        new HostProcesses.Live(Env.system(), Await.DEFAULT_TIMEOUT),
        HostUpgradeTurn::open,
        TlsUpgrade::new,
        Path.of(System.getProperty("java.class.path")).toAbsolutePath().resolveSibling(""));
  }

  UpgradeCommand(
      HostSystem host, HostProcesses processes, TurnOpener turns, PassOpener passes, Path home) {
    this.host = host;
    this.processes = processes;
    this.turns = turns;
    this.passes = passes;
    this.home = home;
  }

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    work()
        .begin(new CommandWork(CommandWork.Kind.FOREGROUND, "the upgrade of this host", "status"));
    Optional<Duration> limit = timeout.map(text -> parseDuration("--timeout", text));
    if (release.isPresent() && (dryRun.isGiven() || allowOutage)) {
      throw usage("--release cannot be combined with --dry-run or --allow-outage");
    }
    if (check && release.isPresent()) {
      throw usage("--check cannot be combined with --release");
    }
    if (!Files.isWritable(host.path("/run"))) {
      throw new CommandException(
          ExitCode.FAILED, "only root can upgrade the services; run this as root");
    }
    if (release.isEmpty()) {
      new ReleaseCheck(processes).check();
    }
    Consumer<String> notes = note -> console.note("%s", note);
    List<NodeUnit> nodeUnits = NodeUnit.find(host, root());
    if (check) {
      checkAccess(nodeUnits, notes);
      String result = "This version would refuse nothing that release 0.6 accepts on this host.";
      console.print(CommandOutputReport.builder().data("done", result).line(result).build());
      return ExitCode.DONE;
    }
    List<NodeClient> nodes = NodeUnit.clients(nodeUnits);
    try (UpgradeTurn turn =
        turns.open(host, root(), nodes, new UpgradeTurn.Options(limit, allowOutage), notes)) {
      if (release.isPresent()) {
        String result = turn.release(release.get());
        console.print(CommandOutputReport.builder().data("done", result).line(result).build());
        return ExitCode.DONE;
      }
      List<String> steps = new ArrayList<>();
      Consumer<HostUpgrade.Step> reporter =
          step -> {
            steps.add(step.action() + " " + step.target());
            if (console.isHumanReadable()) {
              console.print(
                  CommandOutputReport.builder()
                      .line("%-8s%s".formatted(step.action(), step.target()))
                      .build());
            }
          };
      try (var _ = lockOutSetup()) {
        HostUpgrade.Remainder left =
            new HostUpgrade(
                    host,
                    processes,
                    nodeUnits,
                    passes.open(host, dryRun.isGiven(), notes),
                    home,
                    limit,
                    dryRun.isGiven(),
                    acceptReadErrors,
                    reporter,
                    notes)
                .run(turn);
        console.print(report(steps, left));
        return left.hasServer() ? ExitCode.FAILED : ExitCode.DONE;
      }
    }
  }

  private void checkAccess(List<NodeUnit> nodes, Consumer<String> notes)
      throws IOException, InterruptedException {
    if (!host.runsSystemd()) {
      throw new CommandException(
          ExitCode.FAILED,
          "systemd is not running, so the services are unknown; run the command of each server with this program and --check");
    }
    try (var _ = lockOutSetup()) {
      var servers = new ServerCheck(host, nodes, notes);
      for (SystemdUnit unit : ServiceUnits.all(host)) {
        if (ServiceUnits.isInUse(unit) && ServiceUnits.isServer(host, unit)) {
          servers.checkAuthentication(unit);
        }
      }
      new AccessCheck(processes, notes).check(nodes);
      new BackendCheck(host, processes).check();
    }
  }

  private LockFile lockOutSetup() throws IOException {
    return LockFile.tryAcquire(host.path("/run/mirrorctl-setup"))
        .orElseThrow(() ->
            new CommandException(
                ExitCode.FAILED,
                "setup or another upgrade is running on this host; wait until it has finished"));
  }

  private CommandOutputReport report(List<String> steps, HostUpgrade.Remainder left)
      throws IOException {
    String version = BuildIdentity.current().text();
    List<String> reattach =
        left.supervisors().stream()
            .filter(supervisor -> !supervisor.isService())
            .flatMap(supervisor -> supervisor.arrays().stream())
            .toList();
    boolean oldService = left.supervisors().stream().anyMatch(Supervisor::isService);
    boolean restartable = oldService && processes.attachmentsSurviveRestart();
    List<String> unmanaged =
        left.unmanaged().stream()
            .map(service -> "%s (process %s)".formatted(service.label(), service.pid()))
            .toList();
    var report =
        CommandOutputReport.builder()
            .data("version", version)
            .data("dryRun", dryRun.isGiven())
            .data("changed", !steps.isEmpty())
            .data("steps", steps)
            .data("reattach", reattach)
            .data("attachServiceOutdated", oldService)
            .data("attachServiceRestartable", restartable)
            .data("restartManually", unmanaged);
    if (dryRun.isGiven() && !steps.isEmpty()) {
      report.line("This was a dry run. Nothing was changed.");
    } else if (unmanaged.isEmpty()) {
      report.line(
          (steps.isEmpty()
                  ? "Nothing needed to be changed. The installed version is %s."
                  : "This host has been switched to %s.")
              .formatted(version));
    }
    if (!unmanaged.isEmpty()) {
      report.line(
          "None of the supplied systemd units runs these outdated processes. Restart them in this order"
              + (left.hasServer()
                  ? ", on one host at a time, after mirrorctl ok-to-stop --wait:"
                  : ":"));
      unmanaged.forEach(service -> report.line("  " + service));
    }
    for (String array : reattach) {
      report.line(
          "The attachment of %s keeps a process of the old version. Detach it and attach it again when its file system can be unmounted."
              .formatted(array));
    }
    if (restartable) {
      report.line(
          "The supervisor of the attach service keeps its old version and libraries. To switch it with a short pause, run systemctl kill mirrorctl-attachments.");
    } else if (oldService) {
      report.line(
          "The supervisor of the attach service keeps its old version and libraries. Do not kill it: systemd does not hold all descriptors of its devices, so they could fail. To switch it, detach all arrays that this host holds or stands by for, and then attach them again, or reboot the host.");
    }
    left.tlsAdvice().forEach(report::line);
    return report.build();
  }
}

package io.mirrorctl.cli.command.array;

import com.google.common.collect.ListMultimap;
import com.google.common.collect.Multimaps;
import io.mirrorctl.cli.command.base.HealthReportFormatter;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.TestExitStatusOption;
import io.mirrorctl.cli.command.base.WaitReasonPrinter;
import io.mirrorctl.cli.command.iscsi.TargetStatusFormatter;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.OutputSeverity;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.ClusterVersions;
import io.mirrorctl.node.daemon.DiskIoMethodStatus;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.versions.HostService;
import io.mirrorctl.node.daemon.versions.HostServices;
import io.mirrorctl.node.targets.TargetStatus;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;

/** The {@code status} command, which shows a node's arrays and the problems of the cluster. */
@Command(name = "status", description = "Show the arrays, the pools and the cluster's problems.")
public final class StatusCommand extends NodeSubcommand {
  private static final CountDownLatch NEVER = new CountDownLatch(1);

  /** The longest wait for the scan of this host's processes, which a hung file system can block. */
  private static final Duration SCAN_TIMEOUT = Duration.ofSeconds(2);

  private @Nullable Future<List<HostService>> scan;

  @Option(names = "--watch", description = "Refresh the output every second until interrupted.")
  private boolean watch;

  @Mixin private TestExitStatusOption test;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (watch && test.isGiven()) {
      throw usage("--test and --watch cannot be combined");
    }
    return test.run(this::show, console);
  }

  private ExitCode show(Console console) throws IOException, InterruptedException {
    while (watch) {
      try {
        var _ = printStatus(console);
      } catch (NodeClient.NodeDisconnectedException e) {
        // The next refresh shows the current state.
      }
      boolean _ = NEVER.await(1, TimeUnit.SECONDS);
    }
    boolean healthy = printStatus(console);
    return test.isGiven() && !healthy ? ExitCode.FAILED : ExitCode.DONE;
  }

  /** Prints the status. Returns false if any array is degraded or in a worse state. */
  private boolean printStatus(Console console) throws IOException, InterruptedException {
    List<ArraySummary> arrays;
    NodeClient node = node();
    Future<List<HostService>> local = startScan();
    try (var _ = WaitReasonPrinter.start(console, node)) {
      arrays = node.status();
    } catch (CommandException e) {
      if (e.code() == ExitCode.NO_NODE) {
        noteOlderServices(console, await(local));
      }
      throw e;
    }
    Map<String, List<String>> risks = node().call(new NodeRequest.Risks());
    Health health = node().call(new NodeRequest.Problems());
    PoolOverview pools = node().call(new NodeRequest.Pools());
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .addAll(
                report(
                    console,
                    arrays,
                    risks,
                    health,
                    targets(),
                    node().call(new NodeRequest.Holders()),
                    Multimaps.index(
                        node().call(new NodeRequest.MountedFileSystems()), FileSystemUsage::array),
                    pools,
                    node().call(new NodeRequest.DiskIo())))
            .addAll(PoolStatusFormatter.tables(pools, console))
            .addAll(SnapshotFormatter.summary(pools.snapshots(), console))
            .addAll(SnapshotFormatter.schedules(pools.schedules()))
            .addAll(ReplicaFormatter.table(pools.replicas()));
    report.addAll(insecure(sendIfSupported(new NodeRequest.InsecureProtocols())));
    report.addAll(HealthReportFormatter.of(health, pools, console));
    OlderServicesReport older =
        OlderServicesReport.of(
            BuildIdentity.current(), await(local), node().call(new NodeRequest.Versions()));
    report.addAll(console.isHumanReadable() ? older.text() : older.data());
    console.print(report.build());
    console.checkOutputWritten();
    if (arrays.stream().anyMatch(ArraySummary::isRestarting)) {
      return false;
    }
    return health.problems().stream()
        .noneMatch(problem -> failsTest(problem, health.node(), arrays));
  }

  /** Reports the older services of a host without a running node, such as a witness. */
  private static void noteOlderServices(Console console, List<HostService> local) {
    var older =
        OlderServicesReport.of(BuildIdentity.current(), local, new ClusterVersions("", List.of()));
    if (!older.older().isEmpty()) {
      console.note(
          "these services of this host run an older version: %s; to switch them, run mirrorctl"
              + " upgrade",
          String.join(", ", older.older().stream().map(RunningVersion::label).toList()));
    }
  }

  /**
   * Scans this host while the node responds. With {@code --watch}, blocked scans do not pile up.
   */
  private Future<List<HostService>> startScan() {
    if (scan == null || scan.isDone()) {
      scan = Await.start(Env.system().ioOrHere(), () -> HostServices.ofThisProgram().scan());
    }
    return scan;
  }

  /** Returns the result of a scan, or nothing if it fails. The node's view then stands in. */
  private static List<HostService> await(Future<List<HostService>> scan) {
    try {
      return Await.within(scan, SCAN_TIMEOUT, "scanning the processes");
    } catch (IOException | TimeoutException e) {
      return List.of();
    }
  }

  /**
   * Returns whether a problem makes {@code --test} fail. A problem on another node fails the test
   * only if the problem is critical and concerns an array that both the affected node and the
   * queried node use.
   */
  private static boolean failsTest(Problem problem, String node, List<ArraySummary> arrays) {
    boolean critical = problem.severity() == Severity.CRITICAL;
    if (problem.nodes().contains(node)) {
      return critical
          || ProblemCode.ARRAY_DEGRADED.matches(problem)
          || (ProblemCode.POOL_DEGRADED.matches(problem)
              && !arrays.stream().allMatch(ArraySummary::hasAllMembers));
    }
    return critical
        && arrays.stream()
            .filter(array -> array.name().equals(problem.array()))
            .flatMap(array -> array.slots().stream())
            .anyMatch(slot -> problem.nodes().contains(slot.node()));
  }

  /** Builds a report with one line per array, in the style of /proc/mdstat. */
  private static CommandOutputReport report(
      Console console,
      List<ArraySummary> arrays,
      Map<String, List<String>> risks,
      Health health,
      List<TargetStatus> targets,
      Map<String, ArrayHolder> holders,
      ListMultimap<String, FileSystemUsage> fileSystems,
      PoolOverview pools,
      DiskIoMethodStatus diskIo) {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (!console.isHumanReadable()) {
      report.items(
          "arrays",
          arrays.stream()
              .map(array ->
                  summary(
                      array,
                      risks,
                      targets,
                      pools,
                      holders.getOrDefault(array.name(), ArrayHolder.NONE),
                      fileSystems.get(array.name())))
              .toList());
      return report.group("diskIo", diskIo(diskIo)).build();
    }
    if (arrays.isEmpty()) {
      report.line("no arrays");
    }
    for (ArraySummary array : arrays) {
      if (array.raidDisks() == 0) {
        report.line(
            "%1$s : %2$s, see mirrorctl detail %1$s".formatted(array.name(), array.state()),
            OutputSeverity.BAD);
        continue;
      }
      ArrayHolder holder = holders.getOrDefault(array.name(), ArrayHolder.NONE);
      Optional<Problem> critical =
          health.local().problems().stream()
              .filter(problem ->
                  problem.severity() == Severity.CRITICAL && problem.array().equals(array.name()))
              .findFirst();
      report.line(
          "%s : %s%s raid1 %s [%d/%d] [%s]%s%s%s%s%s%s%s"
              .formatted(
                  array.name(),
                  array.state(),
                  array.readOnly() ? " (read-only)" : "",
                  ByteSize.format(array.sizeBytes()),
                  array.raidDisks(),
                  array.inSync(),
                  array.map(),
                  PoolStatusFormatter.suffix(array.name(), pools),
                  // Every node runs every volume, so their slots would only repeat each other.
                  array.slots().size() > 1 && pools.volume(array.name()).isEmpty()
                      ? "  slots " + ArrayStatusFormatter.slots(array.slots())
                      : "",
                  array.sync().map(sync -> "  " + ArrayStatusFormatter.sync(sync)).orElse(""),
                  alias(array),
                  lun(TargetStatusFormatter.text(array.name(), targets)),
                  ArrayHolderFormatter.suffix(holder),
                  critical.map(problem -> "  CRITICAL: " + problem.code()).orElse("")),
          critical.isPresent() || array.inSync() == 0
              ? OutputSeverity.BAD
              : array.hasAllMembers() ? OutputSeverity.PLAIN : OutputSeverity.WARNING);
      fileSystems.get(array.name()).forEach(usage -> report.line(FileSystemFormatter.line(usage)));
      ArrayHolderFormatter.lines(holder).forEach(report::line);
      array
          .namesake()
          .ifPresent(notice -> report.line("  note: " + notice, OutputSeverity.WARNING));
    }
    if (!arrays.isEmpty()) {
      diskIo.notice().ifPresent(notice -> report.line(notice, OutputSeverity.WARNING));
    }
    return report.build();
  }

  /** Reports the node's opt-out from authentication. Nodes of release 0.6 report nothing. */
  private static CommandOutputReport insecure(Optional<List<String>> protocols) {
    var report = CommandOutputReport.builder().data("insecure", protocols);
    protocols
        .filter(names -> !names.isEmpty())
        .ifPresent(names ->
            report.line(
                "insecure: %s (authentication is not required)".formatted(String.join(", ", names)),
                OutputSeverity.WARNING));
    return report.build();
  }

  private static CommandOutputReport diskIo(DiskIoMethodStatus diskIo) {
    return CommandOutputReport.builder()
        .data("by", diskIo.by())
        .data("reason", diskIo.reason())
        .build();
  }

  private static String lun(String text) {
    return text.isEmpty() ? "" : "  " + text;
  }

  /**
   * Returns a remark that shows the array's on-disk name, if this node runs the array under a
   * different name.
   */
  private static String alias(ArraySummary array) {
    String superblockName =
        array.setName().map(full -> full.substring(full.indexOf(':') + 1)).orElse("");
    return superblockName.isEmpty() || superblockName.equals(array.name())
        ? ""
        : "  (%s in its superblocks)".formatted(superblockName);
  }

  private static CommandOutputReport summary(
      ArraySummary array,
      Map<String, List<String>> risks,
      List<TargetStatus> targets,
      PoolOverview pools,
      ArrayHolder holder,
      List<FileSystemUsage> fileSystems) {
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .data("name", array.name())
            .data("setName", array.setName())
            .data("state", array.state())
            .data("readOnly", array.readOnly())
            .data("sizeBytes", array.sizeBytes())
            .data("raidDisks", array.raidDisks())
            .data("inSync", array.inSync())
            .data("map", array.map())
            .data("pools", pools.volume(array.name()).map(PoolOverview.Volume::pools))
            .addAll(PoolStatusFormatter.claim(array.name(), pools))
            .items("slots", array.slots().stream().map(ArrayStatusFormatter::slot).toList());
    report.group("sync", array.sync().map(ArrayStatusFormatter::syncData));
    array.namesake().ifPresent(notice -> report.data("namesake", notice));
    if (risks.containsKey(array.name())) {
      report.data("risks", risks.get(array.name()));
    }
    return report
        .addAll(TargetStatusFormatter.lun(array.name(), targets))
        .addAll(ArrayHolderFormatter.data(holder))
        .items("fileSystems", fileSystems.stream().map(FileSystemFormatter::data).toList())
        .build();
  }
}

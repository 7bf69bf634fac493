package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.host.MdadmAutoAssemblyExclusion;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.DiskScanResult;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code assemble} command, which starts an array on a node and exports it over NBD. */
@Command(
    name = "assemble",
    description = "Start an array and export it over NBD under the same name.",
    customSynopsis = {
      "mirrorctl assemble NAME DISK... [--run] [--readonly] [--force] [--coherent] [--socket PATH]",
      "       mirrorctl assemble NAME [DISK...] --remember [--socket PATH]",
      "       mirrorctl assemble --scan [--socket PATH]"
    })
public final class AssembleCommand extends NodeSubcommand {
  @Parameters(
      index = "0",
      arity = "0..1",
      paramLabel = "NAME",
      description = "The name under which the node runs the array.")
  private Optional<String> name;

  @Parameters(
      index = "1..*",
      arity = "0..*",
      paramLabel = "DISK",
      description = "The member disks.")
  private List<String> disks = List.of();

  @Option(
      names = "--scan",
      description = {
        "Find the members by their superblocks among the disks in the node's"
            + " configuration file, and start the arrays that the file lists. If the file"
            + " lists no arrays, start every complete array of this cluster or host. Each"
            + " skipped disk or array is reported with the reason. The exit status is 1 if a"
            + " disk or array was skipped unexpectedly."
      })
  private boolean scan;

  @Option(
      names = "--run",
      description =
          "Start without members that are missing, in use or damaged. The start is"
              + " refused if there is evidence that such a member has newer data.")
  private boolean run;

  @Option(names = "--readonly", description = "Do not write anything to the disks.")
  private boolean readOnly;

  @Option(
      names = "--force",
      description =
          "With --run, start from old data even if the excluded disks may hold newer"
              + " data, which is then lost. Also use former members that now contain other"
              + " data, which is erased. Also start a clustered array without joining its"
              + " cluster, or take it from an owner that appears inactive; this destroys data"
              + " if a node still uses the array.")
  private boolean force;

  @Option(
      names = "--coherent",
      description =
          "Serialize requests from different nodes to the same block, so that the block"
              + " never differs between members. All nodes must use the same setting. This"
              + " slows down nodes that access the same blocks in turn.")
  private boolean coherent;

  @Option(
      names = "--remember",
      description =
          "Also start the array after a reboot and, if it is shared, on all other nodes. Omit"
              + " the disks if the array is already running. stop --forget reverses this.")
  private boolean remember;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (scan) {
      return scan(console);
    }
    if (name.isEmpty() || (disks.isEmpty() && !remember)) {
      throw usage("Missing required parameters: NAME and DISK..., or --scan");
    }
    if (disks.isEmpty() && (run || readOnly || force || coherent)) {
      throw usage("--run, --readonly, --force and --coherent require DISK...");
    }
    String array = array(name.get());
    NodeRequest<ArrayDetail> request =
        disks.isEmpty()
            ? new NodeRequest.Detail(array)
            : new NodeRequest.Assemble(array, distinctDisks(disks), run, readOnly, force, coherent);
    ArrayDetail detail = send(console, request);
    if (!remember) {
      return ArrayStatusFormatter.printOutcome(console, detail, null);
    }
    var _ = send(console, new NodeRequest.Remember(array));
    if (MdadmAutoAssemblyExclusion.hasBlockDevice(detail)) {
      var mdadm = MdadmAutoAssemblyExclusion.local(console);
      mdadm.exclude(MdUuid.parse(detail.uuid()), detail.bitmap().kind().equals("clustered"));
      mdadm.updateInitramfsOrDefer();
    }
    ClusterWideCheck.Result others = ClusterWideCheck.of(node(), array).awaitStarted(console);
    // The earlier details may contain a notice about the record that has just been replaced.
    detail = send(console, new NodeRequest.Detail(array));
    if (console.isHumanReadable()) {
      return ArrayStatusFormatter.printOutcome(console, detail, null);
    }
    console.print(ArrayStatusFormatter.detail(detail, others.data()));
    return ExitCode.DONE;
  }

  private ExitCode scan(Console console) throws IOException, InterruptedException {
    if (name.isPresent() || remember || run || readOnly || force || coherent) {
      throw usage(
          "--scan cannot be combined with an array name or with array options; specify"
              + " arrays and their options in the node's configuration file");
    }
    DiskScanResult result = send(console, new NodeRequest.Scan());
    result.unreadable().forEach(reason -> console.note("left out: %s", reason));
    console.print(report(result));
    return result.complete() ? ExitCode.DONE : ExitCode.FAILED;
  }

  /** Builds the report for the result of a scan. */
  private static CommandOutputReport report(DiskScanResult result) {
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .data("disks", result.disks())
            .items("arrays", result.arrays().stream().map(AssembleCommand::scanned).toList())
            .data("unreadable", result.unreadable());
    if (result.arrays().isEmpty()) {
      report.line("no arrays on the %d disks that were scanned".formatted(result.disks()));
    }
    return report.build();
  }

  private static CommandOutputReport scanned(DiskScanResult.Entry array) {
    String text =
        switch (array.outcome()) {
          case ASSEMBLED -> "assembled";
          case RUNNING -> "in use already";
          case FAILED -> "left out: " + array.reason().orElse("");
          case FOREIGN -> "not for this node: " + array.reason().orElse("");
        };
    return CommandOutputReport.builder()
        .data("name", array.name())
        .data("uuid", array.uuid())
        .data("outcome", array.outcome().name().toLowerCase(Locale.ROOT))
        .data("reason", array.reason())
        .line("%s: %s".formatted(array.name(), text))
        .build();
  }
}

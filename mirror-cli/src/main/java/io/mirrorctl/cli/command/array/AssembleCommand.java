package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.Report;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanResult;
import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

@Command(
    name = "assemble",
    description = "Start an array; it becomes an NBD export of the same name.",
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
      description = "What the node is to call it.")
  private Optional<String> name;

  @Parameters(index = "1..*", arity = "0..*", paramLabel = "DISK", description = "Its members.")
  private List<String> disks = List.of();

  @Option(
      names = "--scan",
      description = {
        "Find the members by their superblocks, among the disks that the node's configuration file"
            + " names, and start the arrays that it names; if it names none, every array of this"
            + " cluster or host that is complete. What is left out is told with the reason; exit code 1"
            + " if anything was that should not be."
      })
  private boolean scan;

  @Option(
      names = "--run",
      description =
          "Leave out members that are missing, in use or damaged. Refused if there are signs that one of"
              + " them has newer data.")
  private boolean run;

  @Option(names = "--readonly", description = "Write nothing at all to the disks.")
  private boolean readOnly;

  @Option(
      names = "--force",
      description =
          "With --run: start from old data, although the disks left out may hold newer data, which"
              + " is lost. Take disks that got something else after they were members, which is erased."
              + " Take a clustered array without joining its cluster, or from an owner that gives no"
              + " sign of life: if a node still uses it, that destroys data.")
  private boolean force;

  @Option(
      names = "--coherent",
      description =
          "Requests of different nodes to one block are ordered, so that it never differs between"
              + " members; the same on all nodes. Costs time where nodes take turns.")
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
    ArrayDetail detail = ask(console, request);
    if (remember) {
      var _ = ask(console, new NodeRequest.Remember(array));
    }
    return ArrayReport.outcome(console, detail, null);
  }

  private ExitCode scan(Console console) throws IOException, InterruptedException {
    if (name.isPresent() || remember || run || readOnly || force || coherent) {
      throw usage(
          "--scan takes no array and none of its options; they stand in the node's configuration file");
    }
    ScanResult result = ask(console, new NodeRequest.Scan());
    result.unreadable().forEach(reason -> console.note("left out: %s", reason));
    console.print(report(result));
    return result.complete() ? ExitCode.DONE : ExitCode.FAILED;
  }

  /** What a scan came to. */
  private static Report report(ScanResult result) {
    Report.Builder report =
        Report.builder()
            .data("disks", result.disks())
            .items("arrays", result.arrays().stream().map(AssembleCommand::scanned).toList())
            .data("unreadable", result.unreadable());
    if (result.arrays().isEmpty()) {
      report.line("no arrays on the %d disks that were looked at".formatted(result.disks()));
    }
    return report.build();
  }

  private static Report scanned(ScanResult.Entry array) {
    String text =
        switch (array.outcome()) {
          case ASSEMBLED -> "assembled";
          case RUNNING -> "in use already";
          case FAILED -> "left out: " + array.reason().orElse("");
          case FOREIGN -> "not for this node: " + array.reason().orElse("");
        };
    return Report.builder()
        .data("name", array.name())
        .data("uuid", array.uuid())
        .data("outcome", array.outcome().name().toLowerCase(Locale.ROOT))
        .data("reason", array.reason())
        .line("%s: %s".formatted(array.name(), text))
        .build();
  }
}

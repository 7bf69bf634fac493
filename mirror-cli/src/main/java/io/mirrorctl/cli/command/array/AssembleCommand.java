package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.host.MdadmAutoAssemblyExclusion;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.DiskScanResult;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.disks.PoolFileNames;
import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.UUID;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.Parameters;

/** The {@code assemble} command, which starts an array on a node and exports it over NBD. */
@Command(
    name = "assemble",
    description = "Start an array and export it over NBD under the same name.",
    customSynopsis = {
      "mirrorctl assemble NAME [DISK...] [--run] [--readonly] [--force] [--coherent] [--socket PATH]",
      "       mirrorctl assemble NAME [DISK...] --remember [--socket PATH]",
      "       mirrorctl assemble NAME --remember --uuid UUID [--socket PATH]",
      "       mirrorctl assemble --volumes [--run] [--socket PATH]",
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
      description =
          "The member disks. A volume needs none, because its files are found in the pools.")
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
      names = "--volumes",
      description =
          "Try to start every volume that is not running on this node. With --run, this starts the"
              + " volumes that wait for a missing pool. The exit status is 1 if a volume was"
              + " refused.")
  private boolean volumes;

  @Option(
      names = "--uuid",
      paramLabel = "UUID",
      description = "With --remember, choose among several unclaimed volumes of the same name.")
  private Optional<String> uuid = Optional.empty();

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
              + " the disks if the array is already running. stop --forget reverses this. The name of"
              + " a volume whose files are unclaimed adopts those files.")
  private boolean remember;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (volumes) {
      return startVolumes(console);
    }
    if (uuid.isPresent() && (!remember || !disks.isEmpty())) {
      throw usage("--uuid requires --remember, and cannot be combined with disks");
    }
    if (scan) {
      return scan(console);
    }
    String array = array(name.orElseThrow(this::missingParameters));
    NodeRequest<ArrayDetail> request =
        disks.isEmpty()
            ? requestWithoutDisks(array)
            : new NodeRequest.Assemble(array, distinctDisks(disks), run, readOnly, force, coherent);
    ArrayDetail detail = send(console, request);
    if (request instanceof VolumeChange.Start && !readOnly && detail.readOnly()) {
      console.note(
          "%1$s is remembered with --readonly; to make it writable, run mirrorctl stop %1$s --forget, and then mirrorctl assemble %1$s --remember",
          array);
    }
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

  private ParameterException missingParameters() {
    return usage("Missing required parameters: NAME and DISK..., or --scan");
  }

  /** Returns the request that starts or adopts a volume, or describes a running array. */
  private NodeRequest<ArrayDetail> requestWithoutDisks(String array)
      throws IOException, InterruptedException {
    PoolArguments pools = PoolArguments.query(node());
    boolean hasOptions = run || readOnly || force || coherent;
    if (pools.isVolume(array) && uuid.isEmpty()) {
      if (remember && !isRunning(array)) {
        checkNoNamesake(pools.overview(), array);
      }
      return remember && !hasOptions && isRunning(array)
          ? new NodeRequest.Detail(array)
          : new VolumeChange.Start(array, run, readOnly, force, coherent);
    }
    if (!remember) {
      throw missingParameters();
    }
    if (hasOptions) {
      // The options are valid for a volume, so a node that does not answer is reported first.
      var _ = node().status();
      throw usage("--run, --readonly, --force and --coherent require DISK...");
    }
    boolean mayBeUnclaimed = !pools.overview().pools().isEmpty() && !isRunning(array);
    return uuid.isPresent() || mayBeUnclaimed
        ? new VolumeChange.Adopt(array, uuid.map(text -> parseArgument(() -> MdUuid.parse(text))))
        : new NodeRequest.Detail(array);
  }

  /** A restored record can describe old data, while the operator means to adopt the new files. */
  private static void checkNoNamesake(PoolOverview pools, String array) throws CommandException {
    List<UUID> recorded =
        pools.volume(array).orElseThrow().members().stream()
            .flatMap(member -> PoolFileNames.of(member.disk()).stream())
            .map(MemberFileName::array)
            .toList();
    List<String> others =
        pools.files().stream()
            .filter(file -> file.state().equals(PoolOverview.UnusedFile.UNCLAIMED))
            .flatMap(file -> MemberFileName.tryParse(file.file()).stream())
            .filter(file -> file.volume().equals(array) && !file.temporary())
            .filter(file -> !recorded.contains(file.array()))
            .map(file -> MdUuid.format(file.array()))
            .distinct()
            .toList();
    if (!others.isEmpty()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "unclaimed files belong to another volume named %1$s, with the UUID %2$s, which may be the newer one; to use it, run mirrorctl stop %1$s --forget, and repeat the command with its --uuid; to start the recorded volume, omit --remember"
              .formatted(array, String.join(" or ", others)));
    }
  }

  private boolean isRunning(String array) throws IOException, InterruptedException {
    return node()
        .call(new NodeRequest.Placement(array, Optional.empty(), false))
        .uuid()
        .isPresent();
  }

  private ExitCode startVolumes(Console console) throws IOException, InterruptedException {
    if (name.isPresent() || scan || remember || readOnly || force || coherent || uuid.isPresent()) {
      throw usage("--volumes can be combined only with --run");
    }
    DiskScanResult result = send(console, new VolumeChange.StartAll(run));
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .items("arrays", result.arrays().stream().map(AssembleCommand::scanned).toList());
    if (result.arrays().isEmpty()) {
      report.line("no volume is waiting");
    }
    console.print(report.build());
    return result.complete() ? ExitCode.DONE : ExitCode.FAILED;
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

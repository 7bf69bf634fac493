package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeChange;
import java.io.IOException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.stream.Collectors;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code delete} command, which deletes a volume, snapshots or an unused file. */
@Command(
    name = "delete",
    description = {
      "Delete a volume and its data, or snapshots.",
      "A volume that is attached, mapped as a LUN or otherwise open is refused with exit status"
          + " 4, even with --force. An array that is not a volume is never deleted.",
      "The snapshots of a deleted volume remain. A snapshot is refused while it is being exported"
          + " or cloned. Several snapshots are all checked before the first is deleted.",
      "The name is free immediately. A file in an unavailable pool is removed when that pool"
          + " returns."
    },
    footer = {
      "",
      "Example: mirrorctl delete db --force",
      "         mirrorctl delete db@monday db@tuesday --force"
    })
public final class DeleteCommand extends NodeSubcommand {
  @Parameters(
      index = "0..*",
      arity = "1..*",
      paramLabel = "NAME",
      description =
          "The name of the volume, VOLUME@NAME for a snapshot, or HOST:POOL/FILE for a file that"
              + " status lists as unclaimed or kept. Only snapshots can be deleted together.")
  private List<String> targets = List.of();

  @Option(names = "--force", description = "Confirm that the data is lost permanently.")
  private boolean force;

  @Mixin private DryRunOption dryRun = new DryRunOption();

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (targets.stream().allMatch(SnapshotName::isSnapshot)) {
      return deleteSnapshots(console);
    }
    if (targets.size() > 1) {
      throw usage(
          "only snapshots can be deleted together; run one command for each volume or file");
    }
    String target = targets.getFirst();
    int slash = target.lastIndexOf('/');
    if (slash < 0) {
      return deleteVolume(console, target);
    }
    if (target.indexOf('/') != slash || slash == 0) {
      throw usage("%s: name a volume, or a file as HOST:POOL/FILE, as status lists it", target);
    }
    var request =
        new VolumeChange.DeleteFile(target.substring(0, slash), target.substring(slash + 1));
    if (dryRun.isGiven()) {
      return performDryRun(console, request);
    }
    checkConfirmed(console, request);
    String outcome = send(console, request).text();
    console.print(deleted(target).line(outcome).build());
    return ExitCode.DONE;
  }

  private ExitCode deleteVolume(Console console, String target)
      throws IOException, InterruptedException {
    var request = new VolumeChange.Delete(array(target));
    if (dryRun.isGiven()) {
      return performDryRun(console, request);
    }
    checkConfirmed(console, request);
    // The query comes first, so that its failure cannot make a deletion look unsuccessful.
    List<String> snapshots =
        send(console, new NodeRequest.Snapshots()).stream()
            .filter(
                one -> one.volume().equals(target) && !one.state().equals(SnapshotDetail.DELETING))
            .map(SnapshotDetail::name)
            .toList();
    VolumeChange.Deleted volume = send(console, request);
    console.print(
        deleted(console, target, MdUuid.format(volume.uuid()), volume.pendingFiles())
            .line(target + ": deleted")
            .data("snapshots", snapshots)
            .build());
    if (!snapshots.isEmpty()) {
      console.note(
          "the snapshots of %s remain, and keep their space until you delete them: %s",
          target, PoolOverview.abbreviate(snapshots));
    }
    return ExitCode.DONE;
  }

  private ExitCode deleteSnapshots(Console console) throws IOException, InterruptedException {
    Map<String, SnapshotChange.Delete> requests = new LinkedHashMap<>();
    for (String target : targets) {
      requests.put(
          target, SnapshotChange.Delete.of(parseArgument(() -> SnapshotName.parse(target))));
    }
    NodeRequest<?>[] all = requests.values().toArray(NodeRequest<?>[]::new);
    if (dryRun.isGiven()) {
      return performDryRun(console, all);
    }
    checkConfirmed(console, all);
    if (all.length > 1) {
      // One wrong name casts doubt on the whole list, so it must fail before any deletion.
      var _ = plan(console, all);
    }
    Map<String, CommandOutputReport> reports = new LinkedHashMap<>();
    try {
      for (var request : requests.entrySet()) {
        String name = request.getKey();
        SnapshotChange.Deleted snapshot = send(console, request.getValue());
        reports.put(
            name,
            deleted(console, name, snapshot.uuid().toString(), snapshot.pendingFiles()).build());
      }
    } catch (IOException e) {
      reports.keySet().forEach(name -> console.note("%s was deleted before the failure", name));
      throw e;
    }
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (targets.size() == 1) {
      reports.values().forEach(report::addAll);
    } else if (!console.isHumanReadable()) {
      report.items("snapshots", List.copyOf(reports.values()));
    }
    reports.keySet().forEach(name -> report.line(name + ": deleted"));
    console.print(report.build());
    return ExitCode.DONE;
  }

  private static CommandOutputReport.Builder deleted(
      Console console, String name, String uuid, List<String> pending) {
    for (String file : pending) {
      console.note("%s will be removed as soon as its pool allows it", file);
    }
    return deleted(name).data("uuid", uuid).data("pendingFiles", pending);
  }

  private static CommandOutputReport.Builder deleted(String name) {
    return CommandOutputReport.builder().data("name", name).data("deleted", true);
  }

  /** Refuses a deletion without {@code --force}, but first reports what would prevent it. */
  private void checkConfirmed(Console console, NodeRequest<?>... requests)
      throws IOException, InterruptedException {
    if (!force) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s, and that cannot be undone; to confirm, run mirrorctl delete %s --force"
              .formatted(
                  plan(console, requests),
                  targets.stream().map(ShellQuoter::quote).collect(Collectors.joining(" "))));
    }
  }

  /** Returns what the requests would do, or fails as the first refused one would. */
  private String plan(Console console, NodeRequest<?>... requests)
      throws IOException, InterruptedException {
    var effects = new StringJoiner("; ");
    for (NodeRequest<?> request : requests) {
      effects.add(send(console, new NodeRequest.DryRun(request)).text());
    }
    return effects.toString();
  }
}

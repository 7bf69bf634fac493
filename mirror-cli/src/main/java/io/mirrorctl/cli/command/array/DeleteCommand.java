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
import java.util.List;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code delete} command, which deletes a volume, a snapshot or an unused file. */
@Command(
    name = "delete",
    description = {
      "Delete a volume and its data, or a snapshot.",
      "A volume that is attached, mapped as a LUN or otherwise open is refused with exit status"
          + " 4, even with --force. An array that is not a volume is never deleted.",
      "The snapshots of a deleted volume remain. A snapshot is refused while it is being exported"
          + " or cloned.",
      "The name is free immediately. A file in an unavailable pool is removed when that pool"
          + " returns."
    },
    footer = {
      "",
      "Example: mirrorctl delete db --force",
      "         mirrorctl delete db@monday --force"
    })
public final class DeleteCommand extends NodeSubcommand {
  @Parameters(
      index = "0",
      paramLabel = "NAME",
      description =
          "The name of the volume, VOLUME@NAME for a snapshot, or HOST:POOL/FILE for a file that"
              + " status lists as unclaimed or kept.")
  private String target = "";

  @Option(names = "--force", description = "Confirm that the data is lost permanently.")
  private boolean force;

  @Mixin private DryRunOption dryRun = new DryRunOption();

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (SnapshotName.isSnapshot(target)) {
      return deleteSnapshot(
          console, SnapshotChange.Delete.of(parseArgument(() -> SnapshotName.parse(target))));
    }
    int slash = target.lastIndexOf('/');
    if (slash < 0) {
      return deleteVolume(console, new VolumeChange.Delete(array(target)));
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
    console.print(deleted().line(outcome).build());
    return ExitCode.DONE;
  }

  private ExitCode deleteVolume(Console console, VolumeChange.Delete request)
      throws IOException, InterruptedException {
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
        deleted(console, MdUuid.format(volume.uuid()), volume.pendingFiles())
            .data("snapshots", snapshots)
            .build());
    if (!snapshots.isEmpty()) {
      console.note(
          "the snapshots of %s remain, and keep their space until you delete them: %s",
          target, PoolOverview.abbreviate(snapshots));
    }
    return ExitCode.DONE;
  }

  private ExitCode deleteSnapshot(Console console, SnapshotChange.Delete request)
      throws IOException, InterruptedException {
    if (dryRun.isGiven()) {
      return performDryRun(console, request);
    }
    checkConfirmed(console, request);
    SnapshotChange.Deleted snapshot = send(console, request);
    console.print(deleted(console, snapshot.uuid().toString(), snapshot.pendingFiles()).build());
    return ExitCode.DONE;
  }

  private CommandOutputReport.Builder deleted(Console console, String uuid, List<String> pending) {
    for (String file : pending) {
      console.note("%s will be removed as soon as its pool allows it", file);
    }
    return deleted().data("uuid", uuid).data("pendingFiles", pending).line(target + ": deleted");
  }

  private CommandOutputReport.Builder deleted() {
    return CommandOutputReport.builder().data("name", target).data("deleted", true);
  }

  /** Refuses a deletion without {@code --force}, but first reports what would prevent it. */
  private void checkConfirmed(Console console, NodeRequest<?> request)
      throws IOException, InterruptedException {
    if (!force) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s, and that cannot be undone; to confirm, run mirrorctl delete %s --force"
              .formatted(
                  send(console, new NodeRequest.DryRun(request)).text(),
                  ShellQuoter.quote(target)));
    }
  }
}

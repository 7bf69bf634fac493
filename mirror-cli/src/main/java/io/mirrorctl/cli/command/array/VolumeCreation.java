package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.WaitReasonPrinter;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;

/** Implements {@code create} without disks: the local node creates a volume in its pools. */
record VolumeCreation(NodeClient node, VolumeChange.Create request, Console console) {
  void preview() throws IOException, InterruptedException {
    String plan = send(new NodeRequest.DryRun(request)).text();
    console.print(
        CommandOutputReport.builder()
            .data("created", false)
            .data("name", request.array())
            .data("dryRun", true)
            .data("would", plan)
            .line("dry run: %s; nothing was changed".formatted(plan))
            .build());
  }

  void run() throws IOException, InterruptedException {
    VolumeChange.Created volume = send(request);
    String name = volume.name();
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .line(
                (volume.existed() ? "volume %s already exists" : "created volume %s")
                    .formatted(name))
            .data("created", !volume.existed())
            .data("name", name)
            .data("volume", true)
            .field("uuid", "UUID", MdUuid.format(volume.uuid()))
            .field("sizeBytes", "Size", volume.sizeBytes(), ByteSize.format(volume.sizeBytes()))
            .field("sectorBytes", "Sector size", volume.sectorBytes())
            .table("members", volume.members().stream().map(VolumeCreation::row).toList());
    if (!volume.existed()) {
      ClusterWideCheck.Result others = ClusterWideCheck.of(node, name).awaitStarted(console);
      report
          .data("started", true)
          .addAll(others.data())
          .line(
              "%s: started%s, now and after a reboot"
                  .formatted(name, others.peers().isEmpty() ? "" : others.where()));
    }
    console.print(report.build());
    if (volume.members().size() == 1) {
      console.note("a volume of one member has no redundancy until you add a second member");
    }
  }

  private static CommandOutputReport row(PoolOverview.Member member) {
    return CommandOutputReport.builder()
        .field("pool", "Pool", member.pool())
        .field("path", "Disk", member.disk())
        .build();
  }

  private <A> A send(NodeRequest<A> sent) throws IOException, InterruptedException {
    try (var _ = WaitReasonPrinter.start(console, node)) {
      return node.call(sent);
    } catch (CommandException e) {
      throw e.code() == ExitCode.NO_NODE
          ? new CommandException(
              e.code(),
              "%s; a volume needs a node with pools, so on a new host, first run mirrorctl setup --pool DIRECTORY"
                  .formatted(e.getMessage()),
              e)
          : e;
    }
  }
}

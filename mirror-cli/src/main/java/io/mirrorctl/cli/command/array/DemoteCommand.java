package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.attach.AttachmentSuspension;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.VolumeReplication;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code demote} command, which takes a volume out of use in favour of its replica. */
@Command(
    name = "demote",
    description = {
      "Take a volume out of use, so that its replica can take over.",
      "Run this command on the host that has the volume attached, if any. It pauses failover, stops the services that"
          + " require the mount, and detaches the volume. The volume keeps its data, and refuses all clients until it is"
          + " promoted, also after a reboot.",
      "A volume that another client uses or has reserved is refused with exit status 4."
    },
    footer = {"", "Example: mirrorctl demote db"})
public final class DemoteCommand extends NodeSubcommand {

  @Parameters(paramLabel = "VOLUME", description = "The volume.")
  private String name = "";

  @Option(
      names = "--force",
      description = "Demote the volume even if this site knows of no replica.")
  private boolean force;

  @Option(
      names = "--initiators-stopped",
      description =
          "Confirm that the iSCSI initiators that did not log out have been shut down or restarted.")
  private boolean initiatorsStopped;

  @Mixin private DryRunOption dryRun = new DryRunOption();

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    String volume = array(name);
    var request = new VolumeReplication.Demote(volume, force, initiatorsStopped);
    try (var suspension =
        new AttachmentSuspension(
            volume, node(), text -> console.note("%s: %s", volume, text), Env.system())) {
      suspension.inspect();
      AttachmentSuspension.Effects effects = suspension.effects();
      Optional<String> detaching =
          Optional.of(HostName.local()).filter(_ -> effects.detaches() || effects.failover());
      var _ = send(console, new VolumeReplication.CheckDemotion(request, detaching));
      if (dryRun.isGiven()) {
        return printDryRun(
            console,
            List.of(
                "%s would %srefuse all clients"
                    .formatted(volume, effects.detaches() ? "be detached, and would " : "")));
      }
      try {
        suspension.suspend();
        var _ = send(console, request);
      } catch (IOException e) {
        try {
          suspension.restore(false);
        } catch (IOException alsoFailed) {
          console.note("%s", alsoFailed.getMessage());
        }
        throw e;
      }
    }
    console.print(
        CommandOutputReport.builder()
            .data("name", volume)
            .data("demoted", true)
            .line(
                "%1$s is demoted; to use it at the other site, run mirrorctl promote %1$s there"
                    .formatted(volume))
            .build());
    return ExitCode.DONE;
  }
}

package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.attach.AttachmentSuspension;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ConsoleProgressBar;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.VolumeReplication;
import java.io.IOException;
import java.time.Instant;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code promote} command, which makes a replica a volume. */
@Command(
    name = "promote",
    description = {
      "Make a replica a volume that clients can use.",
      "The source must have been demoted. The command fetches its last changes, so no write is lost. Otherwise, it"
          + " exits with status 4, unless you specify --force.",
      "If this site has a demoted volume of that name, its data is first saved as a snapshot. The volume keeps its"
          + " LUNs and its failover settings, and what demote has stopped on this host starts again."
    },
    footer = {"", "Example: mirrorctl promote db"})
public final class PromoteCommand extends NodeSubcommand {

  @Parameters(
      paramLabel = "NAME",
      description = "The replica, or NAME@SNAPSHOT to use an earlier snapshot.")
  private String target = "";

  @Option(
      names = "--force",
      description =
          "Do not contact the source. Writes after the newest snapshot are missing, and a source that is still in use is not stopped.")
  private boolean force;

  @Option(
      names = "--no-undo",
      description =
          "Do not save the data of a demoted volume, for example because the pools are full.")
  private boolean noUndo;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    Optional<SnapshotName> chosen =
        SnapshotName.isSnapshot(target)
            ? Optional.of(parseArgument(() -> SnapshotName.parse(target)))
            : Optional.empty();
    String volume = chosen.map(SnapshotName::volume).orElseGet(() -> array(target));
    VolumeReplication.Promoted result;
    try (ConsoleProgressBar bar = console.progress(Env.system())) {
      result =
          node()
              .call(
                  new VolumeReplication.Promote(
                      volume, chosen.map(SnapshotName::name), force, noUndo),
                  VolumeCopy.Progress.class,
                  now ->
                      bar.update(
                          "promoting",
                          100.0 * now.doneBytes() / Math.max(1, now.totalBytes()),
                          "promotion of " + volume));
    }
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .data("name", volume)
            .data("snapshot", result.snapshot())
            .data("time", result.time().map(Instant::toString))
            .data("undo", result.undo())
            .line(
                "%s is promoted, and has %s"
                    .formatted(
                        volume,
                        result
                            .snapshot()
                            .map(name ->
                                "the data of %s (%s)".formatted(name, result.time().orElseThrow()))
                            .orElse("the data that it had at this site")));
    result
        .undo()
        .ifPresent(undo ->
            report.line(
                "its earlier data is in %s; delete that when you no longer need it"
                    .formatted(undo)));
    console.print(report.build());
    try (var suspension =
        new AttachmentSuspension(
            volume, node(), text -> console.note("%s: %s", volume, text), Env.system())) {
      if (suspension.load()) {
        suspension.restore(false);
      }
    }
    return ExitCode.DONE;
  }
}

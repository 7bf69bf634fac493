package io.mirrorctl.cli.command;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import java.io.IOException;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

@Command(
    name = "repair",
    description = {
      "Compare all members, and make them equal.",
      "Interrupting the command ends it."
    })
final class RepairCommand extends NodeSubcommand {
  @Parameters(paramLabel = "NAME", description = "The array.")
  private String name;

  @Option(
      names = "--from",
      paramLabel = "DISK",
      description =
          "Whose data is right, even against checksums. Else the disk that matches them, or the one that"
              + " readers see now. Sectors that no disk holds stay errors without it.")
  private String from;

  @Override
  ExitCode run(Console console) throws IOException, InterruptedException {
    var request =
        new NodeRequest.Scrub(array(name), true, Optional.ofNullable(from).map(this::disk));
    try (var breakOff = new BreakOff(node(), name)) {
      ScrubResult result = Waiting.scrub(console, node(), request);
      console.print(ScrubReports.of(console, name, result));
      request
          .from()
          .filter(disk -> wasProvedWrong(disk, result))
          .ifPresent(disk ->
              console.note(
                  "--from has copied data of %s that checksums proved wrong; compare the files there with a backup",
                  disk));
      return breakOff.ends(result.complete() ? ExitCode.DONE : ExitCode.FAILED);
    }
  }

  private static boolean wasProvedWrong(String disk, ScrubResult result) {
    return result.mismatches().stream()
        .anyMatch(range -> range.wrong().contains(disk) && !range.matchesNowhere());
  }
}

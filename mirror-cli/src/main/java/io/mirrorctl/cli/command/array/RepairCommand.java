package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import java.io.IOException;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

@Command(
    name = "repair",
    description = {
      "Compare all members, and make them equal.",
      "Interrupting the command ends it."
    })
public final class RepairCommand extends ArraySubcommand {

  @Option(
      names = "--from",
      paramLabel = "DISK",
      description =
          "Whose data is right, even against checksums. Else the disk that matches them, or the one that"
              + " readers see now. Sectors that no disk holds stay errors without it.")
  private String from;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    var request = new NodeRequest.Scrub(array(), true, Optional.ofNullable(from).map(this::disk));
    try (var breakOff = new BreakOff(node(), array())) {
      ScrubResult result = follow(console, request);
      console.print(ScrubReports.of(console, array(), result));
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

package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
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
          "Whose data is right. Else the disk that matches them, or the one that"
              + " readers see now. Sectors that no disk holds stay errors without it.")
  private Optional<String> from;

  @Option(
      names = "--force",
      description =
          "With --from: copy its data also where checksums prove it wrong. Else the disks are compared first, and that is refused.")
  private boolean force;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (force && from.isEmpty()) {
      throw usage("--force goes with --from");
    }
    Optional<String> source =
        from.isPresent()
            ? Optional.of(asInArray(console, from.get()).getFirst())
            : Optional.empty();
    try (var breakOff = new BreakOff(node(), array())) {
      if (source.isPresent() && !force && hasChecksums(console, source.get())) {
        ScrubResult before =
            follow(console, new NodeRequest.Scrub(array(), false, Optional.empty()));
        if (!before.complete()) {
          console.print(ScrubReports.of(console, array(), before));
          return breakOff.ends(ExitCode.FAILED);
        }
        refuseIfWrong(array(), source.get(), before);
      }
      ScrubResult result = follow(console, new NodeRequest.Scrub(array(), true, source));
      console.print(ScrubReports.of(console, array(), result));
      source
          .filter(disk -> wasProvedWrong(disk, result))
          .ifPresent(disk ->
              console.note(
                  "--from has copied data of %s that checksums proved wrong; compare the files there with a backup",
                  disk));
      return breakOff.ends(result.complete() ? ExitCode.DONE : ExitCode.FAILED);
    }
  }

  /** False also for a disk that the array does not have: the node refuses that at once. */
  private boolean hasChecksums(Console console, String disk)
      throws IOException, InterruptedException {
    ArrayDetail array = ask(console, new NodeRequest.Detail(array()));
    return array.checksums().isPresent()
        && array.members().stream().anyMatch(member -> member.path().equals(disk));
  }

  static void refuseIfWrong(String array, String disk, ScrubResult found) throws CommandException {
    if (wasProvedWrong(disk, found)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "checksums prove data of %s wrong, and --from would copy it over the right data; add --force if you want that, or keep the right data: mirrorctl repair %s"
              .formatted(disk, array));
    }
    if (found.mismatches().size() >= ScrubReport.MOST_RANGES && found.provenBytes() > 0) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the disks differ in too many places to tell whether %s is right in all; add --force to copy it anyway, or keep the right data: mirrorctl repair %s"
              .formatted(disk, array));
    }
  }

  private static boolean wasProvedWrong(String disk, ScrubResult result) {
    return result.mismatches().stream()
        .anyMatch(range -> range.wrong().contains(disk) && !range.matchesNowhere());
  }
}

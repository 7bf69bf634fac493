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

/**
 * The {@code repair} command, which compares all members of an array and overwrites the copies that
 * differ.
 */
@Command(
    name = "repair",
    description = {
      "Compare all members and overwrite the copies that differ.",
      "Interrupting the command cancels the repair."
    })
public final class RepairCommand extends ArraySubcommand {

  @Option(
      names = "--from",
      paramLabel = "DISK",
      description =
          "The disk with the correct data; differing copies on other disks are lost. By"
              + " default, the source is the disk that matches the checksums or, failing that,"
              + " the disk that currently serves reads. Without this option, sectors that have"
              + " no valid copy keep returning errors.")
  private Optional<String> from;

  @Option(
      names = "--force",
      description =
          "With --from, copy even the blocks that fail their checksums, which destroys"
              + " the correct copies. Without this option, the disks are compared first and such"
              + " a repair is refused.")
  private boolean force;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (force && from.isEmpty()) {
      throw usage("--force requires --from");
    }
    Optional<String> source =
        from.isPresent()
            ? Optional.of(resolveMemberNames(console, from.get()).getFirst())
            : Optional.empty();
    try (var interruptHandler = new ScrubInterruptHandler(node(), array())) {
      if (source.isPresent() && !force && hasChecksums(console, source.get())) {
        ScrubResult before = sendWithProgress(console, NodeRequest.Scrub.checking(array()));
        if (!before.complete()) {
          console.print(ScrubReportFormatter.of(console, array(), before));
          return interruptHandler.complete(ExitCode.FAILED);
        }
        rejectCorruptSource(array(), source.get(), before);
      }
      ScrubResult result = sendWithProgress(console, NodeRequest.Scrub.repairing(array(), source));
      console.print(ScrubReportFormatter.of(console, array(), result));
      source
          .filter(disk -> hasProvenCorruption(disk, result))
          .ifPresent(disk ->
              console.note(
                  "--from copied blocks from %s that failed their checksums; compare the affected"
                      + " files with a backup",
                  disk));
      return interruptHandler.complete(result.complete() ? ExitCode.DONE : ExitCode.FAILED);
    }
  }

  /**
   * Returns whether the array has checksums and the disk is one of its members. If the given disk
   * is not a member, the node rejects the repair immediately.
   */
  private boolean hasChecksums(Console console, String disk)
      throws IOException, InterruptedException {
    ArrayDetail array = send(console, new NodeRequest.Detail(array()));
    return array.checksums().isPresent()
        && array.members().stream().anyMatch(member -> member.path().equals(disk));
  }

  static void rejectCorruptSource(String array, String disk, ScrubResult found)
      throws CommandException {
    if (hasProvenCorruption(disk, found)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          ("%s has blocks that fail their checksums; to keep the correct copies, run"
                  + " mirrorctl repair %s without a source disk. Adding --force copies the corrupt"
                  + " blocks instead, and the correct copies are lost")
              .formatted(disk, array));
    }
    if (found.mismatches().size() >= ScrubReport.MOST_RANGES && found.provenBytes() > 0) {
      throw new CommandException(
          ExitCode.PROTECTED,
          ("the disks differ in too many places to verify that %s is correct in all of"
                  + " them; to keep the correct copies, run mirrorctl repair %s without a source"
                  + " disk. Adding --force copies that disk anyway, and correct copies on other"
                  + " disks are lost")
              .formatted(disk, array));
    }
  }

  private static boolean hasProvenCorruption(String disk, ScrubResult result) {
    return result.mismatches().stream()
        .anyMatch(range -> range.wrong().contains(disk) && !range.matchesNowhere());
  }
}

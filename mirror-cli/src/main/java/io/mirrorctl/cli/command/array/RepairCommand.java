package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.RepairResult;
import io.mirrorctl.node.daemon.ScrubResult;
import java.io.IOException;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

/**
 * The {@code repair} command, which overwrites the copies that are known to be wrong, or salvages
 * damaged blocks.
 */
@Command(
    name = "repair",
    description = {
      "Overwrite the copies that are proven wrong.",
      "All members are compared. Each block is repaired from a copy that matches its checksum, or else from a majority of the disks.",
      "Ties and damaged blocks stay unchanged, and the command then exits with status 4.",
      "Interrupting the command cancels the repair."
    })
public final class RepairCommand extends ArraySubcommand {

  @Option(
      names = "--from",
      paramLabel = "DISK",
      description =
          "The disk with the correct data; differing copies on other disks are lost. Blocks for"
              + " which a checksum or a majority proves another copy stay unchanged. Without this"
              + " option, sectors that are in the bad-block logs of all disks keep returning errors.")
  private Optional<String> from;

  @Option(
      names = "--accept",
      description =
          "Only salvage the blocks that are listed as damaged, so that reads return their possibly"
              + " wrong data. Each keeps the copy of the --from disk, of the majority, or of the"
              + " disk that serves reads. It gets a new checksum and is listed as uncertain, and"
              + " the node saves the other copies.")
  private boolean accept;

  @Option(
      names = "--force",
      description =
          "With --accept, proceed although a missing member may hold the correct data. Otherwise,"
              + " with --from, copy even the blocks that a checksum or a majority proves wrong,"
              + " which destroys the correct copies.")
  private boolean force;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (force && from.isEmpty() && !accept) {
      throw usage("--force requires --from or --accept");
    }
    Optional<String> source =
        from.isPresent()
            ? Optional.of(resolveMemberNames(console, from.get()).getFirst())
            : Optional.empty();
    try (var interruptHandler = new ScrubInterruptHandler(node(), array())) {
      if (source.isPresent() && !force && !accept && hasChecksums(console, source.get())) {
        ScrubResult before = sendWithProgress(console, NodeRequest.Scrub.checking(array()));
        if (!before.complete()) {
          console.print(ScrubReportFormatter.of(console, array(), before));
          return interruptHandler.complete(ExitCode.FAILED);
        }
        rejectCorruptSource(array(), source.get(), before);
      }
      RepairResult result = request(console, source);
      console.print(ScrubReportFormatter.of(console, array(), result, accept));
      source
          .filter(disk -> force && hasProvenCorruption(disk, result.found()))
          .ifPresent(disk ->
              console.note(
                  "--from copied blocks from %s that failed their checksums; compare the affected"
                      + " files with a backup",
                  disk));
      if (result.found().complete()) {
        rejectRemainder(result, source);
      }
      return interruptHandler.complete(result.found().complete() ? ExitCode.DONE : ExitCode.FAILED);
    }
  }

  private RepairResult request(Console console, Optional<String> source)
      throws IOException, InterruptedException {
    try {
      return sendWithProgress(console, new NodeRequest.Repair(array(), source, accept, force));
    } catch (CommandException e) {
      if (e.code() != ExitCode.USAGE) {
        throw e;
      }
      throw new CommandException(
          ExitCode.FAILED,
          "nothing was repaired, because the node runs an earlier release, whose repair can overwrite correct copies; restart the node with this release, and try again. Until then, mirrorctl check %s --mend repairs what checksums prove"
              .formatted(array()));
    }
  }

  private void rejectRemainder(RepairResult result, Optional<String> source)
      throws CommandException {
    if (accept && result.damagedBytes() > 0) {
      throw new CommandException(
          ExitCode.FAILED,
          "some sectors remain damaged, because no disk can read them or because they were found during the salvage; repeat the command, and overwrite the sectors that mirrorctl check %s --list still shows"
              .formatted(array()));
    }
    Optional<String> remainder = result.describeRemainder(array(), source);
    if (remainder.isPresent()) {
      throw new CommandException(ExitCode.PROTECTED, remainder.get());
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

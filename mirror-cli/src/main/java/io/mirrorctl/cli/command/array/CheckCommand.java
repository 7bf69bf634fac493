package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.TestOption;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import java.io.IOException;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;

@Command(
    name = "check",
    description = {
      "Compare all members and list the differences.",
      "If the array has checksums, they identify the disk with the corrupt copy.",
      "Interrupting the command cancels the check."
    })
public final class CheckCommand extends ArraySubcommand {

  @Option(
      names = "--mend",
      description =
          "Repair blocks that fail their checksums from a correct copy, and exit with"
              + " status 0 if no other problems remain. This option has no effect on an array"
              + " without checksums.")
  private boolean mend;

  @Mixin private TestOption test;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    return test.run(this::check, console);
  }

  private ExitCode check(Console console) throws IOException, InterruptedException {
    var request = new NodeRequest.Scrub(array(), false, Optional.empty(), mend);
    try (var breakOff = new BreakOff(node(), array())) {
      ScrubResult result = scrub(console, request);
      console.print(ScrubReports.of(console, array(), result));
      return breakOff.ends(verdict(result));
    }
  }

  /** The monthly check also runs between an upgrade and the restart of the node. */
  private ScrubResult scrub(Console console, NodeRequest.Scrub request)
      throws IOException, InterruptedException {
    try {
      return follow(console, request);
    } catch (CommandException e) {
      if (!mend || e.code() != ExitCode.USAGE) {
        throw e;
      }
      ScrubResult result = follow(console, new NodeRequest.Scrub(array(), false, Optional.empty()));
      console.note(
          "the node runs an older release without checksums, so it has only compared the"
              + " disks; restart the node with this release");
      return result;
    }
  }

  private ExitCode verdict(ScrubResult result) {
    if (result.leavesFaults()) {
      return ExitCode.FAILED;
    }
    return result.complete() ? ExitCode.DONE : test.isGiven() ? ExitCode.UNKNOWN : ExitCode.FAILED;
  }
}

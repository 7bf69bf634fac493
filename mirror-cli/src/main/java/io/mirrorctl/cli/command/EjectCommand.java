package io.mirrorctl.cli.command;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

@Command(
    name = "eject",
    description = {
      "Put another node out of the cluster.",
      "Its clients get errors, and its work is taken over when its lease is over. It comes"
          + " back by itself if it can, so stop it first if it is to stay out. Until then it counts as"
          + " left, not as lost."
    })
final class EjectCommand extends NodeSubcommand {
  @Parameters(paramLabel = "NODE", description = "Its name or number.")
  private String victim;

  @Option(
      names = "--fenced",
      description =
          "Your word that it can write no more, as its power is off: instead of the fence command."
              + " If that is not true, data are destroyed.")
  private boolean fenced;

  @Mixin private DryRunOption dryRun;

  @Override
  ExitCode run(Console console) throws IOException, InterruptedException {
    if (victim.isBlank()) {
      throw usage("the name of the node is empty");
    }
    if (dryRun.isGiven()) {
      tryOnly(console, new NodeRequest.Eject(victim, fenced));
      return ExitCode.DONE;
    }
    console.print(NodeReports.outcome(ask(console, new NodeRequest.Eject(victim, fenced))));
    return ExitCode.DONE;
  }
}

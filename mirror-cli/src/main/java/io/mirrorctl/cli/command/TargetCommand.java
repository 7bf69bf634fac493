package io.mirrorctl.cli.command;

import java.util.concurrent.Callable;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.Spec;

@Command(
    name = "target",
    description = {
      "Offer arrays to iSCSI initiators.",
      "Changes apply at once, also to initiators that are connected, and outlive the node."
    },
    synopsisSubcommandLabel = "COMMAND",
    subcommands = {
      TargetCreateCommand.class,
      TargetMapCommand.class,
      TargetUnmapCommand.class,
      TargetAllowCommand.class,
      TargetDenyCommand.class,
      TargetDeleteCommand.class,
      TargetListCommand.class
    })
final class TargetCommand implements Callable<Integer> {
  @Spec private CommandSpec spec;
  @Mixin GroupSocket socket;

  @Override
  public Integer call() {
    throw new ParameterException(
        spec.commandLine(),
        "what to do with a target is missing: one of "
            + String.join(", ", spec.subcommands().keySet()));
  }
}

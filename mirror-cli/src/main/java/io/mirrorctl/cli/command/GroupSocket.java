package io.mirrorctl.cli.command;

import java.nio.file.Path;
import java.util.Optional;
import picocli.CommandLine.Option;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.ParseResult;

/** {@code --socket} of a command that consists of others, all of which ask a node. */
final class GroupSocket {
  private static final String NAME = "--socket";

  @Option(
      names = NAME,
      paramLabel = "PATH",
      description = "Control socket of the node; may also follow the command.")
  Optional<Path> socket;

  /** Gives the socket of a group to the command that follows it. */
  static void handDown(ParseResult all) {
    for (ParseResult group = all; group.hasSubcommand(); group = group.subcommand()) {
      ParseResult command = group.subcommand();
      if (group.hasMatchedOption(NAME)) {
        if (command.hasMatchedOption(NAME)) {
          throw new ParameterException(
              command.commandSpec().commandLine(), NAME + " is given twice");
        }
        command.commandSpec().findOption(NAME).setValue(group.matchedOption(NAME).getValue());
      }
    }
  }
}

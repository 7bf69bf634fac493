package io.mirrorctl.cli.command.base;

import java.nio.file.Path;
import java.util.Optional;
import java.util.concurrent.Callable;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Option;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.ParseResult;
import picocli.CommandLine.Spec;

/** The base class of command groups whose subcommands all send requests to a node. */
public abstract class NodeRequestCommandGroup implements Callable<Integer> {
  private static final String NAME = "--socket";

  @Option(
      names = NAME,
      paramLabel = "PATH",
      description = "The node's control socket. This option may also follow the subcommand.")
  Optional<Path> socket;

  @Spec private CommandSpec spec;

  private final String subject;

  /**
   * Creates a group.
   *
   * @param subject the kind of object on which the group's subcommands act, such as "a target"
   */
  protected NodeRequestCommandGroup(String subject) {
    this.subject = subject;
  }

  @Override
  public final Integer call() {
    throw new ParameterException(
        spec.commandLine(),
        "missing subcommand for %s; use one of %s"
            .formatted(subject, String.join(", ", spec.subcommands().keySet())));
  }

  /** Passes a group's socket option on to its subcommand. */
  public static void propagateSocket(ParseResult all) {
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

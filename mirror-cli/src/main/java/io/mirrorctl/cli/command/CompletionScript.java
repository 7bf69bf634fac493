package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.toCollection;

import com.google.common.collect.ImmutableSet;
import com.google.common.io.Resources;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import java.io.IOException;
import java.util.Collection;
import java.util.List;
import java.util.TreeSet;
import java.util.function.BiPredicate;
import java.util.stream.Stream;
import picocli.AutoComplete;
import picocli.CommandLine;
import picocli.CommandLine.Model.ArgSpec;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Model.OptionSpec;
import picocli.CommandLine.Model.PositionalParamSpec;

/**
 * The generator of the shell completion script. The script consists of picocli's completion for
 * commands and options, followed by code that queries the node for the names of arrays, disks and
 * nodes. A parameter's label determines which kind of name is offered for that parameter.
 */
final class CompletionScript {
  private static final ImmutableSet<String> ARRAY_LABELS = ImmutableSet.of("NAME", "ARRAY");
  private static final ImmutableSet<String> MEMBER_LABELS = ImmutableSet.of("DISK", "OLD", "NEW");
  private static final String NODE_LABEL = "NODE";

  /** The commands that take disks that are not yet members of the array. */
  private static final ImmutableSet<String> NEW_DISK_COMMANDS =
      ImmutableSet.of("add", "assemble", "confirm");

  /** The command that takes the name of a stopped array. */
  private static final String NEW_ARRAY_COMMAND = "assemble";

  private final CommandLine root;

  CompletionScript(CommandLine root) {
    this.root = root;
  }

  /**
   * Returns the completion script. It works in bash, and also in zsh through zsh's emulation of
   * bash completion.
   */
  String text() throws IOException {
    return AutoComplete.bash("mirrorctl", root)
        + Resources.toString(Resources.getResource(getClass(), "live-completion.sh"), UTF_8)
            .replace("@GROUPS@", pattern(groups()))
            .replace("@VALUE_OPTIONS@", pattern(valueOptions()))
            .replace("@ARRAYS@", pattern(argumentKeys((command, arg) -> isArray(command, arg))))
            .replace("@DISKS@", pattern(argumentKeys((command, arg) -> isMember(command, arg))))
            .replace(
                "@NODES@", pattern(argumentKeys((_, arg) -> arg.paramLabel().equals(NODE_LABEL))));
  }

  private static boolean isArray(CommandSpec command, ArgSpec arg) {
    return arg.isPositional()
        && ARRAY_LABELS.contains(arg.paramLabel())
        && !command.name().equals(NEW_ARRAY_COMMAND);
  }

  private static boolean isMember(CommandSpec command, ArgSpec arg) {
    return MEMBER_LABELS.contains(arg.paramLabel())
        && (arg.isOption() || !NEW_DISK_COMMANDS.contains(command.name()));
  }

  /**
   * Returns the command parameters that match the predicate. The search covers only the commands
   * that query a node. Each result has the form {@code command:position} or {@code
   * command:--option}. For a subcommand, the command part is written as {@code group/command}.
   */
  private Collection<String> argumentKeys(BiPredicate<CommandSpec, ArgSpec> filter) {
    var keys = new TreeSet<String>();
    addArgumentKeys(root, "", filter, keys);
    return keys;
  }

  private static void addArgumentKeys(
      CommandLine group,
      String prefix,
      BiPredicate<CommandSpec, ArgSpec> filter,
      Collection<String> keys) {
    for (CommandLine command : group.getSubcommands().values()) {
      CommandSpec spec = command.getCommandSpec();
      if (spec.usageMessage().hidden()) {
        continue;
      }
      addArgumentKeys(command, prefix + spec.name() + "/", filter, keys);
      if (spec.userObject() instanceof NodeSubcommand) {
        spec.args().stream()
            .filter(arg -> filter.test(spec, arg))
            .forEach(arg -> keys.add(prefix + spec.name() + ":" + positionOrName(arg)));
      }
    }
  }

  /** Returns the commands that have subcommands. */
  private Collection<String> groups() {
    return root.getSubcommands().values().stream()
        .filter(command -> !command.getSubcommands().isEmpty())
        .map(CommandLine::getCommandName)
        .collect(toCollection(TreeSet::new));
  }

  private static String positionOrName(ArgSpec arg) {
    return switch (arg) {
      case OptionSpec option -> option.longestName();
      case PositionalParamSpec positional -> Integer.toString(positional.index().min());
      default ->
          throw new IllegalArgumentException("unsupported kind of command-line argument: " + arg);
    };
  }

  /** Returns the options that take a value. */
  private Collection<String> valueOptions() {
    var options = new TreeSet<String>();
    root.getSubcommands().values().stream()
        .flatMap(command ->
            Stream.concat(Stream.of(command), command.getSubcommands().values().stream()))
        .flatMap(command -> command.getCommandSpec().options().stream())
        .filter(option -> option.arity().min() > 0)
        .forEach(option -> options.addAll(List.of(option.names())));
    options.remove("--socket"); // The script handles this option itself.
    return options;
  }

  private static String pattern(Collection<String> words) {
    return String.join(" | ", words);
  }
}

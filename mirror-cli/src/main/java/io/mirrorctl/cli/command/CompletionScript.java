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
 * The script that completes command lines: picocli's for commands and options, followed by code
 * that asks the node for names. The labels of the parameters determine which word names what.
 */
final class CompletionScript {
  private static final ImmutableSet<String> ARRAYS = ImmutableSet.of("NAME", "ARRAY");
  private static final ImmutableSet<String> MEMBERS = ImmutableSet.of("DISK", "OLD", "NEW");
  private static final String NODE = "NODE";

  /** Their disks are not in the array yet. */
  private static final ImmutableSet<String> OF_NEW_DISKS =
      ImmutableSet.of("add", "assemble", "confirm");

  /** Its array is not there yet. */
  private static final String OF_NEW_ARRAYS = "assemble";

  private final CommandLine all;

  CompletionScript(CommandLine all) {
    this.all = all;
  }

  /** The text, for bash, and for zsh with its emulation of bash's completion. */
  String text() throws IOException {
    return AutoComplete.bash("mirrorctl", all)
        + Resources.toString(Resources.getResource(getClass(), "live-completion.sh"), UTF_8)
            .replace("@GROUPS@", pattern(groups()))
            .replace("@VALUE_OPTIONS@", pattern(valueOptions()))
            .replace("@ARRAYS@", pattern(places((command, arg) -> isArray(command, arg))))
            .replace("@DISKS@", pattern(places((command, arg) -> isMember(command, arg))))
            .replace("@NODES@", pattern(places((_, arg) -> arg.paramLabel().equals(NODE))));
  }

  private static boolean isArray(CommandSpec command, ArgSpec arg) {
    return arg.isPositional()
        && ARRAYS.contains(arg.paramLabel())
        && !command.name().equals(OF_NEW_ARRAYS);
  }

  private static boolean isMember(CommandSpec command, ArgSpec arg) {
    return MEMBERS.contains(arg.paramLabel())
        && (arg.isOption() || !OF_NEW_DISKS.contains(command.name()));
  }

  /**
   * Parameters of commands that ask a node, as {@code command:place} or {@code command:--option}.
   * One command of a group is {@code group/command}.
   */
  private Collection<String> places(BiPredicate<CommandSpec, ArgSpec> wanted) {
    var places = new TreeSet<String>();
    addPlaces(all, "", wanted, places);
    return places;
  }

  private static void addPlaces(
      CommandLine group,
      String prefix,
      BiPredicate<CommandSpec, ArgSpec> wanted,
      Collection<String> places) {
    for (CommandLine command : group.getSubcommands().values()) {
      CommandSpec spec = command.getCommandSpec();
      if (spec.usageMessage().hidden()) {
        continue;
      }
      addPlaces(command, prefix + spec.name() + "/", wanted, places);
      if (spec.userObject() instanceof NodeSubcommand) {
        spec.args().stream()
            .filter(arg -> wanted.test(spec, arg))
            .forEach(arg -> places.add(prefix + spec.name() + ":" + place(arg)));
      }
    }
  }

  /** The commands that consist of others. */
  private Collection<String> groups() {
    return all.getSubcommands().values().stream()
        .filter(command -> !command.getSubcommands().isEmpty())
        .map(CommandLine::getCommandName)
        .collect(toCollection(TreeSet::new));
  }

  private static String place(ArgSpec arg) {
    return switch (arg) {
      case OptionSpec option -> option.longestName();
      case PositionalParamSpec positional -> Integer.toString(positional.index().min());
      default -> throw new IllegalArgumentException("neither option nor parameter: " + arg);
    };
  }

  /** The options that are followed by a value. */
  private Collection<String> valueOptions() {
    var options = new TreeSet<String>();
    all.getSubcommands().values().stream()
        .flatMap(command ->
            Stream.concat(Stream.of(command), command.getSubcommands().values().stream()))
        .flatMap(command -> command.getCommandSpec().options().stream())
        .filter(option -> option.arity().min() > 0)
        .forEach(option -> options.addAll(List.of(option.names())));
    options.remove("--socket"); // the script looks at that itself
    return options;
  }

  private static String pattern(Collection<String> words) {
    return String.join(" | ", words);
  }
}

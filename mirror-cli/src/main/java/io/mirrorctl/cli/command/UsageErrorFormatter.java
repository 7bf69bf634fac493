package io.mirrorctl.cli.command;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.cli.command.base.SizeConverters;
import io.mirrorctl.cli.command.base.SpellingSuggester;
import io.mirrorctl.core.env.ByteSize;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import picocli.CommandLine;
import picocli.CommandLine.ITypeConverter;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.TypeConversionException;
import picocli.CommandLine.UnmatchedArgumentException;

/**
 * Builds human-readable messages that explain what is wrong with a command line and how to correct
 * it.
 */
final class UsageErrorFormatter {
  /** A map from the command names of other programs to the equivalent mirrorctl commands. */
  private static final ImmutableMap<String, String> FOREIGN_COMMAND_NAMES =
      ImmutableMap.of(
          "list", "status",
          "ls", "status",
          "show", "detail",
          "info", "detail",
          "start", "assemble",
          "mount", "attach",
          "events", "monitor");

  /**
   * The commands that, in mdadm's syntax, are options that follow the array name, as in {@code vol
   * --fail DISK}.
   */
  private static final ImmutableSet<String> MEMBER_COMMANDS =
      ImmutableSet.of("add", "re-add", "fail", "remove");

  private UsageErrorFormatter() {}

  /** Registers converters that report invalid values without Java terminology. */
  static void registerConverters(CommandLine commandLine) {
    commandLine.registerConverter(ByteSize.class, SizeConverters::size);
    ITypeConverter<Integer> number =
        text -> {
          try {
            return Integer.valueOf(text);
          } catch (NumberFormatException e) {
            throw new TypeConversionException("\"%s\" is not an integer".formatted(text));
          }
        };
    commandLine.registerConverter(int.class, number);
    commandLine.registerConverter(Integer.class, number);
  }

  static String message(ParameterException e) {
    String command = e.getCommandLine().getCommandSpec().qualifiedName();
    if (!(e instanceof UnmatchedArgumentException unmatched)) {
      return "%s; see %s --help".formatted(e.getMessage().replaceFirst("^Error: ", ""), command);
    }
    if (command.equals("mirrorctl create")
        && unmatched.getUnmatched().getFirst().matches("-{2}level(=.*)?|-l[0-9]*")) {
      return problem(unmatched) + "; omit it, because every array is RAID1";
    }
    Optional<String> guess = guess(unmatched);
    return "%s; %s"
        .formatted(
            problem(unmatched),
            guess.map("did you mean %s?"::formatted).orElse("see " + command + " --help"));
  }

  private static String problem(UnmatchedArgumentException e) {
    String typed = e.getUnmatched().getFirst();
    boolean beforeCommand = !e.getCommandLine().getSubcommands().isEmpty();
    if (e.isUnknownOption()) {
      return beforeCommand
          ? "option %s is unknown or must follow the command".formatted(typed)
          : "unknown option " + typed;
    }
    return beforeCommand
        ? "unknown command " + typed
        : "unexpected argument \"%s\"".formatted(typed);
  }

  /**
   * Guesses the intended command or option. Users of mdadm might type a command in the form of an
   * option, because mdadm selects its commands with options.
   */
  private static Optional<String> guess(UnmatchedArgumentException e) {
    String typed = e.getUnmatched().getFirst();
    CommandLine commandLine = e.getCommandLine();
    Set<String> options = commandLine.getCommandSpec().optionsMap().keySet();
    if (commandLine.getParent() != null) {
      return SpellingSuggester.suggest(
          typed, e.isUnknownOption() ? options : commandLine.getSubcommands().keySet());
    }
    List<String> words = e.getUnmatched();
    String second = words.size() > 1 ? words.get(1).replaceFirst("^--", "") : "";
    if (!e.isUnknownOption() && MEMBER_COMMANDS.contains(second)) {
      return Optional.of("mirrorctl %s NAME DISK".formatted(second));
    }
    if (!e.isUnknownOption() && second.equals("replace")) {
      return Optional.of("mirrorctl replace NAME OLD --with NEW --remove");
    }
    Set<String> commands = CommandGroup.names();
    String word = typed.replaceFirst("^--", "");
    String intended = FOREIGN_COMMAND_NAMES.getOrDefault(word, word);
    return commands.contains(intended)
        ? Optional.of("mirrorctl " + intended)
        : SpellingSuggester.suggest(typed, e.isUnknownOption() ? options : commands);
  }
}

package io.mirrorctl.cli.command;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.cli.attach.AttachServiceMain;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.answer.ExitCode;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine;
import picocli.CommandLine.MissingParameterException;
import picocli.CommandLine.Model.ArgSpec;
import picocli.CommandLine.Model.OptionSpec;
import picocli.CommandLine.ParameterException;

/**
 * A command line that is embedded in a text, such as {@code mirrorctl confirm %s PATH while it is
 * being added}. The command is the part that a user would type, which ends at a punctuation mark or
 * where the sentence continues. Placeholders are written as {@code %s}, as {@code %i} in systemd
 * units, or in capitals.
 */
final class PrintedCommand {
  /** Words that follow the program name in prose and are not commands. */
  private static final ImmutableSet<String> PROSE =
      ImmutableSet.of("array", "as", "claim", "cluster", "disk", "manual", "note", "store");

  /** Commands that the launcher or the main class handles without the command-line parser. */
  private static final ImmutableSet<String> LAUNCHER_COMMANDS =
      ImmutableSet.of("archive-classes", "csi-service", AttachServiceMain.COMMAND);

  /** Options that the texts identify as belonging to other programs. */
  private static final ImmutableSet<String> FOREIGN_OPTIONS =
      ImmutableSet.of(
          "--add-exports",
          "--add-opens",
          "--backup",
          "--clear-groups",
          "--collect",
          "--crkey",
          "--deferred",
          "--description",
          "--detach",
          "--detail",
          "--direct-io",
          "--enable-native-access",
          "--examine",
          "--filter",
          "--find",
          "--flushbufs",
          "--job-mode",
          "--lazy",
          "--long",
          "--no-block",
          "--no-canonicalize",
          "--no-new-privs",
          "--now",
          "--out",
          "--param-rk",
          "--property",
          "--quiet",
          "--regid",
          "--register",
          "--relocate",
          "--reset-env",
          "--retry",
          "--reuid",
          "--root-dir",
          "--rrega",
          "--runtime",
          "--sector-size",
          "--set-capacity",
          "--setrw",
          "--settle",
          "--show",
          "--signal",
          "--stop",
          "--unfreeze",
          "--value",
          "--zeroout");

  private static final Pattern START =
      Pattern.compile("(?<![\\w/@.-])(?:[\\w.]*/[\\w./-]*)?mirrorctl +(?=[a-z-])(?!mirrorctl)");
  private static final Pattern END =
      Pattern.compile(
          "(?<![.][.])[;,.:](?=\\s|$)|[)>&#]|(?<!\\[)\\|(?= )|\\s2>|\\n|(?<=\\S) {2,}|\\bmirrorctl\\b|\\s-- ");
  private static final Pattern WORD = Pattern.compile("'[^']*'|\"[^\"]*\"|\\S+");
  private static final Pattern OPTION =
      Pattern.compile("(?<![\\w-])--[a-z][a-z0-9-]*[a-z0-9](?![a-z0-9*-])");
  private static final Pattern PLACEHOLDER =
      Pattern.compile("%(?:\\d+\\$)?[sdi]|[A-Z][A-Z0-9:_-]*|\\$\\{?\\w+}?");
  // This variable is used in the unit of a disk server.
  private static final Map<String, String> VARIABLES = Map.of("$OPTIONS", "--nbd=10.0.0.7:10810");

  /** Sample values, keyed by their labels in the help. */
  private static final Map<String, String> TARGET_SAMPLES =
      Map.of(
          "IQN", "iqn.2026-01.com.example:x",
          "INITIATOR", "iqn.2026-01.com.example:y",
          "LUN", "2");

  private static final CommandLine ALL = Mirrorctl.commandLine();

  private final List<String> words;
  private final Kind kind;

  private enum Kind {
    /** The command follows the program name, and the sentence may continue after it. */
    IN_A_SENTENCE,
    /** The command follows the program name, and nothing else follows. */
    WHOLE,
    /** The command is mentioned without the program name, possibly with some of its arguments. */
    NAMED
  }

  private PrintedCommand(String text, Kind kind) {
    this.words =
        WORD.matcher(text)
            .results()
            .map(MatchResult::group)
            .map(word -> word.replaceAll("^[\\[('\"]+|\\.\\.\\.|[])'\"]+$|\\|.*", ""))
            .filter(word -> !word.isEmpty())
            .toList();
    this.kind = kind == Kind.WHOLE && text.endsWith(" ...") ? Kind.NAMED : kind;
  }

  /** Returns the problems of the commands in a text. */
  static List<String> problems(PrintedText text) {
    return in(text).stream().flatMap(command -> command.problem().stream()).toList();
  }

  static List<PrintedCommand> in(PrintedText text) {
    Kind kind = text.isCode() ? Kind.WHOLE : Kind.IN_A_SENTENCE;
    List<PrintedCommand> commands =
        START
            .matcher(text.text())
            .results()
            .map(start -> new PrintedCommand(upToEnd(text.text(), start.end()), kind))
            .toList();
    return commands.isEmpty()
            && text.isCode()
            && ALL.getSubcommands().containsKey(text.text().split(" ", 2)[0])
        ? List.of(new PrintedCommand(upToEnd(text.text(), 0), Kind.NAMED))
        : commands;
  }

  /**
   * Returns the options in a text that belong neither to a command nor to a program that the text
   * names.
   */
  static List<String> unknownOptions(PrintedText text) {
    Set<String> known = new HashSet<>(FOREIGN_OPTIONS);
    addOptions(ALL, known);
    return OPTION
        .matcher(text.text())
        .results()
        .map(MatchResult::group)
        .filter(option -> !known.contains(option))
        .map(option -> "no command has an option " + option)
        .toList();
  }

  private static void addOptions(CommandLine command, Set<String> to) {
    to.addAll(command.getCommandSpec().optionsMap().keySet());
    command.getSubcommands().values().forEach(subcommand -> addOptions(subcommand, to));
  }

  /** Returns the command or subcommand that these words name, or null if there is none. */
  private static @Nullable CommandLine findCommand(List<String> words) {
    CommandLine command = ALL.getSubcommands().get(words.getFirst());
    for (int i = 1; command != null && i < words.size(); i++) {
      CommandLine subcommand = command.getSubcommands().get(words.get(i));
      if (subcommand == null) {
        return command;
      }
      command = subcommand;
    }
    return command;
  }

  private static String upToEnd(String text, int start) {
    String rest = text.substring(start);
    return END.matcher(rest)
        .results()
        .findFirst()
        .map(end -> rest.substring(0, end.start()))
        .orElse(rest);
  }

  private Optional<String> problem() {
    String name = words.getFirst();
    if (!name.startsWith("-") && !ALL.getSubcommands().containsKey(name)) {
      return PROSE.contains(name) || LAUNCHER_COMMANDS.contains(name)
          ? Optional.empty()
          : Optional.of(formatProblem("there is no command " + name));
    }
    String problem = "";
    for (int n = words.size(); n >= minWords(); n--) {
      Optional<String> found = problem(sampleArguments(n));
      if (found.isEmpty()) {
        return Optional.empty();
      }
      problem = found.get();
    }
    return Optional.of(formatProblem(problem));
  }

  /** Returns the number of words up to the last one that cannot be part of a sentence. */
  private int minWords() {
    int min = words.size();
    if (min == 2 && words.getFirst().equals("help")) {
      return min; // The sentence ends with the topic.
    }
    while (kind == Kind.IN_A_SENTENCE && min > 1 && words.get(min - 1).matches("[a-z][a-z'-]*")) {
      min--;
    }
    return min;
  }

  private Optional<String> problem(List<String> arguments) {
    try {
      ALL.parseArgs(arguments.toArray(String[]::new));
    } catch (MissingParameterException e) {
      return kind == Kind.NAMED || arguments.size() == 1
          ? Optional.empty()
          : Optional.of(e.getMessage());
    } catch (ParameterException e) {
      return Optional.of(e.getMessage());
    }
    return kind == Kind.NAMED || arguments.size() == 1 ? Optional.empty() : refusal(arguments);
  }

  private String formatProblem(String problem) {
    return "mirrorctl %s: %s".formatted(String.join(" ", words), problem);
  }

  /** Returns the first words, with sample values substituted for the placeholders. */
  private List<String> sampleArguments(int count) {
    CommandLine command = findCommand(words);
    var arguments = new ArrayList<String>();
    for (int i = 0; i < count; i++) {
      String word = words.get(i);
      OptionSpec option =
          i == 0 || command == null ? null : command.getCommandSpec().findOption(words.get(i - 1));
      arguments.add(
          PLACEHOLDER.matcher(word).matches() && option == null
              ? sample(label(command, i), word).orElse(substitute(word, option, i))
              : substitute(word, option, i));
    }
    return arguments;
  }

  /** Returns a value for the placeholder of a parameter, if its label requires a certain form. */
  private Optional<String> sample(String label, String placeholder) {
    boolean isVolume =
        placeholder.equals("VOLUME")
            || words.stream()
                .anyMatch(
                    Set.of("--list", "--keep", "--reattach", "--accept-incomplete")::contains);
    return label.equals("VOLUME@NAME") && !isVolume
        ? Optional.of("db@monday")
        : Optional.ofNullable(TARGET_SAMPLES.get(label));
  }

  /**
   * Returns the help's label for the word at this position, or an empty string if it is not a
   * parameter.
   */
  private static String label(@Nullable CommandLine command, int position) {
    if (command == null) {
      return "";
    }
    int first = command.getCommandSpec().qualifiedName().split(" ").length - 1;
    return command.getCommandSpec().positionalParameters().stream()
        .filter(parameter -> parameter.index().contains(position - first))
        .map(ArgSpec::paramLabel)
        .findFirst()
        .orElse("");
  }

  private static String substitute(String word, @Nullable OptionSpec option, int position) {
    if (VARIABLES.containsKey(word)) {
      return VARIABLES.get(word);
    }
    if (!PLACEHOLDER.matcher(word).matches()) {
      return word.replaceAll("%(?:\\d+\\$)?d", "2")
          .replaceAll("%(?:\\d+\\$)?[si]|\\$\\w+", "x" + position);
    }
    if (word.equals("TOPIC")) {
      return HelpTopics.NAMES.getFirst();
    }
    if (option == null || option.arity().max() == 0) {
      return "x" + position;
    }
    Class<?> type = option.auxiliaryTypes()[0];
    if (type == ByteSize.class) {
      return "64M";
    }
    if (option.paramLabel().equals("UUID")) {
      return "447f425b:21f8c7b7:7413fd5d:9af5dfdb";
    }
    if (option.longestName().equals("--keep")) {
      return "daily=7";
    }
    if (type.isEnum()) {
      return type.getEnumConstants()[0].toString();
    }
    return Set.of("N", "S").contains(option.paramLabel()) ? "2" : "x" + position;
  }

  /**
   * Returns why the command itself rejects the arguments, if it is a command that only contacts a
   * node or prints help.
   */
  private static Optional<String> refusal(List<String> arguments) {
    CommandLine command = findCommand(arguments);
    var words = new ArrayList<>(arguments);
    if (words.contains("--check")) {
      return Optional.empty(); // This command reads a file.
    } else if (command != null && command.getCommand() instanceof NodeSubcommand) {
      int socket = words.indexOf("--socket");
      if (socket >= 0) {
        words.subList(socket, socket + 2).clear();
      }
      words.remove("--reconnect"); // With this option, monitor would wait for a node.
      words.replaceAll(word -> word.equals("-") ? "/nonexistent/input" : word); // Or for input.
      words.addAll(List.of("--socket", "/nonexistent/node.sock"));
    } else if (command == null || !(command.getCommand() instanceof HelpCommand)) {
      return Optional.empty();
    }
    Cli.Run run = Cli.run(words.toArray());
    return run.code() == ExitCode.USAGE.code() ? Optional.of(run.err().strip()) : Optional.empty();
  }
}

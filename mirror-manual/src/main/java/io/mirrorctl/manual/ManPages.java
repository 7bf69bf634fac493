package io.mirrorctl.manual;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.command.HelpTopics;
import io.mirrorctl.cli.command.Mirrorctl;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import picocli.CommandLine;
import picocli.CommandLine.Model.ArgSpec;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Model.OptionSpec;
import picocli.CommandLine.Model.PositionalParamSpec;

/** A build tool that generates the manual pages of all commands in {@code man(7)} format. */
public final class ManPages {
  private static final String SECTION = "1";

  private final CommandLine commandLine = Mirrorctl.commandLine();

  private ManPages() {}

  /**
   * Generates the pages.
   *
   * @param arguments the output directory, which is created if necessary
   */
  public static void main(String[] arguments) throws IOException {
    write(Path.of(arguments[0]));
  }

  /** Writes {@code mirrorctl.1} and {@code mirrorctl-COMMAND.1} into a directory. */
  static void write(Path directory) throws IOException {
    Files.createDirectories(directory);
    var pages = new ManPages();
    Files.writeString(directory.resolve("mirrorctl." + SECTION), pages.overview());
    for (CommandSpec command : visibleSubcommands(pages.commandLine)) {
      Files.writeString(directory.resolve(name(command) + "." + SECTION), pages.page(command));
    }
  }

  /**
   * Returns all commands that are not hidden. In the list, each command is followed by its
   * subcommands.
   */
  static List<CommandSpec> visibleSubcommands(CommandLine parent) {
    return parent.getSubcommands().values().stream()
        .filter(command -> !command.getCommandSpec().usageMessage().hidden())
        .flatMap(command ->
            Stream.concat(
                Stream.of(command.getCommandSpec()), visibleSubcommands(command).stream()))
        .toList();
  }

  private static String name(CommandSpec command) {
    return command.qualifiedName("-");
  }

  private String overview() throws IOException {
    CommandSpec root = commandLine.getCommandSpec();
    var page = page(root, "mirrorctl");
    page.section("COMMANDS");
    for (CommandSpec command : visibleSubcommands(commandLine)) {
      page.entry(
          bold(command.qualifiedName().substring(root.name().length() + 1)),
          List.of(command.usageMessage().description()[0]));
    }
    page.section("TOPICS");
    page.paragraph("mirrorctl help TOPIC explains these topics:");
    for (String topic : HelpTopics.NAMES) {
      String summary = HelpTopics.text(topic).orElseThrow().lines().findFirst().orElseThrow();
      page.entry(bold(topic), List.of(summary));
    }
    options(root, page);
    page.section("ENVIRONMENT");
    page.entry(
        bold("MIRRORCTL_SOCKET"), List.of("The node's control socket, unless --socket is given."));
    addClosingSections(root, page, List.of());
    return page.text();
  }

  private String page(CommandSpec command) {
    var page = page(command, name(command));
    parameters(command, page);
    options(command, page);
    addClosingSections(command, page, List.of("mirrorctl"));
    return page.text();
  }

  private static ManPageBuilder page(CommandSpec command, String name) {
    var page = new ManPageBuilder(name, SECTION);
    List<String> description = List.of(command.usageMessage().description());
    String first = description.getFirst();
    int end = first.indexOf(". ");
    page.section("NAME");
    page.paragraph(
        name + " - " + (end < 0 ? first.replaceFirst("[.:]$", "") : first.substring(0, end)));
    page.section("SYNOPSIS");
    page.paragraph(synopsis(command));
    page.section("DESCRIPTION");
    description.forEach(page::paragraph);
    return page;
  }

  static String synopsis(CommandSpec command) {
    String[] custom = command.usageMessage().customSynopsis();
    if (custom.length > 0) {
      return Arrays.stream(custom).map(String::strip).collect(joining(", or "));
    }
    Stream<String> parameters =
        command.positionalParameters().stream().map(ManPages::positionalInSynopsis);
    Stream<String> needed =
        command.options().stream()
            .filter(option ->
                option.required()
                    && option.group()
                        == null) // An option in a group is only one of several alternatives.
            .map(option -> option.longestName() + " " + option.paramLabel());
    String more = command.subcommands().isEmpty() ? "" : " COMMAND";
    return Stream.of(
            Stream.of(command.qualifiedName() + more), parameters, needed, Stream.of("[OPTIONS]"))
        .flatMap(words -> words)
        .collect(joining(" "));
  }

  private static String positionalInSynopsis(PositionalParamSpec parameter) {
    String label = parameter.paramLabel() + (parameter.isMultiValue() ? "..." : "");
    return parameter.required() ? label : "[" + label + "]";
  }

  private static void parameters(CommandSpec command, ManPageBuilder page) {
    if (command.positionalParameters().isEmpty()) {
      return;
    }
    page.section("PARAMETERS");
    for (PositionalParamSpec parameter : command.positionalParameters()) {
      page.entry(ManPageBuilder.italic(parameter.paramLabel()), description(parameter));
    }
  }

  private static void options(CommandSpec command, ManPageBuilder page) {
    page.section("OPTIONS");
    for (OptionSpec option : options(command)) {
      page.entry(heading(option, ManPages::bold, ManPageBuilder::italic), description(option));
    }
  }

  /** Returns all options that are not hidden, sorted by name. */
  static List<OptionSpec> options(CommandSpec command) {
    return command.options().stream()
        .filter(option -> !option.hidden())
        .sorted(Comparator.comparing(OptionSpec::longestName))
        .toList();
  }

  /**
   * Formats an option with its value.
   *
   * @param name formats the names of the option
   * @param value formats the placeholder for the value
   */
  static String heading(
      OptionSpec option, UnaryOperator<String> name, UnaryOperator<String> value) {
    String names = Arrays.stream(option.names()).map(name).collect(joining(", "));
    if (option.arity().max() == 0) {
      return names;
    }
    String label = value.apply(option.paramLabel());
    return names + (option.arity().min() == 0 ? " [" + label + "]" : " " + label);
  }

  private static List<String> description(ArgSpec arg) {
    return List.of(arg.description());
  }

  private void addClosingSections(CommandSpec command, ManPageBuilder page, List<String> seeAlso) {
    page.section("EXIT STATUS");
    Map<String, String> codes = commandLine.getCommandSpec().usageMessage().exitCodeList();
    codes.forEach((code, meaning) -> page.entry(bold(code), List.of(meaning)));
    List<String> examples = examples(command);
    if (!examples.isEmpty()) {
      page.section("EXAMPLES");
      page.lines(examples);
    }
    page.section("SEE ALSO");
    List<String> others =
        seeAlso.isEmpty()
            ? visibleSubcommands(commandLine).stream().map(ManPages::name).toList()
            : seeAlso;
    page.paragraph(
        others.stream().map(other -> other + "(" + SECTION + ")").collect(joining(", ")));
  }

  /**
   * Returns the footer lines of a command's help. The default footer, which all commands share, is
   * omitted.
   */
  static List<String> examples(CommandSpec command) {
    String[] footer = command.usageMessage().footer();
    return Arrays.equals(footer, command.root().usageMessage().footer())
        ? List.of()
        : Arrays.stream(footer).filter(line -> !line.isBlank()).toList();
  }

  private static String bold(String text) {
    return ManPageBuilder.bold(text);
  }
}

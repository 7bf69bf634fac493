package io.mirrorctl.cli.command;

import static java.util.stream.Collectors.joining;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.Streams;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.config.ArrayEntries;
import io.mirrorctl.cli.command.config.NodeFile;
import io.mirrorctl.cli.command.config.TargetEntries;
import io.mirrorctl.dlm.member.Ending;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.Status;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.status.Metric;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import picocli.CommandLine;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Model.OptionSpec;

/**
 * Writes the pages under {@code docs/reference} that the code gives, in Markdown; run by the build
 * with {@code -Preference}.
 */
public final class ReferencePages {
  private static final String SERVED_DISK = "mirrorctl_served_disk_";

  private final CommandLine all = Mirrorctl.commandLine();

  private ReferencePages() {}

  /**
   * Writes them.
   *
   * @param arguments the directory they go into
   */
  public static void main(String[] arguments) throws IOException {
    for (Map.Entry<String, String> page : texts().entrySet()) {
      Files.writeString(Path.of(arguments[0], page.getKey()), page.getValue());
    }
  }

  /** The pages, by the names of their files. */
  static ImmutableMap<String, String> texts() {
    var pages = new ReferencePages();
    return ImmutableMap.of(
        "commands.md", pages.commands(),
        "configuration.md", pages.configuration(),
        "events.md", events(),
        "exit-codes.md", exitCodes(),
        "metrics.md", metrics());
  }

  private static String page(String title, String... parts) {
    return "<!-- ReferencePages writes this page: change the texts in the code. -->\n\n# %s\n\n%s"
        .formatted(title, String.join("\n", parts));
  }

  private String commands() {
    return page(
        "Commands",
        """
        Every command also takes `--json`, `--export`, `--debug` and `--help`. Commands that ask a node take
        `--socket PATH` ([control socket](../reference.md#control-socket)).
        """,
        table(
            "| to | commands |",
            Arrays.stream(CommandGroup.values())
                .map(group ->
                    row(
                        group.heading(),
                        group.ownNames().stream()
                            .map("[%1$s](#%1$s)"::formatted)
                            .collect(joining(", "))))),
        ManPages.shownBelow(all).stream().map(ReferencePages::command).collect(joining("\n")));
  }

  private static String command(CommandSpec command) {
    String arguments =
        Stream.concat(
                command.positionalParameters().stream()
                    .map(parameter ->
                        row(code(parameter.paramLabel()), text(parameter.description()))),
                ownOptions(command)
                    .map(option ->
                        row(
                            code(
                                ManPages.heading(
                                    option, UnaryOperator.identity(), UnaryOperator.identity())),
                            text(option.description()))))
            .collect(joining());
    List<String> examples = ManPages.examples(command);
    return "## %s\n\n**%s**\n\n%s\n"
            .formatted(
                command.qualifiedName().replaceFirst("^mirrorctl ", ""),
                escaped(ManPages.synopsis(command)),
                text(command.usageMessage().description()))
        + (arguments.isEmpty() ? "" : "\n" + table("| argument | meaning |", Stream.of(arguments)))
        + (examples.isEmpty() ? "" : "\n```\n%s\n```\n".formatted(String.join("\n", examples)));
  }

  /** All but those that many commands have. */
  private static Stream<OptionSpec> ownOptions(CommandSpec command) {
    boolean asks = command.userObject() instanceof NodeSubcommand;
    return ManPages.options(command).stream()
        .filter(option -> !option.inherited() && !option.usageHelp() && !option.versionHelp())
        .filter(option -> !asks || !option.longestName().equals("--socket"));
  }

  private String configuration() {
    return page(
        "Configuration file",
        """
        `node --config FILE` reads this file: YAML in UTF-8. Here is [an example](../reference.md#configuration-file).
        """,
        """
        ## node

        The command line wins. Any of `--zookeeper`, `--embedded-zookeeper` and `--zookeeper-listen` there replaces all
        three.
        """,
        keys(
            ownOptions(all.getSubcommands().get("node").getCommandSpec())
                .filter(option -> NodeFile.isForFiles(key(option), option))),
        """
        ## disks

        Where the node looks for members: NBD URLs and absolute paths. `*`, `?` and `[...]` match parts of one name, as
        in a shell.

        ## arrays

        The arrays to have in use. `--assemble` on the command line replaces the entry of the same name.
        """,
        table(
            "| key | meaning |",
            Arrays.stream(ArrayEntries.Key.values())
                .map(key -> row(code(key.toString()), key.meaning()))),
        """
        ## targets

        iSCSI targets. The node makes them so when it starts. Targets that the file does not name stay as they are.
        """,
        table(
            "| key | meaning |",
            TargetEntries.KEYS.entrySet().stream()
                .map(key -> row(code(key.getKey()), key.getValue()))),
        targetKeys("create"),
        """
        ### luns

        `array` is the name of the array. The other keys are the options of `target map`.
        """,
        targetKeys("map"),
        """
        ### initiators

        `name` is the name of the initiator, or `any`. The other keys are the options of `target allow`.
        """,
        targetKeys("allow"));
  }

  /** The keys that are options of a command below {@code target}. */
  private String targetKeys(String command) {
    CommandLine target = all.getSubcommands().get("target");
    return keys(
        ownOptions(target.getSubcommands().get(command).getCommandSpec())
            .filter(option -> !TargetEntries.TYPED_ONLY.contains(key(option))));
  }

  private static String keys(Stream<OptionSpec> options) {
    return table(
        "| key | value | meaning |",
        options.map(option -> row(code(key(option)), value(option), text(option.description()))));
  }

  private static String key(OptionSpec option) {
    return option.longestName().substring("--".length());
  }

  private static String value(OptionSpec option) {
    if (option.arity().max() == 0) {
      return "`true` or `false`";
    }
    String value = code(option.paramLabel());
    return option.isMultiValue()
        ? value + " or a list"
        : option.arity().min() == 0 ? value + " or `true`" : value;
  }

  private static String events() {
    return page(
        "Events",
        """
        `monitor` prints these. With `--json`, every event also has the [keys](json.md#monitor) `time`, `array`,
        `event`, `severity` and `message`.
        """,
        table(
            "| severity | meaning |",
            Arrays.stream(Severity.values())
                .map(severity -> row(code(severity.toString()), severity.meaning()))),
        table(
            "| event | severity | keys | meaning |",
            Arrays.stream(EventKind.values())
                .map(event ->
                    row(
                        code(event.toString()),
                        event.severity().toString(),
                        codes(event.keys()),
                        event.meaning()))));
  }

  private static String exitCodes() {
    return page(
        "Exit codes",
        table(
            "| code | meaning | what to do |",
            Arrays.stream(ExitCode.values())
                .map(code ->
                    row(
                        String.valueOf(code.code()),
                        escaped(code.meaning()),
                        escaped(code.advice())))),
        """
        ## Java programs

        A program that embeds the lock manager can end with these: `Status.exitCode()` and `HaltCode.exitCode()`. A node
        of `mirrorctl` that halts joins again instead.
        """,
        endings("answer", Status.values()),
        endings("halt code", HaltCode.values()));
  }

  private static String endings(String what, Ending... all) {
    return table(
        "| %s | exit code | meaning |".formatted(what),
        Arrays.stream(all)
            .map(one ->
                row(code(one.toString()), String.valueOf(one.exitCode()), escaped(one.text()))));
  }

  private static String metrics() {
    return page(
        "Metrics",
        """
        `node --http` and `serve-disk --http` serve these at `/metrics`, in Prometheus' text format. Counters begin
        anew when an array is assembled again. [Alerts](../monitoring.md#prometheus) come with the package.
        """,
        "## node\n",
        metrics(metric -> !metric.name().startsWith(SERVED_DISK)),
        "## serve-disk\n\nIt also has `mirrorctl_ready`.\n",
        metrics(metric -> metric.name().startsWith(SERVED_DISK)));
  }

  private static String metrics(Predicate<Metric> wanted) {
    return table(
        "| metric | type | labels | meaning |",
        Metric.ALL.stream()
            .filter(wanted)
            .map(metric ->
                row(
                    code(metric.name()),
                    metric.type().name().toLowerCase(Locale.ROOT),
                    codes(metric.labels()),
                    escaped(metric.help()))));
  }

  private static String table(String head, Stream<String> rows) {
    return "%s\n%s\n%s"
        .formatted(head, head.replaceAll("[^| ]+( [^| ]+)*", "---"), rows.collect(joining()));
  }

  private static String row(String... cells) {
    return "| %s |\n".formatted(String.join(" | ", cells));
  }

  private static String codes(Iterable<String> texts) {
    return Streams.stream(texts).map(ReferencePages::code).collect(joining(", "));
  }

  private static String code(String text) {
    return "`%s`".formatted(text.replace("|", "\\|"));
  }

  private static String text(String... paragraphs) {
    return escaped(String.join(" ", paragraphs));
  }

  /** Plain text, in which nothing means anything to Markdown. */
  private static String escaped(String text) {
    return text.replaceAll("[\\\\|<*~]", "\\\\$0");
  }
}

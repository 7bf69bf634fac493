package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.array.GrowCommand;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import picocli.CommandLine;

class MirrorctlTest {

  static List<String> commands() {
    return List.copyOf(Mirrorctl.commandLine().getSubcommands().keySet());
  }

  @Test
  void theVersionIsPrinted() {
    var run = Cli.run("--version");

    assertThat(run.code()).isZero();
    assertThat(run.out()).startsWith("mirrorctl ");
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource("commands")
  void everyCommandHasHelpAndTheGlobalOptions(String command) {
    var run = Cli.run(command, "--help");

    assertThat(run.code()).isZero();
    assertThat(run.err()).isEmpty();
    assertThat(run.out())
        .startsWith("Usage: mirrorctl " + command)
        .contains("--json", "--debug", "--help");
  }

  @Test
  void helpListsAllCommandsAlthoughOnlyTheNamedOnesAreRead() {
    assertThat(Cli.run("--help").out())
        .isEqualTo(Mirrorctl.commandLine().getUsageMessage())
        .contains("examine-bitmap")
        .doesNotContain("completion-words"); // This command is hidden.
  }

  @Test
  void aCommandMayBeGivenInAnArgumentFile(@TempDir Path directory) throws IOException {
    Path file = Files.writeString(directory.resolve("arguments"), "status --help");

    assertThat(Cli.run("@" + file).out())
        .startsWith("Usage: mirrorctl status")
        .contains("--socket");
  }

  @Test
  void aMissingCommandIsAUsageError() {
    var run = Cli.run();

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.out()).isEmpty();
    assertThat(run.err()).isEqualTo("mirrorctl: no command given; see mirrorctl --help\n");
  }

  @Test
  void aWrongOptionIsNamedWithoutAStackTrace() {
    var run = Cli.run("completion", "--colour", "bash");

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err())
        .isEqualTo("mirrorctl: unknown option --colour; see mirrorctl completion --help\n");
  }

  @Test
  void aMistypedCommandGetsASuggestion() {
    assertThat(Cli.run("asemble", "v", "a").err())
        .isEqualTo("mirrorctl: unknown command asemble; did you mean assemble?\n");
    assertThat(Cli.run("xyzzy").err()).startsWith("mirrorctl: unknown command xyzzy");
  }

  @Test
  void aMistypedSubcommandGetsASuggestion() {
    assertThat(Cli.run("ha", "stauts", "--socket", "s").err())
        .isEqualTo("mirrorctl: unknown command stauts; did you mean status?\n");
    assertThat(Cli.run("target", "--mode", "proxy", "list").err())
        .isEqualTo(
            "mirrorctl: option --mode is unknown or must follow the command; see mirrorctl target"
                + " --help\n");
  }

  @ParameterizedTest
  @CsvSource({"target, list", "ha, status"})
  void theSocketOptionMayPrecedeTheSubcommand(
      String group, String command, @TempDir Path directory) {
    Path socket = directory.resolve("s");

    Cli.Run before = Cli.run(group, "--socket", socket, command);

    assertThat(before.err()).contains("no node answers at " + socket);
    assertThat(before).isEqualTo(Cli.run(group, command, "--socket", socket));
    assertThat(Cli.run(group, "--socket", socket, command, "--socket", socket).err())
        .contains("--socket is given twice");
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      value = {
        "status vol | unexpected argument \"vol\"; see mirrorctl status --help",
        "status --sokcet s | unknown option --sokcet; did you mean --socket?",
        "grow v --members two | Invalid value for option '--members': \"two\" is not an integer;"
            + " see mirrorctl grow --help",
        "grow v --size 12Q | Invalid value for option '--size': \"12Q\" is not a valid size: a number with"
            + " an optional unit is expected, such as 512M or 1.5G, or the word max; see mirrorctl grow --help"
      })
  void usageErrorsAreReportedWithoutJavaTerms(String line, String sentence) {
    assertThat(Cli.run((Object[]) line.split(" ")).err())
        .isEqualTo("mirrorctl: %s\n".formatted(sentence));
  }

  @Test
  void numbersAreDecimalRegardlessOfTheirPrefix() {
    var grow = new CommandLine(new GrowCommand());
    UsageErrorFormatter.registerConverters(grow);

    for (String number : List.of("8", "08", "010")) {
      Integer parsed = grow.parseArgs("v", "--members", number).matchedOptionValue("--members", 0);
      assertThat(parsed).isEqualTo(Integer.parseInt(number));
    }
    assertThat(Cli.run("grow", "v", "--members", "0x10").err()).contains("is not an integer");
  }

  @Test
  void theSyntaxOfOtherToolsGetsASuggestion() {
    assertThat(Cli.run("list").err()).endsWith("; did you mean mirrorctl status?\n");
    assertThat(Cli.run("--create", "/dev/md0").err())
        .endsWith("; did you mean mirrorctl create?\n");
    assertThat(Cli.run("create", "v", "a", "--spar", "b").err())
        .endsWith("; did you mean --spare?\n");
    assertThat(Cli.run("xyzzy").err()).endsWith("; see mirrorctl --help\n");
  }

  @ParameterizedTest
  @CsvSource({"add", "re-add", "fail", "remove"})
  void mdadmMemberSyntaxSuggestsTheEquivalentCommand(String command) {
    var run = Cli.run("vol", "--" + command, "a");

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).endsWith("did you mean mirrorctl " + command + " NAME DISK?\n");
  }

  @ParameterizedTest
  @CsvSource({"--level=1", "--level", "-l1"})
  void createExplainsWhyItHasNoLevelOption(String option) {
    var run = Cli.run("create", "vol", "a", "b", option);

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).contains(option, "every array is RAID1");
  }

  @Test
  void aMissingArgumentIsReportedInOnePlainLine() {
    var run = Cli.run("sync", "m");

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).startsWith("mirrorctl: Missing required argument").hasLineCount(1);
  }

  @Test
  void aReportThatCannotBeWrittenIsAFailure() {
    var run = Cli.runUnread("help");

    assertThat(run.code()).isEqualTo(1);
    assertThat(run.err()).startsWith("mirrorctl: standard output cannot be written");
  }

  @Test
  void thereIsACompletionScriptForBothShells() {
    assertThat(Cli.run("completion", "bash").out()).contains("complete -F", "mirrorctl");
    assertThat(Cli.run("completion", "zsh").out()).startsWith("autoload").contains("complete -F");
  }
}

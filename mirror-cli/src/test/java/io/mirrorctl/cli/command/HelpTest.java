package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.config.NodeConfigFile;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import picocli.CommandLine;

class HelpTest {
  private static final Pattern OPTION = Pattern.compile("(?<![a-z-])--[a-z][a-z-]*");
  private static final Pattern REFERENCE = Pattern.compile("mirrorctl\\s+help\\s+([a-z-]+)");

  /** Options of mdadm and systemctl, which the help identifies as such. */
  private static final Set<String> FOREIGN_OPTIONS = Set.of("--examine", "--now");

  static List<String> topics() {
    return HelpTopics.NAMES;
  }

  private static String text(String topic) {
    Cli.Run run = Cli.run("help", topic);
    assertThat(run.code()).as(run.err()).isZero();
    return run.out();
  }

  @ParameterizedTest
  @MethodSource("topics")
  void aTopicFitsOnAScreenAndBeginsWithWhatItIsAbout(String topic) throws IOException {
    List<String> lines = HelpTopics.text(topic).orElseThrow().lines().toList();

    assertThat(lines).hasSizeBetween(8, 30).allSatisfy(l -> assertThat(l).hasSizeLessThan(80));
    assertThat(lines.get(1)).isEmpty();
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource("topics")
  void aTopicMentionsOnlyOptionsAndTopicsThatExist(String topic) throws IOException {
    String text = HelpTopics.text(topic).orElseThrow();
    Set<String> options = new HashSet<>(FOREIGN_OPTIONS);
    for (CommandLine command : Mirrorctl.commandLine().getSubcommands().values()) {
      options.addAll(command.getCommandSpec().optionsMap().keySet());
    }
    Matcher option = OPTION.matcher(text);
    while (option.find()) {
      assertThat(options).contains(option.group());
    }
    Matcher reference = REFERENCE.matcher(text);
    while (reference.find()) {
      assertThat(HelpTopics.NAMES).contains(reference.group(1));
    }
  }

  @Test
  void eachCommandHasALineThatFitsOnATerminal() {
    List<String> lines = Cli.run("--help").out().lines().toList();

    assertThat(lines).allSatisfy(line -> assertThat(line).hasSizeLessThanOrEqualTo(80));
    assertThat(CommandGroup.names())
        .hasSizeGreaterThan(30)
        .allSatisfy(name ->
            assertThat(lines).anyMatch(line -> line.matches("  " + name + " {2,}[A-Z].*[.]")));
    assertThat(Mirrorctl.commandLine().getSubcommands().keySet()).containsAll(CommandGroup.names());
  }

  @Test
  void aWordThatIsACommandAndATopicIsExplainedAsBoth() {
    assertThat(text("config"))
        .startsWith("The configuration file of a node")
        .contains("\nUsage: mirrorctl config ");
  }

  @Test
  void theHelpCommandMatchesTheHelpOption() {
    assertThat(text("fail")).isEqualTo(Cli.run("fail", "--help").out());
  }

  @Test
  void withoutTopicCommandsAndTopicsAreListed() {
    Cli.Run run = Cli.run("help");

    assertThat(run.code()).isZero();
    assertThat(run.out()).contains("Arrays:", "serve-disk");
    HelpTopics.NAMES.forEach(
        topic -> assertThat(run.out()).containsPattern("(?m)^  " + topic + " +[A-Z]"));
  }

  @Test
  void anUnknownCommandOrTopicIsAUsageError() {
    Cli.Run run = Cli.run("help", "colours");

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err())
        .contains("unknown command or topic colours; the topics are bitmap, claims,");
  }

  @Test
  void allExitCodesAreExplained() {
    for (ExitCode code : ExitCode.values()) {
      assertThat(text("exit-codes")).containsPattern("(?m)^  " + code.code() + "  [a-z]");
    }
  }

  @Test
  void theExampleConfigurationIsValid() throws IOException {
    String example =
        text("config")
            .lines()
            .dropWhile(line -> !line.equals("  cluster: lab"))
            .takeWhile(line -> !line.isEmpty())
            .map(line -> line.substring(2) + "\n")
            .reduce("", String::concat);
    var file = Files.createTempFile("node", ".yaml");
    try {
      Files.writeString(file, example);
      NodeConfigFile read =
          NodeConfigFile.read(
              file, Mirrorctl.commandLine().getSubcommands().get("node").getCommandSpec());

      assertThat(read.settings()).hasSize(5);
      assertThat(read.scan().arrays()).hasSize(1);
    } finally {
      Files.delete(file);
    }
  }
}

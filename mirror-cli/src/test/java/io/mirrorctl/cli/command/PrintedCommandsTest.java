package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.util.List;
import java.util.function.Function;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests that every command line that the program or a document prints is valid. The real parser
 * checks each one. Commands that contact a node run up to that point, without a node.
 */
class PrintedCommandsTest {
  private static final String WHAT_TO_DO =
      "write each command as it is typed, with %s or CAPITALS for what people fill in, and"
          + " punctuation behind it";

  private static List<String> problems(
      List<PrintedText> texts, Function<PrintedText, List<String>> checker) {
    return texts.stream()
        .flatMap(text -> checker.apply(text).stream().map(p -> text.place() + ": " + p))
        .toList();
  }

  private static long commands(List<PrintedText> texts) {
    return texts.stream().mapToLong(text -> PrintedCommand.in(text).size()).sum();
  }

  @Tag("slow")
  @Test
  void commandsThatTheProgramPrintsAreValid() throws IOException {
    List<PrintedText> texts = PrintedText.ofSources();

    assertThat(commands(texts)).isGreaterThan(20);
    assertThat(problems(texts, PrintedCommand::problems)).as(WHAT_TO_DO).isEmpty();
    assertThat(problems(texts, PrintedCommand::unknownOptions)).isEmpty();
  }

  @Tag("slow")
  @Test
  void commandsInHelpAndDocumentsAreValid() throws IOException {
    List<PrintedText> texts = PrintedText.ofDocuments();

    assertThat(commands(texts)).isGreaterThan(100);
    assertThat(problems(texts, PrintedCommand::problems)).as(WHAT_TO_DO).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "say so by mirrorctl confirm %s PATH while it is being added",
        "mirrorctl grow %s --bitmap internal --bitmap-chunk 256M; then try again",
        "  mirrorctl fail vol /dev/sdb      it is not used any more",
        "see mirrorctl help fencing.",
        "mirrorctl nodes shows who is there"
      })
  void aValidCommandIsAccepted(String text) {
    assertThat(PrintedCommand.problems(new PrintedText("here", text, false))).isEmpty();
  }

  @ParameterizedTest
  @CsvSource({
    "mirrorctl asemble %s, there is no command asemble",
    "say so by mirrorctl confirm %s, either the disk or --missing",
    "mirrorctl fail %s %s --force does it, --force",
    "by mirrorctl remove %s %s %s, Unmatched argument",
    "mirrorctl grow %s --bitmap-chunk 64M, nothing to grow",
    "mirrorctl help colours, unknown command or topic colours"
  })
  void anInvalidCommandIsDetected(String text, String problem) {
    assertThat(PrintedCommand.problems(new PrintedText("here", text, false)))
        .singleElement()
        .asString()
        .contains(problem);
  }

  @Test
  void anOptionThatNoCommandHasIsFound() {
    assertThat(
            PrintedCommand.unknownOptions(
                new PrintedText("here", "--forse takes it; --zookeeper-tls-* are known", false)))
        .containsExactly("no command has an option --forse");
  }
}

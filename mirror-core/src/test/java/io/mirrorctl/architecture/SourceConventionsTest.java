package io.mirrorctl.architecture;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Checkout;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Function;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Checks the conventions of all main sources that are not visible in class files. */
class SourceConventionsTest {
  /** Matches a log call up to the end of its format, which may consist of several literals. */
  private static final Pattern LOG_FORMAT =
      Pattern.compile("\\bLOG\\.log\\([^\";]*((?:\"(?:[^\"\\\\]++|\\\\.)*+\"\\s*\\+?\\s*)++)");

  /** {@code MessageFormat} drops a single apostrophe, and ignores the placeholders after it. */
  @Test
  void logFormatsAreValidMessageFormats() throws IOException {
    assertThat(inMainSources(SourceConventionsTest::brokenLogFormats))
        .as("use {0} as the placeholder, and double each apostrophe in a format that has one")
        .isEmpty();
  }

  @Test
  void brokenLogFormatsAreRecognized() {
    String source =
        """
        LOG.log(Level.INFO, "the array's {0}", name);
        LOG.log(Level.INFO, "{0} is"
            + " the array's", name);
        LOG.log(Level.INFO, "array {}", name);
        LOG.log(Level.INFO, "the array''s {0}", name);
        LOG.log(Level.INFO, "the array's name");
        """;

    assertThat(brokenLogFormats(source)).hasSize(3);
  }

  @Test
  void noCallbackIsRegisteredByDiscardingItsFuture() throws IOException {
    Pattern discarded =
        Pattern.compile("var _ =\\s[^;{>]*?\\.(thenAccept|thenRun|whenComplete)\\(");

    assertThat(inMainSources(source -> discarded.matcher(source).results().map(MatchResult::group)))
        .as(
            "use BackgroundTasks.onSuccess or BackgroundTasks.onCompletion, which log a failed callback")
        .allMatch(found -> found.startsWith("BackgroundTasks.java: "))
        .hasSize(2);
  }

  private static Stream<String> brokenLogFormats(String source) {
    return LOG_FORMAT
        .matcher(source)
        .results()
        .map(call -> call.group(1))
        .filter(format ->
            format.contains("{}")
                || (format.contains("{0") && format.replace("''", "").contains("'")));
  }

  private static List<String> inMainSources(Function<String, Stream<String>> search)
      throws IOException {
    List<String> found = new ArrayList<>();
    for (Path sources : Checkout.inEachModule("src/main/java")) {
      try (Stream<Path> files = Files.walk(sources)) {
        for (Path file : files.filter(Files::isRegularFile).toList()) {
          search
              .apply(Files.readString(file))
              .forEach(match -> found.add(file.getFileName() + ": " + match));
        }
      }
    }
    return found;
  }
}

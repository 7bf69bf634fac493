package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Verifies that no example listens on all interfaces because it omits the address. */
class ListeningExamplesTest {
  private static final Pattern EVERY_INTERFACE =
      Pattern.compile("(--(?:nbd|iscsi)[ =]|(?:nbd|iscsi): *\\[?\"?|--zookeeper-listen[ =]):[0-9]");

  private static final List<Path> SHOWN =
      List.of(
          Path.of("../README.md"),
          Path.of("../docs"),
          Path.of("../packaging"),
          Path.of("src/main/resources"));

  @Test
  void everyExampleNamesAnAddress() throws IOException {
    assertThat("serve-disk a --nbd :10810").containsPattern(EVERY_INTERFACE);
    assertThat("nbd: [\":10810\"]").containsPattern(EVERY_INTERFACE);
    for (Path root : SHOWN) {
      try (Stream<Path> files = Files.walk(root)) {
        for (Path file : files.filter(Files::isRegularFile).toList()) {
          assertThat(Files.readString(file, ISO_8859_1)) // The file may be an image.
              .as(file.toString())
              .doesNotContainPattern(EVERY_INTERFACE);
        }
      }
    }
  }
}

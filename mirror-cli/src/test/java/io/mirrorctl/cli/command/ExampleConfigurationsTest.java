package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that nodes accept the configuration files under {@code packaging}. */
class ExampleConfigurationsTest {
  private static final Path PACKAGING = Path.of("..", "packaging");

  private static void assertAccepted(Path file) {
    Cli.Run check = Cli.run("node", "--config", file, "--name", "n1", "--check");

    assertThat(check.err()).isEmpty();
    assertThat(check.code()).isZero();
  }

  @ParameterizedTest
  @ValueSource(strings = {"examples/node.yaml", "container/node.yaml"})
  void aNodeCanStart(String file) {
    assertAccepted(PACKAGING.resolve(file));
  }

  @Test
  void aNodeCanStartOnKubernetes(@TempDir Path directory) throws IOException {
    String manifest = Files.readString(PACKAGING.resolve("container/statefulset.yaml"));
    String start = "  node.yaml: |\n";
    int from = manifest.indexOf(start) + start.length();
    String config = manifest.substring(from, manifest.indexOf("---", from)).stripIndent();

    assertAccepted(Files.writeString(directory.resolve("node.yaml"), config));
  }
}

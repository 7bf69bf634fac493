package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.nbd.TestTls;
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

  @TempDir Path directory;

  private void assertAccepted(String config) throws IOException {
    Files.writeString(directory.resolve("zookeeper.user"), "mirror:secret\n");
    Path certificates = TestTls.directory();
    Files.copy(certificates.resolve("ca-cert.pem"), directory.resolve("ca.pem"));
    Files.writeString(
        directory.resolve("node.pem"),
        Files.readString(certificates.resolve("client-key.pem"))
            + Files.readString(certificates.resolve("client-cert.pem")));
    Path file =
        Files.writeString(
            directory.resolve("node.yaml"), config.replace("/secrets", directory.toString()));
    assertThat(config).doesNotContain("insecure");
    Cli.Run check = Cli.run("node", "--config", file, "--name", "n1", "--check");
    assertThat(check.err()).isEmpty();
    assertThat(check.code()).isZero();
  }

  @ParameterizedTest
  @ValueSource(strings = {"examples/node.yaml", "container/node.yaml"})
  void aNodeCanStart(String file) throws IOException {
    assertAccepted(Files.readString(PACKAGING.resolve(file)));
  }

  @Test
  void aNodeCanStartOnKubernetes() throws IOException {
    String manifest = Files.readString(PACKAGING.resolve("container/statefulset.yaml"));
    String start = "  node.yaml: |\n";
    int from = manifest.indexOf(start) + start.length();
    String config = manifest.substring(from, manifest.indexOf("---", from)).stripIndent();

    assertAccepted(config);
  }
}

package io.mirrorctl.cli.soak;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.process.ChildServerProcess;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class SoakClusterTest {
  @TempDir Path directory;

  /** This is a failure that the soak test exists to find, not an error of the test itself. */
  @Tag("slow")
  @Test
  void aNodeThatDoesNotStartAgainIsAViolation() throws IOException {
    var nameless =
        new ChildServerProcess(List.of(), List.of("node"), directory.resolve("log"), directory);
    nameless.kill();
    try (var cluster = new SoakCluster(directory, Env.system())) {
      assertThatThrownBy(() -> cluster.restart(nameless))
          .isInstanceOf(GuaranteeViolation.class)
          .hasMessageContaining("Missing required option: '--name=NAME'");
    }
  }
}

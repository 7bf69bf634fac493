package io.mirrorctl.cli.command.base;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class NodeServiceStateTest {
  @Test
  void aWitnessIsNotAdvisedToStartANode(@TempDir Path root) throws IOException {
    var failure = new CommandException(ExitCode.NO_NODE, "start one");
    Path settings = Files.createDirectories(root.resolve("etc/mirrorctl"));
    Files.createFile(settings.resolve("zoo.cfg"));
    assertThat(NodeServiceState.onHost(root).explain(failure))
        .hasMessageContaining("this host is a witness")
        .hasMessageNotContaining("start");

    Files.createFile(settings.resolve("node.yaml"));
    assertThat(NodeServiceState.onHost(root).explain(failure)).isSameAs(failure);
  }
}

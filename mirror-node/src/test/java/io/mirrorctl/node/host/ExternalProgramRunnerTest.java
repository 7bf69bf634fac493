package io.mirrorctl.node.host;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.node.host.ExternalProgramRunner.ExitResult;
import io.mirrorctl.node.host.ExternalProgramRunner.QueryTimeoutException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class ExternalProgramRunnerTest {
  @Test
  void queryReturnsTheStatusAndMoreOutputThanAPipeHolds() throws IOException {
    assertThat(
            ExternalProgramRunner.query("sh", "-c", "cat; printf %0200000d 0; echo x >&2; exit 3"))
        .isEqualTo(new ExitResult(3, "0".repeat(200_000) + "x"));
  }

  @Test
  void programsPrintNonAsciiNamesUnescaped(@TempDir Path directory) throws IOException {
    Files.createFile(directory.resolve("größe-盘"));

    assertThat(ExternalProgramRunner.run("ls", "--escape", directory.toString()))
        .isEqualTo("größe-盘");
  }

  @ParameterizedTest
  @ValueSource(strings = {"exec sleep 987", "exec sleep 987 >&- 2>&-"})
  void queryThatHangsIsKilled(String script) {
    assertThatThrownBy(
            () -> ExternalProgramRunner.query(Duration.ofMillis(100), List.of("sh", "-c", script)))
        .isInstanceOf(QueryTimeoutException.class);

    await()
        .atMost(Duration.ofMinutes(1))
        .until(() ->
            ProcessHandle.current()
                .children()
                .noneMatch(child -> child.info().commandLine().orElse("").contains("sleep 987")));
  }

  @Test
  void interruptedThreadGetsTheResultAndStaysInterrupted() throws IOException {
    Thread.currentThread().interrupt();
    try {
      assertThat(ExternalProgramRunner.run("echo", "a")).isEqualTo("a");
      assertThat(ExternalProgramRunner.query("echo", "b").output()).isEqualTo("b");
    } finally {
      assertThat(Thread.interrupted()).isTrue();
    }
  }
}

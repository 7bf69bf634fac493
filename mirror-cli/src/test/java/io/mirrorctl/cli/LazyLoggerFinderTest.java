package io.mirrorctl.cli;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

@Tag("slow")
class LazyLoggerFinderTest {
  private static final String LOGBACK = "ch.qos.logback.classic.LoggerContext";

  @TempDir Path directory;

  @Test
  void aCommandThatLogsNothingDoesNotWaitForLogback() throws Exception {
    assertThat(classesOf("--version")).contains(Main.class.getName()).doesNotContain(LOGBACK);
  }

  @Test
  void requestedLoggingIsWritten() throws Exception {
    assertThat(classesOf("--debug", "help", "slots")).contains(LOGBACK);
  }

  /** Returns the classes that a separate process loads before it exits. */
  private String classesOf(String... arguments) throws IOException, InterruptedException {
    Path classes = directory.resolve("classes");
    var command =
        new ArrayList<>(
            List.of(
                Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-Xlog:class+load:file=" + classes,
                "-cp",
                System.getProperty(
                    "surefire.test.class.path", System.getProperty("java.class.path")),
                Main.class.getName()));
    command.addAll(List.of(arguments));

    Process process =
        new ProcessBuilder(command)
            .redirectErrorStream(true)
            .redirectOutput(directory.resolve("log").toFile())
            .start();

    assertThat(process.waitFor()).as(Files.readString(directory.resolve("log"))).isZero();
    return Files.readString(classes);
  }
}

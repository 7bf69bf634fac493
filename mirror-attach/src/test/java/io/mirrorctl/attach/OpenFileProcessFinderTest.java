package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class OpenFileProcessFinderTest {
  @TempDir Path directory;

  /** Starts a process that opens the file, and waits until it has done so. */
  private static ProcessHandle reader(Path file) throws IOException {
    Process reader = new ProcessBuilder("sleep", "1000").redirectInput(file.toFile()).start();
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> OpenFileProcessFinder.findUsers(List.of(file)).contains(reader.toHandle()));
    return reader.toHandle();
  }

  @Test
  void aProcessThatOpensTheFileLaterIsNotWaitedFor() throws IOException {
    List<Path> file = List.of(Files.createFile(directory.resolve("file")).toRealPath());
    ProcessHandle first = reader(file.getFirst());
    List<ProcessHandle> users = OpenFileProcessFinder.findUsers(file);
    ProcessHandle next = reader(file.getFirst());
    try {
      assertThat(users).containsExactly(first);
      first.destroy();

      OpenFileProcessFinder.awaitClosed("vol", file, users, Env.system());

      assertThat(OpenFileProcessFinder.describeFirstUser(file))
          .hasValue("process %d (sleep)".formatted(next.pid()));
    } finally {
      first.destroy();
      next.destroy();
    }
  }
}

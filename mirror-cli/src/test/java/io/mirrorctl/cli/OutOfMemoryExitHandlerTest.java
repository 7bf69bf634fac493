package io.mirrorctl.cli;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.answer.ExitCode;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class OutOfMemoryExitHandlerTest {
  private static final Pattern LAUNCHER_OPTION =
      Pattern.compile("-XX:OnOutOfMemoryError=[^']+|-Dmirrorctl\\.memory-signal=\\d+");

  /** A server that runs out of memory on a thread that catches every throwable. */
  static final class Hungry {
    private Hungry() {}

    public static void main(String[] args) throws InterruptedException {
      OutOfMemoryExitHandler.install();
      Thread allocator =
          Thread.ofPlatform()
              .start(() -> {
                List<byte[]> allocated = new ArrayList<>();
                while (true) {
                  try {
                    allocated.add(new byte[1 << 20]);
                  } catch (OutOfMemoryError e) {
                    System.err.println("caught with " + allocated.size() + " MiB");
                  }
                }
              });
      allocator.join();
    }
  }

  @Test
  void theLaunchersJvmOptionsExitWithADedicatedStatusOnOutOfMemory(@TempDir Path directory)
      throws Exception {
    List<String> command = new ArrayList<>();
    command.add(Path.of(System.getProperty("java.home"), "bin", "java").toString());
    LAUNCHER_OPTION
        .matcher(Files.readString(Path.of("bin", "mirrorctl")))
        .results()
        .map(MatchResult::group)
        .distinct()
        .forEach(command::add);
    assertThat(command).hasSize(3);
    command.addAll(
        List.of(
            "--enable-native-access=ALL-UNNAMED",
            "-Xmx16m",
            "-cp",
            System.getProperty("surefire.test.class.path", System.getProperty("java.class.path")),
            Hungry.class.getName()));

    Process process =
        new ProcessBuilder(command)
            .redirectErrorStream(true)
            .redirectOutput(directory.resolve("log").toFile())
            .start();

    assertThat(process.waitFor())
        .as(Files.readString(directory.resolve("log")))
        .isEqualTo(ExitCode.NO_MEMORY.code());
  }
}

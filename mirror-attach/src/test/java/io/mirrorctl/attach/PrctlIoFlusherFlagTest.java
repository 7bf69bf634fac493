package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** {@code packaging/try-guest} checks the flag itself, because setting it needs a capability. */
@Tag("slow")
class PrctlIoFlusherFlagTest {
  @TempDir Path directory;

  /** A program that runs in its own process and re-executes itself once. */
  static final class Twice {
    public static void main(String[] arguments) throws IOException {
      Path file = Path.of(arguments[0]);
      boolean reExecuted = Files.exists(file);
      Files.writeString(
          file,
          "%d %s%n".formatted(ProcessHandle.current().pid(), arguments[1]),
          StandardOpenOption.CREATE,
          StandardOpenOption.APPEND);
      // Like the port of a JMX agent, this one must be free again after the restart.
      Path portFile = file.resolveSibling("port");
      int port = reExecuted ? Integer.parseInt(Files.readString(portFile)) : 0;
      try (var agent = new ServerSocket(port, 1, InetAddress.ofLiteral("127.0.57.1"))) {
        if (!reExecuted) {
          Files.writeString(portFile, Integer.toString(agent.getLocalPort()));
          PrctlIoFlusherFlag.reExecute();
        }
      }
      System.out.println("said");
    }
  }

  @Test
  void aProcessReExecutesItselfWithTheSameArguments() throws IOException {
    Path file = directory.resolve("seen");
    String output =
        ExternalProgramRunner.run(
            Path.of(System.getProperty("java.home"), "bin", "java").toString(),
            "--enable-native-access=ALL-UNNAMED",
            "-cp",
            System.getProperty("java.class.path"),
            Twice.class.getName(),
            file.toString(),
            "two  words, and \"more\"");

    assertThat(output).isEqualTo("said");
    List<String> seen = Files.readAllLines(file);
    assertThat(seen).hasSize(2).allMatch(line -> line.endsWith(" two  words, and \"more\""));
    assertThat(seen.getFirst()).isEqualTo(seen.getLast());
  }
}

package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.Proxy;
import java.net.Socket;
import java.net.URI;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that alerts survive an upgrade, and that settings are not lost silently. */
class ReplacedInstallationIT {
  /** Lays out the program in $1 as the package does, with the Java runtime from $2. */
  private static final String INSTALL =
      """
      mkdir -p "$1/bin" "$1/java/bin" "$1/java/lib/server"
      cp ../mirror-cli/bin/mirrorctl "$1/bin"
      cp -rL ../mirror-cli/target/run/current/{mirror-cli.jar,lib} "$1"
      cd "$2"
      cp -rL --parents release conf bin/java lib/{*.so,server/libjvm.so,jspawnhelper} "$1/java"
      cp -L lib/{jvm.cfg,tzdb.dat,modules} "$1/java/lib"
      """;

  /** Replaces files by renaming, as dpkg does. The new versions are useless to a running JVM. */
  private static final String REPLACE =
      """
      cd "$1"
      for file in *.jar lib/*.jar java/lib/{*.so,jspawnhelper,modules}; do
        cp /bin/false new
        mv -f new "$file"
      done
      """;

  @TempDir Path directory;

  @Tag("slow")
  @Test
  void aNodeAndItsMonitorKeepWorking() throws IOException {
    Path home = directory.resolve("installed");
    Path socket = directory.resolve("n.sock");
    Path alerts = Files.createFile(directory.resolve("alerts"));
    Path first = directory.resolve("a");
    Path second = directory.resolve("b");
    Tool.of("truncate", "-s", "16M", first, second).run();
    LauncherCommand.of("create", "v", first, second, "--assume-clean").run();
    Tool.of("bash", "-ec", INSTALL, "-", home, System.getProperty("java.home")).run();

    String array = "v=" + first + "," + second;
    try (Background node =
            start(
                home,
                "node",
                "--name",
                "n",
                "--socket",
                socket,
                "--http",
                "127.0.0.1:0",
                "--assemble",
                array);
        Background monitor =
            start(
                home, "monitor", "--socket", socket, "--reconnect", "--exec", "echo >>" + alerts)) {
      node.await("the node", () -> node.log().contains("ready "));
      awaitPinnedFiles(node);
      awaitPinnedFiles(monitor);

      Tool.of("bash", "-ec", REPLACE, "-", home).run();
      LauncherCommand.of("fail", "v", second, "--socket", socket).run();

      monitor.await("the alert", () -> Files.readString(alerts).contains(second.toString()));
      // The node starts fence commands in the same way.
      assertThat(Tool.of("ls", "-l", "/proc/%d/fd".formatted(node.pid())).runUnchecked().out())
          .contains("jspawnhelper (deleted)");
      String address = findInLog(node, "http=(?:http://)?([\\d.:]+)");
      for (String page : List.of("/", "/metrics")) {
        URL url = URI.create("http://" + address + page).toURL();
        try (InputStream body = url.openConnection(Proxy.NO_PROXY).getInputStream()) {
          assertThat(body.readAllBytes()).isNotEmpty();
        }
      }
      assertThat(node.terminate()).isZero();
    }
  }

  @Tag("slow")
  @Test
  void aServerCanLogItsFirstMessageAfterwards() throws IOException {
    Path home = directory.resolve("installed");
    Path disk = directory.resolve("a");
    Tool.of("truncate", "-s", "16M", disk).run();
    Tool.of("bash", "-ec", INSTALL, "-", home, System.getProperty("java.home")).run();

    try (Background server =
        start(
            home,
            "serve-disk",
            disk,
            "--nbd=127.0.0.1:0",
            "--insecure=nbd",
            "--allow",
            "127.0.0.2")) {
      server.await("the server", () -> server.log().contains(" state="));
      awaitPinnedFiles(server);

      Tool.of("bash", "-ec", REPLACE, "-", home).run();
      int port = Integer.parseInt(findInLog(server, "nbd=127.0.0.1:(\\d+)"));
      try (var refused = new Socket(InetAddress.getLoopbackAddress(), port)) {
        server.await("the warning", () -> server.log().contains(":" + refused.getLocalPort()));
      }
      assertThat(server.log()).doesNotContain("SLF4J");
    }
  }

  private static void awaitPinnedFiles(Background process) {
    Path maps = Path.of("/proc/" + process.pid(), "maps");
    process.await("the last library", () -> Files.readString(maps).contains("libjaas.so"));
  }

  private static String findInLog(Background process, String pattern) {
    return Pattern.compile(pattern).matcher(process.log()).results().toList().getFirst().group(1);
  }

  private Background start(Path home, Object... arguments) {
    return Background.start(
        Stream.concat(Stream.of(home.resolve("bin/mirrorctl")), Stream.of(arguments))
            .map(Object::toString)
            .toList(),
        directory.resolve(arguments[0] + ".log"));
  }

  @Test
  void aMonitorRefusesAHookThatCannotRun() throws IOException {
    Path hook = directory.resolve("on-event");
    Tool monitor =
        LauncherCommand.of("monitor", "--socket", directory.resolve("s"), "--exec", hook);

    assertThat(monitor.runUnchecked().status()).isEqualTo(ExitCode.FAILED.code());
    Files.writeString(hook, "#!/bin/sh\n");
    assertThat(monitor.runUnchecked().status()).isEqualTo(ExitCode.FAILED.code());
    Tool.of("chmod", "+x", hook).run();
    assertThat(monitor.runUnchecked().status()).isEqualTo(ExitCode.NO_NODE.code());
  }
}

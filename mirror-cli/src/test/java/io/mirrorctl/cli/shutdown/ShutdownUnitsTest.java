package io.mirrorctl.cli.shutdown;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.shutdown.ShutdownStage;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Locale;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Runs the commands with which the shutdown units send their requests. */
class ShutdownUnitsTest {
  @TempDir Path directory;

  private static String setting(String request, String key) throws IOException {
    return Files.readAllLines(
            Path.of("../packaging/systemd/mirrorctl-shutdown-%s.service".formatted(request)))
        .stream()
        .filter(line -> line.startsWith(key + "="))
        .map(line -> line.substring(key.length() + 1))
        .findFirst()
        .orElseThrow();
  }

  private Process stop(String request, String systemState) throws IOException {
    Path systemctl = Files.writeString(directory.resolve("systemctl"), "echo " + systemState);
    Files.setPosixFilePermissions(systemctl, PosixFilePermissions.fromString("rwx------"));
    String command =
        setting(request, "ExecStop")
            .substring(1)
            .replace("$$", "$")
            .replace("%%", "%")
            .replace("/run/mirrorctl-shutdown", "requests");
    var builder = new ProcessBuilder("sh", "-c", command).directory(directory.toFile());
    builder.environment().put("PATH", directory + ":" + System.getenv("PATH"));
    return builder.start();
  }

  @ParameterizedTest
  @ValueSource(strings = {"announce", "nodes", "servers"})
  void aUnitWaitsOnlyDuringAShutdownAndOnlyForARunningService(String request) throws Exception {
    assertThat(stop(request, "stopping").waitFor()).isZero();

    Path requests = Files.createDirectory(directory.resolve("requests"));
    assertThat(stop(request, "running").waitFor()).isZero();
    assertThat(requests).isEmptyDirectory();

    Process waiting = stop(request, "stopping");
    while (!Files.exists(requests.resolve(request))) {
      assertThat(waiting.waitFor(20, TimeUnit.MILLISECONDS)).isFalse();
    }
    assertThat(waiting.waitFor(200, TimeUnit.MILLISECONDS)).isFalse();
    Files.delete(requests.resolve(request));
    assertThat(waiting.waitFor()).isZero();
  }

  @ParameterizedTest
  @EnumSource(names = {"NODES", "SERVERS"})
  void systemdAllowsMoreTimeThanAStageWaits(ShutdownStage stage) throws IOException {
    assertThat(Long.parseLong(setting(stage.name().toLowerCase(Locale.ROOT), "TimeoutStopSec")))
        .isGreaterThan(stage.limit().toSeconds());
  }
}

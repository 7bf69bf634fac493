package io.mirrorctl.cli.bench;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

class BenchCommandTest {
  @TempDir Path directory;

  @Tag("slow")
  @Test
  void everyWorkloadRunsOnAPlainDiskAndAMirrorAndLeavesNoFiles() {
    var run = Cli.run("bench", "--json", "--dir", directory, "--size=16M", "--time=20ms");

    assertThat(run.code()).as(run.err()).isZero();
    assertThat(run.json().get("loads"))
        .hasSize(6)
        .allSatisfy(load -> {
          assertThat(load.get("plainPerSecond").asLong()).isPositive();
          assertThat(load.get("mirrorPerSecond").asLong()).isPositive();
        })
        .extracting((JsonNode load) -> load.get("request").asString())
        .contains("read", "write", "write and flush");
    assertThat(directory).isEmptyDirectory();
  }

  @Test
  void anImpossibleBenchmarkIsRefused() {
    assertThat(Cli.run("bench", "--dir", directory, "--size=1M").code()).isEqualTo(2);
    assertThat(Cli.run("bench", "--dir", directory, "--time=soon").code()).isEqualTo(2);
    assertThat(Cli.run("bench", "--dir", directory.resolve("none")).code()).isEqualTo(1);
    assertThat(directory).isEmptyDirectory();
  }
}

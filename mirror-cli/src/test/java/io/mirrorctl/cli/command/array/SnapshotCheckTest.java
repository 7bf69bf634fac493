package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the check of snapshots, and the problem of a damaged copy, in a cluster on XFS. */
@Tag("slow")
class SnapshotCheckTest {
  @TempDir Path directory;

  private static void setFirstByte(Host host, String snapshot, int copy, int value)
      throws IOException {
    try (var image =
        new RandomAccessFile(
            host.snapshot("db", snapshot).copies().get(copy).path().orElseThrow(), "rw")) {
      image.write(value);
    }
  }

  private static void awaitAdvice(Host host, String... commands) {
    eventually(() ->
        assertThat(
                host.problems().stream()
                    .filter(ProblemCode.SNAPSHOT_DAMAGED::matches)
                    .map(problem -> problem.command().orElseThrow()))
            .containsExactly(commands));
  }

  private static List<String> results(Cli.Run check) {
    return check.json().findValuesAsString("result");
  }

  @Test
  void aDamagedCopyIsAProblemUntilItIsRepairedOrFoundIntact() throws Exception {
    try (VolumeHosts hosts = VolumeHosts.cluster(directory)) {
      Host h1 = hosts.withReflinks().start("h1", "p");
      Host h2 = hosts.start("h2", "p");
      h1.run(0, "create", "db", "--size=4M");
      h1.write("db", 7);
      h1.run(0, "snapshot", "db@a");
      h1.run(0, "snapshot", "db@b");
      assertThat(
              h1.run(0, "check", "db", "--json")
                  .json()
                  .get("snapshots")
                  .findValuesAsString("checkedBytes"))
          .containsExactly("1048576", "0");
      h1.run(1, "check", "db@absent");
      h1.run(2, "check", "db@a", "--mend");

      setFirstByte(h1, "b", 1, 9);
      // A reader keeps the copy from being replaced.
      try (var _ =
          Files.newInputStream(
              Path.of(h1.snapshot("db", "b").copies().getLast().path().orElseThrow()))) {
        assertThat(results(h1.run(1, "check", "db", "--mend", "--json")))
            .containsExactly("intact", "intact", "intact", "damaged");
        awaitAdvice(h2, "mirrorctl check db --mend");
        // The problem can come from the report of h1, before h2 has listed the pools again.
        eventually(() ->
            assertThat(h2.overview().snapshotsDependingOn(List.of("h1:p")))
                .containsExactly("db@b"));
        h2.run(0, "export", "db@b", directory.resolve("saved"));
        setFirstByte(h1, "b", 1, 7);
        assertThat(results(h1.run(0, "check", "db@b", "--json")))
            .containsExactly("intact", "intact");
        awaitAdvice(h2);
      }

      h1.run(0, "delete", "db", "--force");
      setFirstByte(h1, "a", 1, 9);
      try (var _ =
          Files.newInputStream(
              Path.of(h1.snapshot("db", "a").copies().getLast().path().orElseThrow()))) {
        h2.run(0, "export", "db@a", directory.resolve("found"));
        eventually(() -> assertThat(h1.snapshot("db", "a").copies().getLast().damaged()).isTrue());
        h2.stop();
        assertThat(results(h1.run(0, "check", "db@a", "--json")))
            .containsExactly("intact", "unchecked");
        h2.start();
        awaitAdvice(h2, "mirrorctl check db@a");
        eventually(() -> h1.run(1, "check", "--all", "--mend"));
        h2.run(0, "check", "--all", "--mend");
      }

      awaitAdvice(h1);
      VolumeHosts.assertImages(h1.snapshot("db", "a"), 7);
      eventually(() -> h2.run(0, "delete", "db@a", "--force"));
      eventually(() -> assertThat(hosts.files()).noneMatch(file -> file.contains("@a")));
      h1.run(0, "check", "--all", "--mend");
    }
  }
}

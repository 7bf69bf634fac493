package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.assertImages;
import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotDetail.Copy;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests the commands for snapshots with real nodes, pool servers on XFS and ZooKeeper. */
@Tag("slow")
class ClusterSnapshotsTest {
  @TempDir Path directory;
  private VolumeHosts hosts;
  private Host h1;
  private Host h2;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.cluster(directory);
    h1 = hosts.withReflinks().start("h1", "p");
    h2 = hosts.start("h2", "p");
    h1.run(0, "create", "db", "--size=4M");
    h1.write("db", 7);
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  @Test
  void anyNodeTakesListsAndDeletesASnapshot() throws Exception {
    h2.run(0, "snapshot", "db@x");
    h1.write("db", 8);

    SnapshotDetail snapshot = h1.snapshot("db", "x");
    assertThat(snapshot.copies()).extracting(Copy::pool).containsExactly("h1:p", "h2:p");
    assertThat(snapshot.copies().getLast().host()).contains("h2");
    assertThat(Path.of(snapshot.copies().getLast().path().orElseThrow())).hasParent(h2.pool("p"));
    assertImages(snapshot, 7);
    h1.run(1, "snapshot", "db@x");
    eventually(() -> assertThat(h1.overview().snapshots()).containsExactly(snapshot));

    h1.run(0, "delete", "db@x", "--force");
    h2.run(0, "snapshot", "db@x");
    assertImages(h1.snapshot("db", "x"), 8);
    h2.run(0, "delete", "db@x", "--force");
    eventually(() -> assertThat(hosts.files()).noneMatch(file -> file.contains("@")));
    eventually(() -> assertThat(hosts.entries()).noneMatch(path -> path.contains("/snapshots/")));
  }

  @Test
  void aSnapshotThatNoOtherPoolCanHoldStaysInADrainedPoolAndSurvivesTheLossOfItsHost()
      throws Exception {
    h1.run(0, "snapshot", "db@x");
    h1.run(0, "delete", "db", "--force");
    awaitCopies(Copy.PRESENT, Copy.PRESENT);
    h1.run(0, "replace", "--pool", "h2:p");
    eventually(() -> assertThat(h1.overview().pools()).anyMatch(PoolOverview.Pool::draining));
    JsonNode drained = h1.run(1, "replace", "--pool", "h2:p", "--wait", "--json").json();
    assertThat(drained.get("snapshots").findValuesAsString("name")).containsExactly("db@x");
    eventually(() -> assertThat(h1.overview().snapshotsDependingOn(List.of("h1:p"))).isEmpty());

    h1.run(0, "replace", "--pool", "h2:p", "--cancel");
    eventually(() -> assertThat(h2.overview().pools()).noneMatch(PoolOverview.Pool::draining));
    h2.run(0, "create", "solo", "--size=4M", "h2:p");
    h2.run(0, "snapshot", "solo@x");
    h2.run(0, "delete", "solo", "--force");

    h2.stop();
    awaitCopies(Copy.PRESENT, Copy.UNAVAILABLE);
    assertThat(h1.overview().snapshotsDependingOn(List.of("h1:p"))).containsExactly("db@x");
    assertThat(h1.problems()).noneMatch(ProblemCode.SNAPSHOT_DEGRADED::matches);

    eventually(() ->
        assertThat(h1.problems())
            .filteredOn(ProblemCode.POOL_DEGRADED::matches)
            .anyMatch(problem -> problem.advice().contains("solo@x")));
    assertThat(h1.snapshot("solo", "x").state()).isEqualTo(SnapshotDetail.UNAVAILABLE);
    assertThat(h1.run(0, "eject", "h2", "--dry-run").err())
        .contains("solo@x")
        .doesNotContain("db@x");
    assertThat(h1.run(0, "delete", "solo@x", "--force", "--json").json().get("pendingFiles"))
        .hasSize(1);
    eventually(() -> assertThat(h1.overview().snapshotsDependingOn(List.of("h2:p"))).isEmpty());

    h1.run(0, "eject", "h2");
    awaitCopies(Copy.PRESENT, Copy.MISSING);
    eventually(() -> assertThat(h1.problems()).anyMatch(ProblemCode.SNAPSHOT_DEGRADED::matches));
    h1.run(0, "delete", "db@x", "--force");
    eventually(() -> assertThat(h1.problems()).noneMatch(ProblemCode.SNAPSHOT_DEGRADED::matches));
  }

  private void awaitCopies(String... states) {
    eventually(() -> {
      SnapshotDetail snapshot = h1.overview().snapshotsOf("db").getFirst();
      assertThat(snapshot.copies()).extracting(Copy::state).containsExactlyInAnyOrder(states);
      assertThat(snapshot.state()).isEqualTo(SnapshotDetail.READY);
    });
  }
}

package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.MIB;
import static io.mirrorctl.cli.command.array.VolumeHosts.assertImages;
import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.io.MoreFiles;
import com.google.common.io.RecursiveDeleteOption;
import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.Http;
import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.SnapshotDetail;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests the commands for snapshots on a node without a cluster, whose pools are on XFS. */
class SingleHostSnapshotsTest {
  @TempDir Path directory;
  private VolumeHosts hosts;
  private Host host;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.standalone(directory);
    host = hosts.withReflinks().start("h", "a", "b");
    host.run(0, "create", "db", "--size=4M", "h:a", "h:b");
    host.write("db", 7);
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  private List<String> listed(Object... command) {
    return host.run(0, command).json().get("snapshots").findValuesAsString("name");
  }

  private List<String> snapshotFiles() throws IOException {
    return hosts.files().stream()
        .filter(file -> file.contains("@") || file.contains("snapshots/"))
        .toList();
  }

  @Tag("slow")
  @Test
  void severalSnapshotsAreDeletedOnlyIfNoneIsRefused() {
    for (String name : List.of("db@a", "db@b", "db@c")) {
      host.run(0, "snapshot", name);
    }
    assertThat(host.run(4, "delete", "db@a", "db@b").err()).contains("delete db@a db@b --force");
    host.run(0, "delete", "db@a", "db@b", "--dry-run");
    host.run(1, "delete", "db@a", "db@typo", "--force");
    host.run(2, "delete", "db@a", "db", "--force");

    assertThat(listed("delete", "db@a", "db@b", "db@a", "--force", "--json"))
        .containsExactly("db@a", "db@b");
    eventually(() -> assertThat(listed("snapshot", "--list", "--json")).containsExactly("db@c"));
    assertThat(host.run(0, "delete", "db@c", "--force", "--json").json().get("name").asString())
        .isEqualTo("db@c");
  }

  @Tag("slow")
  @Test
  void aSnapshotKeepsItsDataAndOutlivesItsNodeAndItsVolume() throws Exception {
    List<NodeEvent> events = new CopyOnWriteArrayList<>();
    var _ = host.node().listen(events::add);
    JsonNode taken = host.run(0, "snapshot", "db@monday", "--json").json();
    assertThat(taken.get("state").asString()).isEqualTo("ready");
    assertThat(taken.get("sizeBytes").asLong()).isEqualTo(4 * MIB);
    assertThat(taken.get("copies").findValuesAsString("pool")).containsExactly("h:a", "h:b");
    assertThat(taken.get("copies").findValuesAsString("host")).containsOnly("h");
    assertThat(taken.get("addedBytes").asLong()).isBetween(4096L, 4L * MIB);
    host.write("db", 8);
    host.run(1, "snapshot", "db@monday");
    host.run(0, "snapshot", "db@friday");
    eventually(() ->
        assertThat(listed("detail", "db", "--json")).containsExactly("db@monday", "db@friday"));
    host.run(4, "delete", "db@friday");
    host.run(0, "delete", "db@friday", "--dry-run");
    assertImages(host.snapshot("db", "friday"), 8);
    host.run(0, "delete", "db@friday", "--force");
    host.run(1, "delete", "db@friday", "--force");
    eventually(() ->
        assertThat(events)
            .extracting(NodeEvent::event)
            .filteredOn(name -> name.startsWith("snapshot-"))
            .containsExactly(
                "snapshot-created", "snapshot-failed", "snapshot-created", "snapshot-deleted"));

    host.stop();
    host.start();
    host.assertContents("db", 8);
    Cli.Run deleted = host.run(0, "delete", "db", "--force", "--json");
    assertThat(deleted.json().get("snapshots").toString()).isEqualTo("[\"db@monday\"]");
    eventually(() -> assertThat(listed("status", "--json")).containsExactly("db@monday"));
    assertThat(listed("snapshot", "--list", "db", "--json")).containsExactly("db@monday");
    assertThat(listed("snapshot", "--list", "other", "--json")).isEmpty();
    eventually(() ->
        assertThat(host.run(0, "completion-words", "snapshots").out()).isEqualTo("db@monday\n"));
    JsonNode shown = host.run(0, "detail", "db@monday", "--json").json();
    for (String key : List.of("uuid", "time", "state", "recorded", "copies")) {
      assertThat(shown.get(key)).as(key).isEqualTo(taken.get(key));
    }
    assertImages(host.snapshot("db", "monday"), 7);
    assertThat(host.problems()).noneMatch(ProblemCode.SNAPSHOT_DEGRADED::matches);

    assertThat(host.run(0, "delete", "db@monday", "--force", "--json").json().get("pendingFiles"))
        .isEmpty();
    eventually(() -> assertThat(snapshotFiles()).isEmpty());
  }

  @Test
  void aRefusedSnapshotLeavesNothingBehind() throws Exception {
    Path disk = Files.write(directory.resolve("disk"), new byte[8 * MIB]);
    host.run(0, "create", "plain", disk);
    host.run(0, "assemble", "plain", disk);
    host.run(0, "create", "big", "--size=120G", "h:a");

    for (String name : List.of("db", "db@", "@@x", "db@a@b", "db@../x", "db@" + "x".repeat(65))) {
      host.run(2, "snapshot", name);
    }
    host.run(2, "snapshot");
    host.run(2, "snapshot", "--list", "db@x");
    host.run(1, "snapshot", "absent@x");
    host.run(1, "detail", "db@x");
    assertThat(host.run(1, "snapshot", "plain@x").err()).contains("setup --pool");
    assertThat(host.run(2, "grow", "db@x", "--size=8M").err()).contains("--from db@x");
    for (String option :
        List.of("--at-boot", "--failover", "--shared", "--mkfs=ext4", "-onoatime,rw")) {
      assertThat(host.run(2, "attach", "db@x", option).err()).contains("--from db@x");
    }
    host.run(2, "attach", "db@x", "--wait");
    host.run(2, "attach", "db@x", "--nbd=unix:" + host.pool("a").resolve("absent"));
    host.run(2, "attach", "db@a@b");
    host.run(0, "snapshot", "db@x", "--dry-run");
    host.run(0, "snapshot", "big@x", "--dry-run");
    var _ = PoolMarker.adopt(host.pool("a"), Optional.empty(), OptionalDouble.of(1), Env.system());
    host.run(1, "snapshot", "db@x", "--dry-run");
    host.run(1, "snapshot", "db@x");

    eventually(() -> assertThat(snapshotFiles()).isEmpty());
    host.assertContents("db", 7);
  }

  @Test
  void aPoolWithoutReflinksIsRefused() throws Exception {
    Path root = Files.createDirectory(directory.resolve("other"));
    try (MountedImage ext4 = MountedImage.create(root, "ext4", 512);
        VolumeHosts others = VolumeHosts.standalone(ext4.directory())) {
      Host other = others.start("e", "a");
      other.run(0, "create", "db", "--size=4M", "e:a");
      other.write("db", 7);

      other.run(1, "snapshot", "db@x", "--dry-run");
      assertThat(other.run(1, "snapshot", "db@x").err()).contains("e:a", "XFS");

      assertThat(other.overview().snapshots()).isEmpty();
      other.assertContents("db", 7);
    }
  }

  @Test
  void aDegradedVolumeGetsOneCopyUntilItsMemberReturns() throws Exception {
    assertThat(host.run(0, "snapshot", "db@two").err()).isEmpty();
    host.run(0, "fail", "db", "h:b");
    host.write("db", 8);

    assertThat(host.run(0, "snapshot", "db@one").err()).contains("h:a");

    SnapshotDetail snapshot = host.snapshot("db", "one");
    assertThat(snapshot.copies()).extracting(SnapshotDetail.Copy::pool).containsExactly("h:a");
    assertImages(snapshot, 8);
    eventually(() ->
        assertThat(host.problems())
            .filteredOn(ProblemCode.SNAPSHOT_DEGRADED::matches)
            .singleElement()
            .matches(
                problem -> problem.headline().contains("db@one") && problem.command().isEmpty()));

    host.run(0, "re-add", "db", "h:b");

    awaitTwoCopies("one", 8);
    eventually(() -> assertThat(host.problems()).noneMatch(ProblemCode.SNAPSHOT_DEGRADED::matches));
  }

  private void awaitTwoCopies(String name, int value) throws IOException {
    eventually(() ->
        assertThat(host.snapshot("db", name).copies())
            .extracting(SnapshotDetail.Copy::state)
            .containsExactly(SnapshotDetail.Copy.PRESENT, SnapshotDetail.Copy.PRESENT));
    assertImages(host.snapshot("db", name), value);
  }

  @Test
  void aLostCopyIsBuiltAgainAndALostSnapshotIsReportedUntilThePrintedCommandIsRun()
      throws Exception {
    host.run(0, "snapshot", "db@x");
    SnapshotDetail snapshot = host.snapshot("db", "x");
    eventually(() -> assertThat(host.overview().snapshots()).containsExactly(snapshot));
    String metrics = Http.get(host.node().httpAddress().orElseThrow(), "/metrics").body();
    assertThat(Http.names(metrics)).containsAll(Http.documented("mirrorctl_snapshot_"));
    assertThat(Http.value(metrics, "mirrorctl_snapshot_count{array=\"db\",state=\"ready\"}"))
        .isOne();
    assertThat(Http.value(metrics, "mirrorctl_pool_snapshots{pool=\"h:a\"}")).isOne();
    assertThat(Http.value(metrics, "mirrorctl_snapshot_newest_timestamp_seconds{array=\"db\"}"))
        .isEqualTo((double) snapshot.time().getEpochSecond());

    Files.delete(Path.of(snapshot.copies().getFirst().path().orElseThrow()));
    eventually(
        () -> assertThat(Path.of(snapshot.copies().getFirst().path().orElseThrow())).exists());
    awaitTwoCopies("x", 7);
    for (SnapshotDetail.Copy copy : snapshot.copies()) {
      Files.delete(Path.of(copy.path().orElseThrow()));
    }
    eventually(() -> assertThat(host.snapshot("db", "x").state()).isEqualTo(SnapshotDetail.LOST));

    eventually(() ->
        assertThat(host.problems())
            .filteredOn(ProblemCode.SNAPSHOT_DEGRADED::matches)
            .extracting(Problem::command)
            .containsExactly(Optional.of("mirrorctl delete db@x --force")));
    host.run(0, "delete", "db@x", "--force");
    eventually(() -> assertThat(host.problems()).noneMatch(ProblemCode.SNAPSHOT_DEGRADED::matches));
    eventually(() -> assertThat(snapshotFiles()).isEmpty());
  }

  @Test
  void aSnapshotWithoutItsRecordIsListedAndDeleted() throws Exception {
    JsonNode taken = host.run(0, "snapshot", "db@x", "--json").json();
    host.stop();
    MoreFiles.deleteRecursively(host.state(), RecursiveDeleteOption.ALLOW_INSECURE);
    host.start();

    JsonNode found = host.run(0, "snapshot", "--list", "--json").json().at("/snapshots/0");
    assertThat(found.get("recorded").asBoolean()).isFalse();
    for (String key : List.of("name", "uuid", "time", "state", "sizeBytes", "copies")) {
      assertThat(found.get(key)).as(key).isEqualTo(taken.get(key));
    }
    assertThat(Instant.parse(found.get("time").asString())).isAfter(Instant.EPOCH);
    eventually(() -> assertThat(listed("status", "--json")).containsExactly("db@x"));

    host.run(0, "delete", "db@x", "--force");
    eventually(() -> assertThat(snapshotFiles()).isEmpty());
  }

  @Tag("slow")
  @Test
  void aKernelThatDamagesSnapshotsGetsNone() throws Exception {
    String kernel = System.setProperty("os.version", "6.12.95");
    try {
      assertThat(host.run(1, "snapshot", "db@a").err()).contains("boot Linux 6.12.96");
      assertThat(listed("snapshot", "--list", "--json")).isEmpty();
      System.setProperty("os.version", "6.12.96");
      host.run(0, "snapshot", "db@a");
    } finally {
      System.setProperty("os.version", kernel);
    }
  }
}

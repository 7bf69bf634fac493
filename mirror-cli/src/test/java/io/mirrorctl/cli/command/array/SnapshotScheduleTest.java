package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.assertImages;
import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.SnapshotDetail;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests {@code snapshot --keep} with real nodes, pools on XFS and ZooKeeper. */
@Tag("slow")
class SnapshotScheduleTest {
  @TempDir Path directory;
  private volatile Instant now = Instant.parse("2027-01-04T14:20:00Z");

  private Host start(VolumeHosts hosts, String name, String... pools) throws Exception {
    Env real = Env.system();
    return hosts
        .add(name, pools)
        .with(new Env(real.ticker(), () -> now, real.random(), real.io(), real.timer()))
        .start();
  }

  private void passHours(int hours) {
    now = now.plus(Duration.ofHours(hours));
  }

  private static void awaitSnapshots(Host host, String... names) {
    eventually(() ->
        assertThat(host.overview().snapshots())
            .allMatch(SnapshotDetail::finished)
            .extracting(SnapshotDetail::name)
            .containsExactlyInAnyOrder(names));
  }

  @Test
  void aScheduleOutlivesItsNodeAndEndsWithItsVolume() throws Exception {
    try (VolumeHosts hosts = VolumeHosts.cluster(directory).withReflinks()) {
      Host h1 = start(hosts, "h1", "p");
      Host h2 = start(hosts, "h2", "p");
      h1.run(0, "create", "db", "--size=4M");
      h1.write("db", 7);
      h2.run(0, "snapshot", "db@auto-20270104T1300Z");
      h2.run(0, "snapshot", "db", "--keep", "hourly=1");
      awaitSnapshots(h2, "db@auto-20270104T1300Z", "db@auto-20270104T1400Z");
      JsonNode listed = h1.run(0, "snapshot", "--list", "db", "--json").json();
      assertThat(listed.findValuesAsString("scheduled")).containsExactly("false", "true");
      assertThat(listed.at("/schedules/0/due").asString()).isEqualTo("2027-01-04T15:00:00Z");
      assertThat(h2.run(0, "detail", "db").out()).contains("hourly=1");

      h1.stopNode();
      List<String> events = new CopyOnWriteArrayList<>();
      var _ = h2.node().listen(event -> events.add(event.event()));
      h2.write("db", 8);
      passHours(1);
      awaitSnapshots(h2, "db@auto-20270104T1300Z", "db@auto-20270104T1500Z");
      assertImages(h2.snapshot("db", "auto-20270104T1500Z"), 8);
      eventually(() -> assertThat(events).contains("snapshot-created", "snapshot-deleted"));

      assertThat(hosts.entries()).anyMatch(path -> path.contains("/schedule-"));
      h2.run(0, "delete", "db", "--force");
      eventually(() -> assertThat(hosts.entries()).noneMatch(path -> path.contains("/schedule-")));
    }
  }

  @Test
  void aSingleHostRefusesBadPoliciesAndReportsMissedAndLostOnes() throws Exception {
    try (VolumeHosts hosts = VolumeHosts.standalone(directory).withReflinks()) {
      Host host = start(hosts, "h", "a", "b");
      host.run(0, "create", "db", "--size=4M", "h:a", "h:b");
      host.run(2, "snapshot", "db", "--keep=daily");
      host.run(2, "snapshot", "db@x", "--keep=daily=1");
      host.run(2, "snapshot", "--keep=daily=1");
      host.run(2, "snapshot", "db", "--keep=daily=1", "--list");
      host.run(1, "snapshot", "absent", "--keep=daily=1");
      host.run(1, "snapshot", "db", "--keep=hourly=900,daily=900");
      host.run(0, "snapshot", "db", "--keep=daily=1", "--dry-run");
      assertThat(host.run(0, "snapshot", "--list", "--json").json().get("schedules")).isEmpty();

      JsonNode set = host.run(0, "snapshot", "db", "--keep=daily=2,hourly=1", "--json").json();
      assertThat(set.get("keep").asString()).isEqualTo("hourly=1,daily=2");
      awaitSnapshots(host, "db@auto-20270104T1400Z");
      Path lost =
          Path.of(
              host.snapshot("db", "auto-20270104T1400Z").copies().getFirst().path().orElseThrow());
      Files.delete(lost);
      eventually(() -> assertThat(lost).exists());

      host.run(0, "stop", "db");
      passHours(3);
      eventually(() -> assertThat(host.problems()).anyMatch(ProblemCode.SCHEDULE_MISSED::matches));
      host.run(0, "assemble", "db");
      awaitSnapshots(host, "db@auto-20270104T1400Z", "db@auto-20270104T1700Z");
      eventually(() -> assertThat(host.problems()).noneMatch(ProblemCode.SCHEDULE_MISSED::matches));

      host.stop();
      Path record =
          directory.resolve(
              hosts.files().stream()
                  .filter(file -> file.contains("/schedule-"))
                  .findFirst()
                  .orElseThrow());
      assertThat(record)
          .hasContent(
              "{\"version\":1,\"keep\":\"hourly=1,daily=2\",\"sinceMillis\":1799072400000}");
      Files.writeString(record, "{}");
      host.start();
      eventually(() -> assertThat(host.problems()).anyMatch(ProblemCode.SCHEDULE_LOST::matches));
      host.run(0, "snapshot", "db", "--keep", "off");
      eventually(() -> assertThat(host.problems()).noneMatch(ProblemCode.SCHEDULE_LOST::matches));
      assertThat(host.overview().snapshots()).hasSize(2);
    }
  }
}

package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.MIB;
import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.Iterables;
import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests what limits the rebuilds of volumes on real nodes. */
@Tag("slow")
class SyncLimitsTest {
  @TempDir Path directory;

  private static SyncThread sync(Host host) throws IOException {
    var arrays = (RunningArrayRegistry) assertThat(host.node()).extracting("arrays").actual();
    return arrays.find("db").sync();
  }

  @Test
  void aSingleHostKeepsOnlyRememberedLimits() throws Exception {
    try (var hosts = VolumeHosts.standalone(directory)) {
      Host host = hosts.start("h1", "p", "q");
      host.run(0, "create", "db", "--size=2M", "h1:p", "h1:q");
      host.run(0, "sync", "db", "--min=20M", "--remember");
      host.run(0, "sync", "db", "--max=50M", "--remember");
      host.run(0, "sync", "db", "--max=30M");
      host.run(2, "sync", "db", "--remember");
      host.run(2, "sync", "db", "--remember", "--min=0");
      host.run(2, "sync", "db", "--forget", "--max=1M");
      assertThat(sync(host).speed()).isEqualTo(new SyncSpeed(20 * MIB, 30 * MIB));

      host.stopNode();
      host.startNode().node().awaitVolume("db");
      assertThat(sync(host).speed()).isEqualTo(new SyncSpeed(20 * MIB, 50 * MIB));

      host.stopNode();
      String record = Iterables.find(hosts.files(), file -> file.contains(".sync-limits/"));
      Files.writeString(directory.resolve(record), "{\"version\":1,\"minBytesPerSecond\":-1}");
      host.startNode().node().awaitVolume("db");
      assertThat(sync(host).speed()).isEqualTo(SyncSpeed.DEFAULT);
      host.run(0, "sync", "db", "--min=1M", "--remember");
      assertThat(sync(host).speed()).isEqualTo(new SyncSpeed(MIB, 0));

      host.run(0, "delete", "db", "--force");
      eventually(() -> assertThat(hosts.files()).doesNotContain(record));
    }
  }

  @Test
  void aRebuildKnowsTheLimitsAndTheClientsOfOtherNodes() throws Exception {
    try (var hosts = VolumeHosts.cluster(directory)) {
      Host one = hosts.start("h1", "p", "q");
      Host two = hosts.start("h2", "p");
      one.run(0, "create", "db", "--size=32M", "h1:p", "h2:p");
      two.run(0, "create", "logs", "--size=2M", "h1:p", "h2:p");
      two.node().awaitVolume("db");
      two.run(0, "sync", "db", "--max=1K", "--remember");
      var slow = new SyncSpeed(SyncSpeed.DEFAULT.minBytesPerSecond(), 1024);
      eventually(() -> assertThat(sync(one).speed()).isEqualTo(slow));
      two.stopNode();
      two.startNode().node().awaitVolume("db");
      assertThat(sync(two).speed()).isEqualTo(slow);

      two.run(0, "sync", "db", "--pause");
      one.run(0, "replace", "db", "h1:p", "--with", "h1:q");
      eventually(() -> {
        for (int i = 0; i < 5; i++) {
          two.write("logs", i);
        }
        assertThat(sync(one).otherClientLoad()).isPositive();
      });
      eventually(() -> assertThat(sync(one).otherClientLoad()).isZero());

      two.run(0, "sync", "db", "--forget", "--resume");
      one.awaitCopiesIn("db", "h1:q", "h2:p");
      eventually(() -> assertThat(sync(one).speed()).isEqualTo(SyncSpeed.DEFAULT));
      one.run(0, "sync", "logs", "--min=1M", "--remember");
      one.run(0, "delete", "logs", "--force");
      eventually(() ->
          assertThat(hosts.entries())
              .noneMatch(path -> path.contains("/load/") || path.contains("/sync-limits/")));
    }
  }
}

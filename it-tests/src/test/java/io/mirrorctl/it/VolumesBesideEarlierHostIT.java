package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.eventually;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.it.PoolHosts.Host;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.failover.FailoverCommands;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.json.JsonMapper;

/** Tests snapshots, replacements and deletions beside a host of the latest release. */
@Tag("slow")
@Timeout(value = 2 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class VolumesBesideEarlierHostIT {
  @TempDir Path directory;

  @Test
  void aVolumeOfTheEarlierReleaseIsRepairedAndDeleted() throws Exception {
    HostPrerequisites.requireRoot();
    try (var cluster = new PoolHosts(directory)) {
      Host current = cluster.add("h1");
      Host old = cluster.add("h2", ReleasedProgram.of(ReleasedProgram.LATEST).command());
      create(old, 'a');
      assertBothPoolsKeepSnapshots(current, old);
      assertFailoverSettingsCannotChange(current);
      Host third = cluster.add("h3");

      old.kill();
      eventually(
          "the member fails",
          () -> {
            ChecksumArrays.write(current.node(), ChecksumArrays.MIB, 'b');
            return ClusterNodes.states(current.node()).contains("faulty");
          });
      current.mirrorctl("add", "m", "h3:pool").run();
      eventually(
          "the copy is replaced",
          () -> ClusterNodes.states(current.node()).equals(List.of("in-sync", "in-sync")));

      // The earlier node starts while the departure of its file is recorded.
      old.node().restart();
      ChecksumArrays.assertFilledWith(old.node(), 0, 'a');
      ChecksumArrays.assertFilledWith(old.node(), ChecksumArrays.MIB, 'b');
      assertThat(memberFiles(old)).isEqualTo(1);
      old.server().restart();
      eventually("the replaced file is removed", () -> memberFiles(old) == 0);

      Tool dryRun = current.mirrorctl("delete", "m", "--force", "--dry-run");
      try (var _ = ClusterNodes.connect(old.node())) {
        assertThat(dryRun.runUnchecked().status()).isEqualTo(ExitCode.PROTECTED.code());
      }
      eventually("the volume is unused", () -> dryRun.runUnchecked().status() == 0);
      current.mirrorctl("delete", "m", "--force").run();
      eventually("no file remains", () -> memberFiles(current) + memberFiles(third) == 0);

      create(old, 'c');
      ChecksumArrays.assertFilledWith(current.node(), 0, 'c');
    }
  }

  private static void assertBothPoolsKeepSnapshots(Host current, Host old) throws IOException {
    old.mirrorctl("snapshot", "m@s").run();
    var copies =
        JsonMapper.shared()
            .readTree(current.mirrorctl("detail", "m@s", "--json").run().out())
            .path("copies");
    assertThat(copies.path(0).path("addedBytes").asLong()).isBetween(4096L, 2L << 20);
    assertThat(copies.path(1).path("addedBytes").asLong()).isBetween(4096L, 2L << 20);
    current.mirrorctl("snapshot", "m@t").run();
    var checked =
        JsonMapper.shared().readTree(current.mirrorctl("check", "m", "--json").run().out());
    assertThat(checked.findValuesAsString("result")).hasSize(4).containsOnly("intact");
    // Both servers report that nothing has changed since the first snapshot.
    assertThat(checked.at("/snapshots/1/checkedBytes").asLong(-1)).isZero();
    // The command of each release reads the node of the other.
    new Host(current.program(), old.node(), old.server()).mirrorctl("status").run();
    new Host(old.program(), current.node(), current.server()).mirrorctl("status").run();
  }

  private static void assertFailoverSettingsCannotChange(Host current) {
    var array = new UUID(1, 1);
    List<FailoverRequest> requests =
        List.of(
            new FailoverRequest.CheckRelease(array),
            new FailoverRequest.Configure(array, Map.of()));
    NbdUri uri = NbdUri.parse(current.node().ready().uri(""));
    try (var client = new FailoverClient(uri, NbdClientConfig.DEFAULT, Env.system())) {
      for (FailoverRequest request : requests) {
        assertThatThrownBy(() -> FailoverCommands.run(List.of(client), request))
            .hasMessageEndingWith("first upgrade h2");
      }
    }
  }

  private static void create(Host host, char letter) throws IOException {
    host.mirrorctl("create", "m", "--size", "4M").run();
    ChecksumArrays.write(host.node(), 0, letter);
  }

  private static long memberFiles(Host host) throws IOException {
    try (Stream<Path> files = Files.list(host.pool())) {
      return files.filter(file -> file.getFileName().toString().startsWith("m.")).count();
    }
  }
}

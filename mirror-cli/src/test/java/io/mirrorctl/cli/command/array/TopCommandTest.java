package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.MIB;
import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.withinPercentage;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests {@code top} with real nodes and pools. */
@Tag("slow")
class TopCommandTest {
  @TempDir Path directory;

  private static JsonNode top(Host host) {
    return host.run(0, "top", "--json").json();
  }

  private static long commits(Host host) throws IOException {
    ClusterMembers.ZooKeeperUse use = host.node().execute(new NodeRequest.Members()).zookeeper();
    return use.commits() - use.renewals();
  }

  @Test
  void aNodeShowsTheWritesThatAnotherNodeServes() throws Exception {
    try (var hosts = VolumeHosts.cluster(directory)) {
      Host one = hosts.start("h1", "p");
      Host two = hosts.start("h2", "p");
      two.run(0, "create", "db", "--size=2M", "h1:p", "h2:p");
      one.node().awaitVolume("db");

      eventually(() -> {
        two.write("db", 1);
        JsonNode top = top(one);
        JsonNode db = top.at("/arrays/0");
        assertThat(top.get("complete").asBoolean()).isTrue();
        assertThat(db.get("name").asString()).isEqualTo("db");
        assertThat(db.get("nodes")).extracting(JsonNode::asString).containsExactly("h2");
        assertThat(db.get("writtenBytesPerSecond").asDouble())
            .isPositive()
            .isCloseTo(MIB * db.get("writesPerSecond").asDouble(), withinPercentage(1));
        assertThat(db.get("writeLatencySeconds").asDouble()).isPositive();
        assertThat(db.get("readLatencySeconds").isNull()).isTrue();
        assertThat(top.get("pools"))
            .filteredOn(pool -> pool.get("writtenBytesPerSecond").asLong() >= MIB / 2)
            .extracting(pool -> pool.get("name").asString())
            .containsExactlyInAnyOrder("h1:p", "h2:p");
        assertThat(one.detail("db").state()).isEqualTo("active");
      });

      two.stopNode();
      eventually(() -> {
        assertThat(one.run(0, "top").out())
            .contains("Node h2 has left the cluster.")
            .containsPattern("db +0 ");
        assertThat(one.detail("db").state()).isEqualTo("clean");
      });
    }
  }

  @Test
  void watchingAnIdleClusterWritesNothingToZooKeeper() throws Exception {
    try (var hosts = VolumeHosts.cluster(directory)) {
      Host one = hosts.start("h1", "p");
      Host two = hosts.start("h2", "p");
      two.run(0, "create", "db", "--size=2M", "h1:p", "h2:p");
      one.node().awaitVolume("db");

      eventually(() -> {
        assertThat(top(one).get("complete").asBoolean()).isTrue();
        long before = commits(one) + commits(two);
        assertThat(one.run(0, "top", "--count=2").out()).containsPattern("(?s)h2:p +0 .*h2:p +0 ");
        assertThat(commits(one) + commits(two)).isEqualTo(before);
      });

      assertThat(one.run(2, "top", "--count=-1").err()).contains("must not be negative");
      two.node().kill();
      eventually(() -> assertThat(top(one).at("/missing/0/node").asString()).isEqualTo("h2"));
    }
  }
}

package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.VolumeProvisioning;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests how a standalone node with the pools a and b shows them, and runs the printed remedies. */
class PoolStatusTest {
  @TempDir Path directory;
  private NodeDaemon daemon;
  private HealthRig node;

  private PoolConfig pool(String name) throws IOException {
    Path files = Files.createDirectory(directory.resolve(name));
    var marker = PoolMarker.adopt(files, Optional.empty(), OptionalDouble.empty(), Env.system());
    return new PoolConfig(name, marker.uuid(), files.toString());
  }

  @BeforeEach
  void start() throws Exception {
    daemon =
        NodeDaemon.start(
            NodeConfig.of("h")
                .withSocket(directory.resolve("node.sock"))
                .withScan(ScanConfig.NONE.withLast(directory.resolve("node.json")))
                .withHttp(HttpAddress.parse(":0"))
                .withVolumes(VolumeConfig.of(pool("a"), pool("b"))),
            Env.system());
    node = new HealthRig(daemon, directory);
  }

  @AfterEach
  void stop() throws IOException {
    daemon.close();
  }

  private void create(String volume) {
    node.succeed("create", volume, "h:a", "h:b", "--size", "4M");
  }

  @Test
  void onlyAVolumeWithAClaimShowsOne() throws Exception {
    create("db");
    var _ =
        daemon.execute(
            new VolumeProvisioning.Create(
                "pod",
                4 << 20,
                0,
                1,
                Optional.empty(),
                Optional.empty(),
                Optional.of("shop/data")));

    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> {
          JsonNode arrays = node.run("status", "--json").json().get("arrays");
          assertThat(arrays.get(0).has("claim")).isFalse();
          assertThat(arrays.get(1).path("claim").asString("")).isEqualTo("shop/data");
          assertThat(node.run("status").out())
              .containsOnlyOnce("  claim ")
              .containsPattern("pod : .*  claim shop/data");
          assertThat(node.run("detail", "pod").out()).containsPattern("Claim\\W+shop/data");
        });
  }

  @Test
  void poolsAppearInJsonAndMetrics() throws Exception {
    create("db");

    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> {
          JsonNode status = node.run("status", "--json").json();
          assertThat(status.at("/arrays/0/pools").toString()).isEqualTo("[\"h:a\",\"h:b\"]");
          assertThat(status.at("/pools/0/state").asString()).isEqualTo("available");
          assertThat(status.at("/pools/0/volumes").toString()).isEqualTo("[\"db\"]");
          long promised = status.at("/pools/0/promisedBytes").asLong();
          assertThat(promised).isGreaterThan(4 << 20);
          String metrics = Http.get(daemon.httpAddress().orElseThrow(), "/metrics").body();
          assertThat(Http.names(metrics)).containsAll(Http.documented("mirrorctl_pool_"));
          assertThat(Http.value(metrics, "mirrorctl_pool_promised_bytes{pool=\"h:a\"}"))
              .isEqualTo((double) promised);
        });
  }

  @Test
  void theRemediesUseShortNamesAndWork() throws IOException {
    create("db");
    node.succeed("fail", "db", "h:b");
    assertThat(node.awaitProblem(ProblemCode.ARRAY_DEGRADED, "disk h:b ").command())
        .contains("mirrorctl re-add db h:b");
    node.applyRemedy(ProblemCode.ARRAY_DEGRADED, "h:b");

    node.succeed("stop", "db", "--forget");
    node.awaitProblem(ProblemCode.FILES_UNCLAIMED, "2 files");
    assertThat(node.run("status", "--json").json().findValuesAsString("state"))
        .containsSubsequence("unclaimed", "unclaimed");
    node.applyRemedy(ProblemCode.FILES_UNCLAIMED, "db");
    node.succeed("wait", "db", "--for", "in-sync");
  }

  @Tag("slow")
  @Test
  void aProblemOfManyVolumesIsPrintedOnce() throws IOException {
    for (String volume : List.of("v1", "v2", "v3", "v4")) {
      create(volume);
      node.succeed("fail", volume, "h:b");
    }
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(
            () -> assertThat(node.run("status").out()).containsOnlyOnce("[array-degraded]"));
    assertThat(node.health().problems()).filteredOn(ProblemCode.ARRAY_DEGRADED::matches).hasSize(4);

    Files.delete(directory.resolve("b").resolve(PoolMarker.FILE_NAME));

    node.awaitProblem(ProblemCode.POOL_DEGRADED, "4 volumes");
    assertThat(node.health().problems()).extracting(Problem::code).doesNotContain("array-degraded");
    assertThat(node.run("status", "--test").code()).isOne();
  }
}

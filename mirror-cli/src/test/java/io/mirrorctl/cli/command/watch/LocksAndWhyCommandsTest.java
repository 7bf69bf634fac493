package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.CommandRig;
import io.mirrorctl.cli.command.Http;
import io.mirrorctl.cli.command.MetricQueries;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.net.http.HttpResponse;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests how two nodes that share a real ZooKeeper report lock holders and waiters. */
class LocksAndWhyCommandsTest {
  @TempDir Path directory;
  private EmbeddedZooKeeper zookeeper;
  private CommandRig one;
  private CommandRig two;

  @BeforeEach
  void start() throws IOException, InterruptedException, StoreException {
    zookeeper =
        EmbeddedZooKeeper.start(
            EmbeddedZooKeeper.Options.in(directory.resolve("zk")).withTick(Duration.ofSeconds(1)));
    one = CommandRig.start(zookeeper, directory, "n1");
    two = CommandRig.start(zookeeper, directory, "n2");
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    one.succeed("assemble", "m", disks.get(0), disks.get(1));
    two.succeed("assemble", "m", disks.get(0), disks.get(1));
  }

  @AfterEach
  void stop() throws IOException {
    try {
      two.close();
    } finally {
      try {
        one.close();
      } finally {
        zookeeper.close();
      }
    }
  }

  @Test
  void locksShowsTheHoldersOfTheSlots() throws IOException {
    JsonNode array = one.succeed("locks", "m", "--json").json().get("arrays").get(0);

    assertThat(array.get("name").asString()).isEqualTo("m");
    assertThat(array.get("lockspace").asString()).startsWith("md-");
    JsonNode second =
        array
            .get("locks")
            .valueStream()
            .filter(lock -> lock.get("resource").asString().equals("bitmap0001"))
            .filter(lock -> lock.get("state").asString().equals("granted"))
            .findFirst()
            .orElseThrow();
    assertThat(second.get("node").asString()).isEqualTo("n2");
    assertThat(second.get("slot").asInt()).isEqualTo(1);
    assertThat(second.get("granted").asString()).isEqualTo("PW");
    assertThat(second.get("requested").isNull()).isTrue();
    assertThat(second.get("place").isNull()).isTrue();
    assertThat(second.get("valueValid").asBoolean()).isTrue();
    assertThat(second.get("waitMillis").isNull()).isTrue();
    assertThat(second.get("heldAtLeastMillis").asLong()).isNotNegative();
    assertThat(second.get("behind").isEmpty()).isTrue();
    assertThat(two.succeed("locks").out())
        .contains("m, generation 2")
        .containsPattern("Resource +Slot +Node +State +Has +Wants")
        .containsPattern("bitmap0000 +0 +n1 +granted +PW +- +- +valid");
  }

  @Test
  void diskActivityOfAnotherNodeIsShownAndWaitedFor() throws Exception {
    one.succeed("sync", "m", "--min", "1K", "--max", "1K");
    CompletableFuture<Cli.Run> check = CompletableFuture.supplyAsync(() -> one.run("check", "m"));

    await().untilAsserted(() -> assertThat(two.succeed("status").out()).contains("check by n1"));
    JsonNode sync = two.succeed("detail", "m", "--json").json().get("sync");
    assertThat(sync.get("action").asString()).isEqualTo("check");
    assertThat(sync.get("node").asString()).isEqualTo("n1");
    for (String key : List.of("percent", "bytesPerSecond", "mismatchBytes")) {
      assertThat(sync.get(key).isNumber()).as(key).isTrue();
    }
    assertThat(two.run("wait", "m", "--timeout", "1ms").err()).contains("not idle");
    one.succeed("sync", "m", "--cancel");
    check.join();
    two.succeed("wait", "m");
    assertThat(two.succeed("detail", "m", "--json").json().get("sync").isNull()).isTrue();
  }

  @Test
  void locksOfAnArrayThatIsNotSharedAreRefusedByName() throws IOException {
    List<Path> own = CommandRig.disks(directory, BitmapKind.INTERNAL, "x", "y");
    one.succeed("assemble", "own", own.get(0), own.get(1));

    assertThat(one.run("locks", "own"))
        .satisfies(run -> assertThat(run.code()).isEqualTo(1))
        .satisfies(run -> assertThat(run.err()).contains("own has no locks"));
    assertThat(one.run("locks", "nothing").err()).contains("no array nothing");
    assertThat(one.succeed("locks").out()).contains("m, generation 2").doesNotContain("own");
  }

  private static String metrics(CommandRig node) throws IOException, InterruptedException {
    HttpResponse<String> answer = Http.get(node.node().httpAddress().orElseThrow(), "/metrics");
    assertThat(answer.statusCode()).isEqualTo(200);
    return answer.body();
  }

  private static void assertMetricsComplete(String metrics) throws IOException {
    assertThat(Http.value(metrics, "mirrorctl_array_state{array=\"m\",state=\"clean\"}")).isOne();
    assertThat(Http.value(metrics, "mirrorctl_array_state{array=\"own\",state=\"recovering\"}"))
        .isOne();
    assertThat(Http.value(metrics, "mirrorctl_array_state{array=\"own\",state=\"clean\"}"))
        .isZero();
    assertThat(Http.value(metrics, "mirrorctl_array_degraded{array=\"own\"}")).isOne();
    assertThat(Http.value(metrics, "mirrorctl_array_members{array=\"m\",state=\"in-sync\"}"))
        .isEqualTo(2);
    assertThat(
            Http.value(metrics, "mirrorctl_array_sync_paused{action=\"recovery\",array=\"own\"}"))
        .isOne();
    assertThat(Http.value(metrics, "mirrorctl_cluster_nodes{cluster=\"c\",state=\"up\"}"))
        .isEqualTo(2);
    assertThat(Http.value(metrics, "mirrorctl_cluster_epoch{cluster=\"c\"}")).isEqualTo(2);
    assertThat(Http.value(metrics, "mirrorctl_cluster_joined{cluster=\"c\"}")).isOne();
    assertThat(Http.value(metrics, "mirrorctl_cluster_lease_remaining_seconds{cluster=\"c\"}"))
        .isBetween(0.1, 6.0);
    assertThat(Http.value(metrics, "mirrorctl_zookeeper_operations_total{kind=\"commit\"}"))
        .isPositive();
    assertThat(Http.value(metrics, "mirrorctl_ready")).isOne();
    Set<String> documented = new TreeSet<>(Http.documented("mirrorctl_"));
    documented.removeAll(Http.documented("mirrorctl_served_"));
    // These metrics belong to standalone nodes.
    documented.removeAll(Http.documented("mirrorctl_iscsi_"));
    // These metrics need an attached host, which ArrayHolderStatusTest has.
    documented.removeAll(Http.documented("mirrorctl_failover_"));
    documented.removeAll(Http.documented("mirrorctl_filesystem_"));
    documented.remove("mirrorctl_array_attached");
    // These metrics need a pool, which PoolStatusTest has.
    documented.removeAll(Http.documented("mirrorctl_pool_"));
    // These metrics need a snapshot, which SingleHostSnapshotsTest has.
    documented.removeAll(Http.documented("mirrorctl_snapshot_"));
    // This metric needs a replica, which ReplicaCommandsTest has.
    documented.remove("mirrorctl_replica_age_seconds");
    assertThat(Http.names(metrics)).isEqualTo(documented);
    assertThat(MetricQueries.missing(metrics)).isEmpty();
  }

  @Tag("slow")
  @Test
  void metricsReportTheArraysAndTheClusterAndMatchTheDocumentation() throws Exception {
    List<Path> own = CommandRig.disks(directory, BitmapKind.INTERNAL, "x", "y");
    one.succeed("assemble", "own", own.get(0), own.get(1));
    one.succeed("fail", "own", own.get(1));
    one.succeed("remove", "own", own.get(1));
    one.succeed("sync", "own", "--pause");
    one.succeed("add", "own", own.get(1), "--force");
    List<Path> checksummed = CommandRig.disks(directory, BitmapKind.INTERNAL, "s", "t");
    one.succeed("assemble", "summed", checksummed.get(0), checksummed.get(1));
    one.succeed("grow", "summed", "--size", "4M", "--force");
    one.succeed("sync", "summed", "--pause");
    one.succeed("grow", "summed", "--checksums", "on");

    await()
        .untilAsserted(() -> assertMetricsComplete(metrics(one))); // A lease may have just expired.
    two.succeed("leave");
    assertThat(Http.value(metrics(two), "mirrorctl_cluster_joined{cluster=\"c\"}")).isZero();
    HttpResponse<String> ready = Http.get(two.node().httpAddress().orElseThrow(), "/ready");
    assertThat(ready.statusCode()).isEqualTo(503);
    assertThat(ready.body()).contains("is not in cluster c: it has left");
  }

  @Tag("slow")
  @Test
  void aNodeThatDiedCountsAsDownUntilItIsRemoved() throws Exception {
    String name = two.node().name();
    String up = "mirrorctl_cluster_node_up{cluster=\"c\",node=\"%s\"}".formatted(name);
    assertThat(Http.value(metrics(one), up)).isOne();

    two.node().kill();

    await().until(() -> metrics(one).contains(up + " 0.0"));
    assertThat(one.succeed("nodes").out()).containsPattern(name + " +lost +20");
    for (String nameOrNumber : List.of(name, "2")) {
      assertThat(one.succeed("eject", nameOrNumber, "--dry-run").out())
          .contains(name + ", which died, would no longer be expected to rejoin");
    }
    assertThat(one.succeed("eject", name).out()).contains("is not expected back any more");
    await().until(() -> !metrics(one).contains(up));
    assertThat(one.succeed("nodes").out()).containsPattern(name + " +left +20");
  }

  @Tag("slow")
  @Test
  void oneEjectionRemovesANodeThatDoesNotCountAsDeadYet() throws Exception {
    long killed = System.currentTimeMillis();
    two.node().kill();

    one.succeed("eject", "n2");

    await()
        .untilAsserted(() ->
            assertThat(one.node().execute(new NodeRequest.AwayNodes()))
                .singleElement()
                .matches(node -> node.sinceMillis() >= killed, "its death is recorded")
                .matches(node -> !node.lost(), "it is not expected back"));
  }
}

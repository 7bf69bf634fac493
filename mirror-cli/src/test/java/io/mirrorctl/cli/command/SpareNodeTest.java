package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.process.DiskServer;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the spares of a standalone node, one of whose disks is on a disk server. */
@Tag("slow")
class SpareNodeTest {
  @TempDir Path directory;
  private NodeRig rig;
  private HealthRig node;
  private Path first;
  private Path second;
  private Path served;
  private String url;

  @BeforeEach
  void start() throws Exception {
    rig = NodeRig.start(directory);
    node = new HealthRig(rig.node(), directory);
    first = node.emptyDisk();
    second = node.emptyDisk();
    served = node.emptyDisk();
    url = "nbd+unix:///d?socket=" + directory.resolve("served.sock");
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  private DiskServer serve() throws IOException {
    var nbd = NbdServerConfig.on(new Endpoint.Unix(directory.resolve("served.sock")));
    return DiskServer.start(
        new DiskServer.Config(
            served, "d", directory.resolve("fences"), false, false, nbd, Optional.empty()),
        Env.system());
  }

  private List<String> states() {
    return ControlSocketJsonSettings.MAPPER
        .readTree(node.run("detail", "m", "--json").out())
        .get("members")
        .valueStream()
        .map(member -> member.get("state").asString())
        .toList();
  }

  private void awaitStates(String... expected) {
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> assertThat(states()).containsExactlyInAnyOrder(expected));
  }

  /** Starts an array that has the served disk as a member, and shuts down its server. */
  private void shutDownMember(Path... spares) throws Exception {
    assertThat(Cli.run("create", "m", first, served, "--checksums").code()).isZero();
    try (DiskServer server = serve()) {
      node.succeed("assemble", "m", first, url);
      node.succeed("wait", "m", "--for", "checksums");
      for (Path spare : spares) {
        node.succeed("add", "m", spare);
      }
      server.announceShutdown(Duration.ZERO);
      node.awaitProblem(ProblemCode.ARRAY_DEGRADED, "shutdown");
    }
  }

  private void replaceMember() throws Exception {
    shutDownMember();
    await()
        .atMost(TestTimeout.AFTER)
        .until(() ->
            node.find(ProblemCode.ARRAY_DEGRADED)
                .orElseThrow()
                .advice()
                .contains("re-added automatically"));
    node.succeed("add", "m", second, "--wait");
    awaitStates("in-sync", "in-sync", "faulty");
  }

  @Test
  void anArrayStartsWithoutItsSpareAndTakesItBack() throws IOException {
    assertThat(Cli.run("create", "m", first, second, "--spare", served, "--assume-clean").code())
        .isZero();
    for (int start = 0; start < 2; start++) {
      node.succeed("assemble", "m", first, second, url);
      assertThat(states()).containsExactly("in-sync", "in-sync");
      if (start > 0) {
        node.awaitProblem(ProblemCode.SPARE_UNAVAILABLE, "served.sock");
      }
      try (var _ = serve()) {
        awaitStates("in-sync", "in-sync", "spare");
        node.awaitHealthy();
        node.succeed("stop", "m");
      }
    }
  }

  @Test
  void aPlannedRebootKeepsTheSpareAndRaisesNoAlarm() throws Exception {
    shutDownMember(second);
    assertThat(node.health().status()).isEqualTo("ok");
    try (var _ = serve()) {
      awaitStates("in-sync", "in-sync", "spare");
      assertThat(Cli.run("examine", second).out()).containsIgnoringCase("spare");
      node.succeed("stop", "m");
    }
  }

  @Test
  void aReplacedDiskBecomesTheSpareOnlyAfterTheDamageIsRepaired() throws Exception {
    replaceMember();
    node.succeed("wait", "m", "--for", "checksums");
    NodeRig.overwrite(second, 4 << 20, "corrupt");
    assertThat(node.run("check", "m").code()).isOne();
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> node.find(ProblemCode.DISK_FAILED).orElseThrow().command().isEmpty());
    try (var _ = serve()) {
      await()
          .during(Duration.ofSeconds(6))
          .atMost(TestTimeout.AFTER)
          .until(() -> states().contains("faulty"));

      node.applyRemedy(ProblemCode.COPIES_DIFFER, "m");
      awaitStates("in-sync", "in-sync", "spare");
      node.succeed("fail", "m", first);
      awaitStates("in-sync", "in-sync", "faulty");
      node.succeed("check", "m");
      node.succeed("stop", "m");
    }
  }
}

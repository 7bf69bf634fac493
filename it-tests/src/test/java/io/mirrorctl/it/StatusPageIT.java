package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.inventory.ClientCertificates;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a node's status page in a real browser. */
@Tag("slow")
class StatusPageIT {
  private static final Duration SESSION = Duration.ofSeconds(9);

  @TempDir Path directory;

  private static String address(NodeProcess node) {
    return "http://%s/".formatted(node.ready().fields().get("http"));
  }

  @Test
  void thePageShowsANodeFailingAndReturning() throws Exception {
    try (Browser browser = Browser.start(directory)) {
      List<Path> disks =
          MemberFiles.createShared(32 << 20, directory.resolve("a"), directory.resolve("b"));
      try (SharedArrayNodes nodes = SharedArrayNodes.start(directory, disks, SESSION, 2)) {
        browser.open(address(nodes.node(0)));
        browser.await("All is well with 1 array and 2 nodes");

        browser.click(".array summary");
        browser.await("n2, slot ");
        assertThat(browser.text()).doesNotContain("unknown");
        assertThatThePageDrawsTheWritesOf(nodes.node(1), browser);

        nodes.node(1).kill();

        browser.await("Node n2 is down.");
        browser.await("mirrorctl eject n2");
        Awaitility.await()
            .until(() -> browser.value("document.title").equals("Node n2 is down. – n1"));
        assertThat(browser.text()).doesNotContain("node-down");
        assertThatAnEffectIsPartOfTheProblem(browser);
        browser.click("[data-key*=node-down] summary");
        var _ = browser.value("(document.body.replaceChildren(), location.reload())");
        browser.await("node-down");
        assertThat(browser.text()).as("open folds after a refresh").contains("2 of 2 copies");

        nodes.node(1).restart();
        browser.await("All is well with 1 array and 2 nodes");

        nodes.node(0).kill();

        browser.await("No response from node n1");
      }
    }
  }

  /** The nodes share their disks, so the test adds the effect that a lost pool would have. */
  private static void assertThatAnEffectIsPartOfTheProblem(Browser browser) throws Exception {
    String cards =
        browser.value(
            """
            (() => {
              const { problems } = state.health;
              problems.push({ ...problems[0], code: 'pool-degraded', headline: 'A pool is lost.', causedBy: 'n2' });
              const cards = grouped(leadingProblems()).map(problem).map(card => card.textContent);
              problems.pop();
              return cards.filter(text => text.includes('A pool is lost.')).join('\\n');
            })()\
            """);
    assertThat(cards).contains("Node n2 is down.", "1 effect: A pool is lost.").hasLineCount(1);
  }

  private static void assertThatThePageDrawsTheWritesOf(NodeProcess node, Browser browser)
      throws Exception {
    try (NbdDevice client = ClusterNodes.connect(node)) {
      Awaitility.await()
          .atMost(TestTimeout.AFTER)
          .pollInSameThread()
          .untilAsserted(() -> {
            client.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
            assertThat(browser.text()).contains("writes per second, served by n2");
            assertThat(
                    browser.value(
                        "[...document.querySelectorAll('.load path.write')].filter(path => path.getBBox().height > 0).length > 1"))
                .as("the graphs of IOPS and throughput rise")
                .isEqualTo("true");
          });
    }
    assertThat(browser.text()).doesNotContain("NaN", "undefined", "null");
    assertThat(browser.value("document.documentElement.scrollWidth")).isEqualTo("390");
  }

  @Test
  void eachOfManyVolumesTakesOneLineThatExpands() throws Exception {
    Path file = configWithPoolsIn(directory);
    try (Browser browser = Browser.start(directory);
        NodeProcess node =
            NodeProcess.startIn(directory, directory.resolve("log"), "--config", file)) {
      for (String volume : List.of("v1", "v2", "v3", "v4", "v5")) {
        MemberFiles.mirrorctl(
                "create", volume, "h:a", "h:b", "--size", "4M", "--socket", directory.resolve("s"))
            .run();
      }
      browser.open(address(node));
      Awaitility.await()
          .atMost(TestTimeout.AFTER)
          .until(() ->
              browser.value("document.querySelectorAll('.array .copy.good').length").equals("10"));
      assertThat(browser.text()).doesNotContain("2 of 2 copies");

      browser.click(".array summary");

      browser.await("2 of 2 copies");
      assertThat(browser.text()).doesNotContain("NaN", "undefined", "null");
      assertThat(browser.value("document.documentElement.scrollWidth")).isEqualTo("390");

      browser.click(".array summary");
      browser.resize(1366, 768);
      MemberFiles.mirrorctl("fail", "v1", "h:b", "--socket", directory.resolve("s")).run();
      browser.await("mirrorctl re-add v1");
      assertThat(browser.value("document.querySelector('.copy.critical').innerText"))
          .startsWith("b")
          .endsWith("faulty");
      assertThat(browser.value("document.documentElement.scrollHeight")).isEqualTo("768");
    }
  }

  @Test
  void theSnapshotsOfAVolumeTakeOneLineThatExpands() throws Exception {
    HostPrerequisites.requireRoot();
    try (MountedImage xfs = MountedImage.create(directory, "xfs", 512);
        Browser browser = Browser.start(directory);
        NodeProcess node =
            NodeProcess.startIn(
                directory,
                directory.resolve("log"),
                "--config",
                configWithPoolsIn(xfs.directory()))) {
      var client = new NodeClient(directory.resolve("s"));
      var _ = client.call(VolumeChange.Create.of("db", 4 << 20).withPools("a", "b"));
      var _ = client.call(new SnapshotChange.Create("db", "monday"));
      var _ = client.call(new SnapshotChange.Create("db", "x".repeat(64)));
      browser.open(address(node));
      browser.click("[data-key*=Snapshots] summary");
      browser.await("2 snapshots");
      assertThat(browser.value("document.querySelectorAll('details td:first-child').length"))
          .isEqualTo("0");

      browser.click(".snapshots summary");

      assertThat(browser.value("document.querySelectorAll('details td:first-child').length"))
          .isEqualTo("2");
      assertThat(browser.text()).doesNotContain("NaN", "undefined", "null");
      assertThat(browser.value("document.documentElement.scrollWidth")).isEqualTo("390");
    }
  }

  @Test
  void aVolumeWithAGrantShowsTheStateOfItsReplication() throws Exception {
    HostPrerequisites.requireRoot();
    try (MountedImage xfs = MountedImage.create(directory, "xfs", 512);
        Browser browser = Browser.start(directory);
        NodeProcess node =
            NodeProcess.startIn(
                directory,
                directory.resolve("log"),
                "--config",
                configWithPoolsIn(xfs.directory()))) {
      var client = new NodeClient(directory.resolve("s"));
      var _ = client.call(VolumeChange.Create.of("db", 4 << 20).withPools("a", "b"));
      var _ =
          ClientCertificates.grant(
              client::call, "db", List.of(), Optional.of("127.0.0.1:" + FreePorts.next()));

      browser.open(address(node));

      browser.await("Last transfer");
      assertThat(browser.text())
          .contains("source", "starting")
          .doesNotContain("NaN", "undefined", "null");
      assertThat(browser.value("document.documentElement.scrollWidth")).isEqualTo("390");
    }
  }

  /** Writes the configuration of the node h, which has the pools a and b. */
  private Path configWithPoolsIn(Path parent) throws IOException {
    var config =
        new StringBuilder("name: h\nhttp: \":0\"\nsocket: %s/s\npools:\n".formatted(directory));
    for (String name : List.of("a", "b")) {
      PoolConfig pool =
          PoolConfig.ofDirectory(name, Files.createDirectory(parent.resolve(name)), Env.system());
      config.append(
          "  - {name: %s, uuid: %s, path: %s}\n".formatted(name, pool.uuid(), pool.location()));
    }
    return Files.writeString(directory.resolve("node.yaml"), config);
  }

  @Test
  void longNamesAndNamesWithMarkupAreShownVerbatim() throws Exception {
    String markup = "<img src=x onerror=document.body.remove()>";
    try (Browser browser = Browser.start(directory)) {
      List<Path> disks =
          MemberFiles.create(
              8 << 20, directory.resolve(markup), directory.resolve("\u202e" + "x".repeat(200)));
      try (NodeProcess node =
          NodeProcess.start(
              directory.resolve("log"),
              "--name",
              "<b>n</b>".replace('/', '_'),
              "--socket",
              directory.resolve("s"),
              "--http",
              ":0",
              "--assemble",
              MemberFiles.assemble("m", disks))) {
        browser.open(address(node));

        browser.await("Node <b>n<_b>");
        MemberFiles.mirrorctl("fail", "m", disks.getFirst(), "--socket", directory.resolve("s"))
            .run();
        browser.await("mirrorctl re-add m '%s'".formatted(disks.getFirst()));
        assertThat(browser.text())
            .doesNotContain("Infinity", "NaN", "undefined")
            .contains(markup, "\\u202exxx");
        assertThat(browser.value("document.querySelectorAll('img, b').length")).isEqualTo("0");
        assertThat(browser.value("document.documentElement.scrollWidth")).isEqualTo("390");
        assertThat(
                browser.value(
                    "disk({name: '', path: '', state: 'in-sync', traffic: []}).textContent"))
            .as("a disk without latency samples")
            .endsWith("in sync");
      }
    }
  }
}

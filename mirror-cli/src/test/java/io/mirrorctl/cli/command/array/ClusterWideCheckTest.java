package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Splitter;
import com.google.common.io.Closer;
import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.CommandRig;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests what commands report about the other nodes when an array is remembered or forgotten. */
class ClusterWideCheckTest {
  private static final String TARGET = "iqn.2026-01.com.example:shared";

  @TempDir Path directory;
  private final Closer closer = Closer.create();
  private EmbeddedZooKeeper zookeeper;
  private Path a;
  private Path b;

  @BeforeEach
  void startZooKeeper() throws Exception {
    zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
    closer.register(zookeeper::close);
    a = Files.write(directory.resolve("a"), new byte[16 << 20]);
    b = Files.write(directory.resolve("b"), new byte[16 << 20]);
  }

  @AfterEach
  void stopAll() throws IOException {
    closer.close();
  }

  private NodeDaemon start(String name, WantedArray... configured) throws Exception {
    return start(NodeConfig.of(CommandRig.cluster(zookeeper, name)), configured);
  }

  private NodeDaemon start(NodeConfig config, WantedArray... configured) throws Exception {
    var scan =
        new ScanConfig(List.of(), List.of(configured))
            .withLast(directory.resolve(config.name() + ".json"));
    return closer.register(
        NodeDaemon.start(
            config.withSocket(directory.resolve(config.name() + ".sock")).withScan(scan),
            Env.system()));
  }

  private NodeDaemon startHead(String name) throws Exception {
    var portal = new Endpoint.Tcp("127.0.0.1", 0);
    return start(
        NodeConfig.of(CommandRig.cluster(zookeeper, name))
            .withTargets(new TargetConfig(List.of(portal), Optional.empty(), List.of())));
  }

  private static WantedArray vol(Path... disks) {
    List<String> names = List.of(disks).stream().map(Path::toString).toList();
    return new WantedArray("vol", names, Optional.empty(), false, false, false);
  }

  private static Cli.Run run(int status, NodeDaemon node, Object... arguments) {
    Cli.Run run = Cli.at(node.socket().orElseThrow(), arguments);
    assertThat(run.code()).as(run.err()).isEqualTo(status);
    return run;
  }

  @Tag("slow")
  @Test
  void aNodeThatStartsDuringAReAddRaisesNoAlarm() throws Exception {
    NodeDaemon first = start("n1");
    run(0, first, "create", "vol", a, b, "--assume-clean", "--start");
    run(0, first, "sync", "vol", "--pause");
    run(0, first, "fail", "vol", b);
    run(0, first, "re-add", "vol", b);

    NodeDaemon rebooted = start("n2");

    assertThat(rebooted.execute(new NodeRequest.Problems()).problems())
        .filteredOn(ProblemCode.ARRAY_DEGRADED::matches)
        .anyMatch(problem -> problem.nodes().contains("n2"))
        .extracting(Problem::severity)
        .containsOnly(Severity.INFO);
  }

  private static List<String> states(Cli.Run run) {
    return run.json()
        .get("otherNodes")
        .valueStream()
        .map(node -> node.get("name").asString() + " " + node.get("state").asString())
        .toList();
  }

  private static List<String> arrays(NodeDaemon node) throws IOException {
    return node.execute(new NodeRequest.Status()).stream().map(ArraySummary::name).toList();
  }

  @Test
  void theCommandsReturnOnceEveryNodeHasFollowed() throws Exception {
    NodeDaemon n1 = start("n1");
    NodeDaemon n2 = start("n2");

    Cli.Run created = run(0, n1, "create", "vol", a, b, "--assume-clean", "--start", "--json");
    assertThat(arrays(n2)).containsExactly("vol");
    assertThat(states(created)).containsExactly("n2 running");
    assertThat(created.json().get("allNodes").asBoolean()).isTrue();
    assertThat(n2.execute(new NodeRequest.Config())).doesNotContainKeys("arrays", "disks");

    Cli.Run stopped = run(0, n1, "stop", "vol", "--forget", "--json");
    assertThat(arrays(n2)).isEmpty();
    assertThat(states(stopped)).containsExactly("n2 not-running");
    assertThat(stopped.json().get("allNodes").asBoolean()).isTrue();
    assertThat(created.err() + stopped.err()).isEmpty();
  }

  @Test
  @Tag("slow")
  void nodesThatDoNotStartTheArrayAreNamed() throws Exception {
    NodeDaemon n1 = start("n1");
    Path unreachable = directory.resolve("unreachable");
    var _ = start("n2", vol(unreachable));
    start("n3").close();

    Cli.Run created = run(0, n1, "create", "vol", a, b, "--assume-clean", "--start", "--json");

    JsonNode json = created.json();
    assertThat(json.get("started").asBoolean()).isTrue();
    assertThat(json.get("allNodes").asBoolean()).isFalse();
    assertThat(states(created)).containsExactly("n2 waiting", "n3 offline");
    assertThat(json.at("/otherNodes/0/reason").asString()).contains(unreachable.toString());
    assertThat(run(0, n1, "assemble", "vol", "--remember").err()).contains("n2", "n3");
  }

  @Test
  void aNodeWhoseConfigurationKeepsAForgottenArrayIsNamed() throws Exception {
    NodeDaemon n1 = start("n1");
    run(0, n1, "create", "vol", a, b, "--assume-clean", "--start");
    NodeDaemon n2 = start("n2", vol(a, b));
    assertThat(n2.execute(new NodeRequest.Config())).containsKey("arrays");

    Cli.Run stopped = run(0, n1, "stop", "vol", "--forget", "--json");

    assertThat(states(stopped)).containsExactly("n2 running");
    assertThat(stopped.json().get("allNodes").asBoolean()).isFalse();
    assertThat(stopped.json().at("/otherNodes/0/configured").asBoolean()).isTrue();
    assertThat(stopped.err()).contains("n2", "mirrorctl stop vol");
  }

  @Tag("slow")
  @Test
  void aNodeThatRunsTheArrayUnderAnotherNameIsNamed() throws Exception {
    NodeDaemon n1 = start("n1");
    NodeDaemon n2 = start("n2");
    run(0, n1, "create", "vol", a, b, "--assume-clean", "--start");
    run(0, n2, "stop", "vol");
    run(0, n2, "assemble", "alias", a, b);

    assertThat(run(0, n1, "stop", "vol", "--forget").err()).contains("n2", "mirrorctl stop alias");
  }

  @Tag("slow")
  @Test
  void createSetsCoherentModeOnlyForAClusteredArrayThatItStarts() throws Exception {
    NodeDaemon n1 = startHead("n1");
    run(2, n1, "create", "vol", a, b, "--cluster", "c", "--coherent");
    run(2, n1, "create", "vol", a, b, "--bitmap", "internal", "--start", "--coherent");
    assertThat(Files.mismatch(a, b)).isNegative();

    run(0, n1, "create", "vol", a, b, "--assume-clean", "--start", "--coherent");
    n1.close();

    NodeDaemon restarted = startHead("n1");
    run(0, restarted, "target", "create", TARGET, "--mode", "active-active");
    run(0, restarted, "target", "map", TARGET, "vol");
  }

  @Test
  @Tag("slow")
  void theAdviceOfTargetMapWorksAsPrintedAndSurvivesARestart() throws Exception {
    NodeDaemon n1 = startHead("n1");
    NodeDaemon n2 = startHead("n2");
    run(0, n1, "create", "vol", a, b, "--assume-clean", "--start");
    run(0, n1, "target", "create", TARGET, "--mode", "active-active");
    String advice = run(1, n1, "target", "map", TARGET, "vol").err().strip();

    for (String command :
        Splitter.on(" && ").split(advice.substring(advice.indexOf("mirrorctl stop")))) {
      Object[] arguments = Splitter.on(' ').splitToStream(command).skip(1).toArray();
      assertThat(run(0, n1, arguments).err()).isEmpty();
    }
    n1.close();
    n2.close();

    NodeDaemon restarted = startHead("n2");
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> run(0, restarted, "target", "map", TARGET, "vol"));
  }
}

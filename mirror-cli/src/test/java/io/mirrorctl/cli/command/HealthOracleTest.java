package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.AppenderBase;
import io.mirrorctl.core.Manual;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Deque;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.ZKUtil;
import org.apache.zookeeper.ZooKeeper;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.slf4j.LoggerFactory;

/**
 * Tests the health report against what a client experiences. If the client has received an error or
 * has waited 10 seconds, the health must be critical and must name the cause.
 */
@Tag("slow")
class HealthOracleTest {
  private static final String TARGET = "iqn.2026-01.com.example:shop";

  @TempDir Path directory;
  private final Deque<AutoCloseable> resources = new ArrayDeque<>();

  @AfterEach
  void stop() throws Exception {
    for (AutoCloseable resource : resources) {
      resource.close();
    }
  }

  private <T extends AutoCloseable> T closeAfterTest(T resource) {
    resources.push(resource);
    return resource;
  }

  private HealthRig start(NodeConfig config) throws Exception {
    NodeDaemon node =
        NodeDaemon.start(
            config
                .withSocket(directory.resolve(config.name()))
                .withHttp(HttpAddress.parse(":0"))
                .withDiskTimeout(Duration.ZERO),
            Env.system());
    resources.push(node::kill);
    return new HealthRig(node, directory);
  }

  private String zookeeper() throws Exception {
    return closeAfterTest(
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk"))))
        .connectString();
  }

  private List<UnreliableDisk> disks(BitmapKind kind) throws IOException {
    List<Path> files = CommandRig.disks(directory, kind, "a", "b");
    return List.of(
        closeAfterTest(new UnreliableDisk(files.get(0))),
        closeAfterTest(new UnreliableDisk(files.get(1))));
  }

  private void hang(UnreliableDisk disk) {
    disk.hang();
    resources.push(disk::recover);
  }

  private static boolean write(HealthRig node) throws IOException {
    node.node().device("m").write(0, ByteBuffer.allocate(4096));
    return true;
  }

  private static Future<Boolean> stalledWrite(HealthRig node) throws Exception {
    Future<Boolean> write = Await.start(Env.system().io(), () -> write(node));
    assertThat(
            Await.completesWithin(write, Duration.ofSeconds(10))
                && write.state() == Future.State.SUCCESS)
        .isFalse();
    return write;
  }

  private static void assertCritical(HealthRig node, Object cause) throws IOException {
    assertThat(node.health().problems())
        .anyMatch(problem ->
            problem.severity() == Severity.CRITICAL && problem.text().contains(cause.toString()));
    assertThat(node.run("status", "--test").code()).isOne();
  }

  @Test
  void aDiskHangsAndThenTheLastOneReturnsErrors() throws Exception {
    List<UnreliableDisk> disks = disks(BitmapKind.INTERNAL);
    HealthRig node = start(NodeConfig.of("n1"));
    node.succeed("assemble", "m", disks.get(0), disks.get(1));
    hang(disks.get(1));
    Future<Boolean> write = stalledWrite(node);
    assertCritical(node, disks.get(1));
    node.applyFallback(ProblemCode.DISK_UNRESPONSIVE, disks.get(1));
    assertThat(write.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();

    disks.get(0).failRequests();
    BlockDevice client = node.node().device("m");
    assertThatThrownBy(() -> client.read(0, ByteBuffer.allocate(4096)))
        .isInstanceOf(IOException.class);
    assertCritical(node, disks.get(0));

    disks.forEach(UnreliableDisk::recover);
    client.read(0, ByteBuffer.allocate(4096));
    // The read errors of the last copy make the remedy a new disk instead of a re-add.
    node.applyRemedy(ProblemCode.ARRAY_DEGRADED, disks.get(1));
    node.applyRemedy(ProblemCode.DISK_FAILED, disks.get(1));
    node.applyFallback(ProblemCode.DISK_ERRORS, disks.get(0));
    node.applyRemedy(ProblemCode.DISK_FAILED, disks.get(0));
    node.awaitHealthy();
  }

  @Test
  void aDiskThatIsNotReAddedAutomaticallyIsStillNamedAfterARestart() throws Exception {
    List<UnreliableDisk> disks = disks(BitmapKind.INTERNAL);
    HealthRig node =
        start(NodeConfig.of("n1").withScan(ScanConfig.NONE.withLast(directory.resolve("n1.json"))));
    node.succeed("assemble", "m", disks.get(0), disks.get(1));
    disks.get(1).failRequests();
    assertThat(write(node)).isTrue();
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() ->
            assertThat(node.awaitProblem(ProblemCode.ARRAY_DEGRADED, disks.get(1)).advice())
                .contains("not re-added automatically"));

    node.succeed("stop", "m");
    node.succeed("assemble", "m", disks.get(0), "--run");
    node.applyRemedy(
        ProblemCode.ARRAY_DEGRADED, disks.get(1) + " is out of service (it reported I/O errors)");
    node.awaitHealthy();
  }

  @Test
  void bothDisksAreWiped() throws Exception {
    List<Path> disks = CommandRig.disks(directory, BitmapKind.INTERNAL, "a", "b");
    HealthRig node = start(NodeConfig.of("n1"));
    node.succeed("assemble", "m", disks.get(0), disks.get(1));
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> {
          for (Path disk : disks) {
            NodeRig.overwrite(disk, 4096, "\0\0\0\0");
          }
          assertThatThrownBy(() -> write(node)).isInstanceOf(IOException.class);
        });
    assertCritical(node, directory);
    await().until(() -> node.run("status").out().startsWith("m : failed"));
  }

  @Test
  void allDisksAndZooKeeperHang() throws Exception {
    List<UnreliableDisk> disks = disks(BitmapKind.CLUSTERED);
    TcpProxy link = closeAfterTest(new TcpProxy(zookeeper()));
    HealthRig node =
        start(
            NodeConfig.of(ClusterConfig.of("c", "n1", link.connectString()).withoutFencing())
                .withTargets(portal()));
    node.succeed("assemble", "m", disks.get(0), disks.get(1));
    node.succeed("target", "create", TARGET, "--mode", "active-active");
    disks.forEach(this::hang);
    link.hold();
    var _ = stalledWrite(node);
    assertCritical(node, "ZooKeeper");
    assertStatusIsPrompt(node);
    assertThat(node.run("status").out())
        .contains("may be outdated")
        .doesNotContain("mirrorctl fail");
    assertThat(node.run("why").out()).doesNotContain("mirrorctl fail");
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> node.run("status").out().startsWith("m : halted"));
    assertStatusIsPrompt(node);

    disks.forEach(UnreliableDisk::recover);
    link.restore();
    node.awaitHealthy();
    assertThat(write(node)).isTrue();
  }

  /**
   * Asserts that the status command responds promptly. The median tolerates a pause of the machine,
   * but not a status command that waits for a timeout.
   */
  private static void assertStatusIsPrompt(HealthRig node) {
    long[] millis = new long[5];
    for (int i = 0; i < millis.length; i++) {
      long start = Env.system().millis();
      node.succeed("status");
      millis[i] = Env.system().millis() - start;
    }
    Arrays.sort(millis);
    assertThat(millis[millis.length / 2]).isLessThan(2_000);
  }

  private static TargetConfig portal() {
    return new TargetConfig(List.of(new Endpoint.Tcp("127.0.0.1", 0)), Optional.empty(), List.of());
  }

  private HealthRig head(String zookeeper, String name, List<Path> disks) throws Exception {
    HealthRig node =
        start(
            NodeConfig.of(ClusterConfig.of("c", name, zookeeper).withFence("false"))
                .withTargets(portal()));
    node.succeed("assemble", "m", disks.get(0), disks.get(1));
    return node;
  }

  @Test
  void aNodeReportsTheProblemsOfAnotherAndThenItsDeath() throws Exception {
    String zookeeper = zookeeper();
    List<Path> shared = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    HealthRig one = head(zookeeper, "n1", shared);
    HealthRig two = head(zookeeper, "n2", shared);
    one.succeed("target", "create", TARGET, "--mode", "active-active");
    await()
        .until(() -> one.node().execute(new NodeRequest.Targets()).getFirst().heads().size() == 2);

    List<NodeEvent> events = new CopyOnWriteArrayList<>();
    List.of(one, two).forEach(node -> resources.push(node.node().listen(events::add)));
    one.succeed("replace", "m", shared.get(1), "--with", one.emptyDisk(), "--wait");
    await()
        .untilAsserted(() ->
            assertThat(events)
                .filteredOn(EventKind.MEMBER_FAILED::matches)
                .extracting(NodeEvent::severity)
                .containsExactly(Severity.INFO, Severity.INFO));
    two.applyRemedy(ProblemCode.DISK_FAILED, "replaced");

    two.succeed(
        "assemble",
        "own",
        CommandRig.disks(directory, BitmapKind.INTERNAL, "x", "y").getFirst(),
        "--run");
    assertThat(one.awaitProblem(ProblemCode.ARRAY_DEGRADED, "own").nodes()).containsExactly("n2");
    one.succeed("status", "--test");

    two.node().kill();
    one.awaitProblem(ProblemCode.TAKEOVER_BLOCKED, "n2");
    assertCritical(one, "n2");
    one.applyRemedy(ProblemCode.TAKEOVER_BLOCKED, "n2");
    one.awaitProblem(ProblemCode.ISCSI_PATH_DOWN, "n2");
    one.succeed("ha", "forget", "n2");
    one.awaitHealthy();
  }

  @Test
  void aDeadNodeIsEjected() throws Exception {
    String zookeeper = zookeeper();
    HealthRig one = start(NodeConfig.of(ClusterConfig.of("c", "n1", zookeeper).withoutFencing()));
    start(NodeConfig.of(ClusterConfig.of("c", "n2", zookeeper).withoutFencing())).node().kill();
    one.applyFallback(ProblemCode.NODE_DOWN, "n2");
    one.awaitHealthy();
  }

  @Test
  void theLogDescribesAnIncidentAsTheManualShows() throws Exception {
    String zookeeper = zookeeper();
    List<String> lines = new CopyOnWriteArrayList<>();
    var appender =
        new AppenderBase<ILoggingEvent>() {
          @Override
          protected void append(ILoggingEvent event) {
            String line = "%-5s %s".formatted(event.getLevel(), event.getFormattedMessage());
            lines.add(
                line.replaceFirst("after \\d+ s", "after 55 s")
                    .replaceFirst("(?<=is down\\. ).*", "..."));
          }
        };
    appender.start();
    var logger = (Logger) LoggerFactory.getLogger(EventFeed.INCIDENT_LOG);
    Level before = logger.getLevel();
    logger.setLevel(Level.INFO);
    logger.addAppender(appender);
    resources.push(() -> {
      logger.detachAppender(appender);
      logger.setLevel(before);
    });
    List<String> shown =
        Manual.block("monitoring.md", "problem started")
            .lines()
            .map(line -> line.split(" ", 3)[2])
            .toList();

    start(NodeConfig.of(ClusterConfig.of("c", "n1", zookeeper).withoutFencing()));
    NodeConfig second = NodeConfig.of(ClusterConfig.of("c", "n2", zookeeper).withoutFencing());
    start(second).node().kill();
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> assertThat(lines).contains(shown.getFirst()));
    lines.clear();
    start(second);
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> assertThat(lines).containsAll(shown.subList(1, shown.size())));
  }

  @Test
  void aLunWhoseReservationsAreLostIsRenewed() throws Exception {
    String zookeeper = zookeeper();
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    HealthRig node = head(zookeeper, "n1", disks);
    node.succeed("target", "create", TARGET, "--mode", "active-standby");
    node.succeed("target", "map", TARGET, "m");
    node.node().close();
    ZooKeeper client = closeAfterTest(new ZooKeeper(zookeeper, 30_000, _ -> {}));
    client.addAuthInfo(
        "digest",
        Files.readString(directory.resolve("zk/mirrorctl-zookeeper.user")).strip().getBytes(UTF_8));
    ZKUtil.deleteRecursive(client, ClusterConfig.root("c") + "/luns");

    node = head(zookeeper, "n1", disks);
    node.applyRemedy(ProblemCode.LUN_UNAVAILABLE, "lost its reservations");
    node.awaitHealthy();
  }
}

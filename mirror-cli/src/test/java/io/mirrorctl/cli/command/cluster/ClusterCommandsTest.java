package io.mirrorctl.cli.command.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.CommandRig;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import org.awaitility.Awaitility;
import org.awaitility.core.ConditionFactory;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests the operator commands on two nodes that share a real ZooKeeper. */
class ClusterCommandsTest {
  @TempDir Path directory;
  private EmbeddedZooKeeper zookeeper;
  private CommandRig one;
  private CommandRig two;
  private List<Path> disks;

  @BeforeEach
  void start() throws IOException, InterruptedException, StoreException {
    zookeeper =
        EmbeddedZooKeeper.start(
            EmbeddedZooKeeper.Options.in(directory.resolve("zk")).withTick(Duration.ofSeconds(1)));
    one = CommandRig.start(zookeeper, directory, "n1");
    two = CommandRig.start(zookeeper, directory, "n2");
    eventually().until(() -> members(one).get("stage").asString().equals("STABLE"));
    disks = members(BitmapKind.CLUSTERED, "a", "b");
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

  private List<Path> members(BitmapKind kind, String... names) throws IOException {
    return CommandRig.disks(directory, kind, names);
  }

  private void assembleOnBoth() {
    one.succeed("assemble", "m", disks.get(0), disks.get(1));
    two.succeed("assemble", "m", disks.get(0), disks.get(1));
  }

  private static NbdDevice connect(CommandRig node) throws IOException {
    return NbdDevice.connect(
        NbdUri.parse(node.uri("m")),
        NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO),
        Env.system());
  }

  private static ByteBuffer random(long seed) {
    byte[] data = new byte[256 << 10];
    new SplittableRandom(seed).nextBytes(data);
    return ByteBuffer.wrap(data);
  }

  private static ByteBuffer read(CommandRig node) throws IOException {
    try (NbdDevice client = connect(node)) {
      ByteBuffer found = ByteBuffer.allocate(256 << 10);
      client.read(1 << 20, found);
      return found.flip();
    }
  }

  private static void write(CommandRig node, long seed) throws IOException {
    try (NbdDevice client = connect(node)) {
      client.write(1 << 20, random(seed), WriteOption.NONE);
    }
  }

  private static JsonNode members(CommandRig node) {
    return node.succeed("nodes", "--json").json();
  }

  private static List<String> names(CommandRig node) {
    return members(node).get("nodes").valueStream().map(n -> n.get("name").asString()).toList();
  }

  /** Returns the nodes that use the array, according to the given node. */
  private static List<String> slots(CommandRig node) {
    return node.succeed("detail", "m", "--json")
        .json()
        .get("slots")
        .valueStream()
        .map(slot -> slot.get("node").asString())
        .toList();
  }

  private static ConditionFactory eventually() {
    return Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .pollDelay(Duration.ZERO)
        .pollInterval(Duration.ofMillis(25));
  }

  /** Returns the counts of a node's ZooKeeper requests, excluding lease renewals. */
  private static List<Long> requestCounts(CommandRig node)
      throws IOException, InterruptedException {
    // The command itself would read the absent nodes from ZooKeeper.
    ClusterMembers.ZooKeeperUse use =
        new NodeClient(node.node().socket().orElseThrow())
            .call(new NodeRequest.Members())
            .zookeeper();
    return List.of(use.commits() - use.renewals(), use.reads());
  }

  private static void writeAndReadBlocks(CommandRig node, int first, int count) throws IOException {
    try (NbdDevice client = connect(node)) {
      ByteBuffer block = ByteBuffer.allocate(4096);
      for (int i = 0; i < count; i++) {
        long offset = (long) (first + i * 7 % 512) * 4096;
        client.write(offset, block.clear(), WriteOption.NONE);
        client.read(offset, block.clear());
      }
      client.flush();
    }
  }

  @Tag("slow")
  @Test
  void readsAndWritesSendNoRequestsToZooKeeper() throws IOException, InterruptedException {
    assembleOnBoth();
    write(one, 1);
    write(two, 2);
    names(one);

    // This may not hold immediately after the start, or after a busy machine has lost a connection.
    eventually()
        .untilAsserted(() -> {
          List<List<Long>> before = List.of(requestCounts(one), requestCounts(two));
          writeAndReadBlocks(one, 0, 512);
          writeAndReadBlocks(two, 256, 512);
          assertThat(List.of(requestCounts(one), requestCounts(two)))
              .as("commits, reads")
              .isEqualTo(before);
        });
    eventually().until(() -> members(one).get("zookeeper").get("renewals").asLong() > 0);
  }

  @Test
  void aWriteIsVisibleOnTheOtherNodeAndBothNodesAreListed() throws IOException {
    assertThat(one.node().readyLine()).endsWith(" zookeeper=" + zookeeper.connectString());
    assembleOnBoth();

    write(one, 1);
    assertThat(read(two)).isEqualTo(random(1));
    write(two, 2);
    assertThat(read(one)).isEqualTo(random(2));

    JsonNode members = members(two);
    assertThat(members.get("self").asString()).isEqualTo("n2");
    assertThat(members.get("epoch").asLong()).isEqualTo(2);
    JsonNode second = members.get("nodes").get(1);
    assertThat(second.get("name").asString()).isEqualTo("n2");
    assertThat(second.get("number").asInt()).isEqualTo(2);
    assertThat(second.get("state").asString()).isEqualTo("up");
    assertThat(second.get("slot").asInt()).isEqualTo(1);
    eventually().untilAsserted(() -> assertThat(slots(one)).containsExactly("n1", "n2"));
    assertThat(one.succeed("status").out()).contains("slots 0 n1, 1 n2");
  }

  /** Returns the output without the parts that change between runs. */
  private static String stableOutput(Cli.Run run) {
    return run.out().replaceAll("(?m)^ZooKeeper : .*$|\"zookeeper\"\\s*:\\s*\\{[^}]*}", "");
  }

  @Test
  void theNodesCommandAlsoWorksUnderItsFormerName() {
    assertThat(stableOutput(one.succeed("members")))
        .isEqualTo(stableOutput(one.succeed("nodes")))
        .contains("Cluster : c", "n2");
    assertThat(stableOutput(one.succeed("members", "--json")))
        .isEqualTo(stableOutput(one.succeed("nodes", "--json")))
        .contains("incarnation");
    assertThat(Cli.run("help").out()).contains("nodes  ").doesNotContain("members  ");
  }

  @Tag("slow")
  @Test
  void anEjectedNodeNotifiesItsClientsAndRejoinsAsANewIncarnation() throws Exception {
    assembleOnBoth();
    write(two, 3);
    long before = members(one).get("nodes").get(1).get("incarnation").asLong();
    List<String> reported = new CopyOnWriteArrayList<>();
    CompletableFuture<Void> listening = listen(two, reported);
    try (NbdDevice client = connect(two)) {
      assertThat(one.succeed("eject", "n2", "--dry-run").out())
          .contains("n2 (number 2, incarnation ", ", up) would be ejected", "nothing was changed");
      var reader = new FutureTask<Void>(() -> readForever(client));
      Thread.ofVirtual().start(reader);
      assertThat(one.succeed("eject", "n2").out()).contains("is ejected");

      assertThatThrownBy(reader::get).hasCauseInstanceOf(IOException.class);
    }
    eventually()
        .untilAsserted(() ->
            assertThat(reported).containsSubsequence("halted", "rejoined", "array-assembled"));
    eventually().until(() -> two.run("detail", "m").code() == 0);
    assertThat(read(two)).isEqualTo(random(3));
    assertThat(members(one).get("nodes").get(1).get("incarnation").asLong()).isGreaterThan(before);
    assertThat(listening).isNotDone();
  }

  private static Void readForever(NbdDevice client) throws IOException {
    while (true) {
      client.read(0, ByteBuffer.allocate(4096));
    }
  }

  /** Leaves the array running on no other node, with one disk missing. */
  private void loseArrayAndDisk(Path away) throws IOException {
    two.succeed("assemble", "m", disks.get(0), disks.get(1));
    write(two, 9);
    Files.move(disks.get(1), away);
    one.succeed("eject", "n2");
    eventually().until(() -> two.run("status").out().contains("path-lost"));
  }

  @Tag("slow")
  @Test
  void aLostArrayRestartsWhenItsMissingDiskReturns() throws IOException {
    Path away = directory.resolve("away");
    loseArrayAndDisk(away);
    eventually() // The node reports waits that last at least one second.
        .untilAsserted(() ->
            assertThat(two.succeed("why").out())
                .contains(disks.get(1).toString(), "assemble", "--run"));

    Files.move(away, disks.get(1));

    eventually().until(() -> two.run("detail", "m").code() == 0);
    assertThat(read(two)).isEqualTo(random(9));
  }

  @Tag("slow")
  @Test
  void aLostArrayCanBeStartedDegradedWithoutItsMissingDisk() throws IOException {
    loseArrayAndDisk(directory.resolve("away"));

    two.succeed("assemble", "m", disks.get(0), "--run");

    assertThat(two.succeed("status").out()).contains("degraded");
    assertThat(read(two)).isEqualTo(random(9));
  }

  private static CompletableFuture<Void> listen(CommandRig node, List<String> reported)
      throws InterruptedException {
    var begun = new CompletableFuture<Void>();
    CompletableFuture<Void> listening =
        CompletableFuture.runAsync(
            () -> {
              try {
                new NodeClient(node.node().socket().orElseThrow())
                    .call(
                        new NodeRequest.Monitor(),
                        NodeEvent.class,
                        event -> {
                          reported.add(event.event());
                          begun.complete(null);
                        });
              } catch (IOException | InterruptedException e) {
                throw new IllegalStateException(e);
              }
            },
            Env.system().io());
    // This event shows that the monitor is listening.
    eventually()
        .until(() -> {
          node.succeed("regroup");
          return begun.isDone();
        });
    return listening;
  }

  @Tag("slow")
  @Test
  void aStoppedArrayReleasesItsSlotAndTheOtherNodeContinues() throws IOException {
    assembleOnBoth();
    write(one, 4);

    one.succeed("stop", "m");

    assertThat(one.run("detail", "m").err()).contains("no array m");
    eventually().untilAsserted(() -> assertThat(slots(two)).containsExactly("n2"));
    assertThat(read(two)).isEqualTo(random(4));
    one.succeed("assemble", "m", disks.get(0), disks.get(1));
    assertThat(read(one)).isEqualTo(random(4));
  }

  @Test
  void anExclusiveOperationSucceedsImmediatelyAfterTheStopOnTheOtherNode() {
    assembleOnBoth();
    assertThat(one.run("grow", "m", "--logical-block-size", "4096").err())
        .contains("while other nodes are using the array", "n2; stop it there first");
    two.succeed("stop", "m");
    one.succeed("grow", "m", "--logical-block-size", "4096");
  }

  @Tag("slow")
  @Test
  void aNodeThatLeavesKeepsOnlyItsUnsharedArrays() throws IOException {
    assembleOnBoth();
    List<Path> own = members(BitmapKind.INTERNAL, "x", "y");
    two.succeed("assemble", "own", own.get(0), own.get(1));

    assertThat(two.succeed("leave").out()).contains("n2 has left cluster c");

    eventually().until(() -> names(one).equals(List.of("n1")));
    assertThat(two.succeed("status").out()).contains("own :").doesNotContain("m :");
    assertThat(members(two).get("state").asString()).contains("left");
    assertThat(two.run("assemble", "m", disks.get(0), disks.get(1)).err())
        .contains("has left cluster c");
  }

  @Test
  void aChangeThatWouldBreakAnAttachmentIsRefused() throws IOException {
    List<Path> own = members(BitmapKind.INTERNAL, "x", "y");
    one.succeed("assemble", "own", own.get(0), own.get(1));
    var host = new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
    var uri = NbdUri.parse(one.uri("own"));
    NbdDevice device = NbdDevice.attach(uri, NbdClientConfig.DEFAULT, host, false, Env.system());
    assertThat(device.description()).as("by which the host knows it again").contains(", UUID ");

    for (List<String> change :
        List.of(List.of("--bitmap", "clustered"), List.of("--logical-block-size", "4096"))) {
      Cli.Run refused = one.run("grow", "own", change.get(0), change.get(1));
      assertThat(refused.code()).isEqualTo(4);
      assertThat(refused.err())
          .contains("h1 has attached the array")
          .contains("first run mirrorctl detach own on that host");
    }
    device.detach();
    eventually().until(() -> one.run("grow", "own", "--bitmap", "clustered").code() == 0);
  }

  @Test
  void aNodeThatLeavesStillWaitsForTheDisksOfAnUnsharedArray() throws IOException {
    List<Path> own = members(BitmapKind.INTERNAL, "x", "y");
    two.succeed("assemble", "own", own.get(0), own.get(1));
    Path away = Files.move(own.get(1), own.get(1).resolveSibling("away"));
    assertThat(two.run("grow", "own", "--bitmap", "none").code()).isEqualTo(1);

    two.succeed("leave");

    Files.move(away, own.get(1));
    eventually().until(() -> two.succeed("status").out().contains("[UU]"));
  }

  @Test
  void aNodeWhoseHostShutsDownIsListedAsStoppingUntilItExits() throws IOException {
    assembleOnBoth();
    write(two, 7);

    assertThat(two.succeed("leave", "--shutdown").out()).contains("its host can be shut down");

    eventually()
        .until(() -> members(one).get("nodes").get(1).get("state").asString().equals("stopping"));
    assertThat(read(one)).isEqualTo(random(7));
    assertThat(one.succeed("regroup").out()).contains("the regroup has finished");
    two.succeed("leave", "--shutdown");
    assertThat(two.run("assemble", "m", disks.get(0), disks.get(1)).err()).contains("is stopping");
    two.close();
    eventually().until(() -> names(one).equals(List.of("n1")));
  }

  @Test
  void theChosenQuorumOwnerRemainsUntilItResigns() {
    JsonNode before = members(one);
    assertThat(before.get("stage").asString()).isEqualTo("STABLE");
    assertThat(before.get("cause").asString()).isEqualTo("node n2 joins");
    assertThat(before.get("quorum").get("owner").isNull()).isTrue();
    assertThat(before.get("quorum").get("arbitrationWinner").isNull()).isTrue();
    assertThat(before.get("clock").get("renewalMillis").asInt()).isEqualTo(1_500);
    assertThat(before.get("clock").get("leaseMillis").asInt()).isEqualTo(6_000);

    assertThat(one.succeed("quorum-owner", "n2").out()).contains("node n2 owns the quorum");

    assertThat(members(one).get("quorum").get("owner").asString()).isEqualTo("n2");
    assertThat(one.run("quorum-owner", "n1"))
        .satisfies(run -> assertThat(run.code()).isEqualTo(1))
        .satisfies(run -> assertThat(run.err()).contains("node n2 owns the quorum"));
    two.succeed("quorum-owner", "--none");
    assertThat(two.succeed("nodes").out()).contains("no owner");
    assertThat(one.run("quorum-owner").code()).isEqualTo(2);
    assertThat(one.run("regroup", "--unreachable", "n1").err())
        .contains("it cannot report itself as unreachable");
  }

  @Test
  void aNodeNameIsUniqueAndKeepsItsNumberPermanently() throws IOException, InterruptedException {
    assertThatThrownBy(() -> CommandRig.start(zookeeper, directory, "n1", "elsewhere"))
        .isInstanceOf(IOException.class)
        .hasMessageContaining("n1")
        .hasMessageContaining("is up");

    one.close();
    one = CommandRig.start(zookeeper, directory, "n1");

    JsonNode first = members(two).get("nodes").get(0);
    assertThat(first.get("name").asString()).isEqualTo("n1");
    assertThat(first.get("number").asInt()).isEqualTo(1);
    assertThat(first.get("incarnation").asLong()).isGreaterThan(2);
  }

  @Tag("slow")
  @Test
  void aNodeThatUsesAnotherZooKeeperIsRefusedWhileTheArrayIsInUse() throws Exception {
    one.succeed("assemble", "m", disks.get(0), disks.get(1));
    assertThat(Cli.run("examine", disks.get(0)).out())
        .contains("Claim of Slot 0 : held by node n1 of cluster c");
    EmbeddedZooKeeper.Options options = EmbeddedZooKeeper.Options.in(directory.resolve("zk2"));
    try (EmbeddedZooKeeper other = EmbeddedZooKeeper.start(options);
        CommandRig stranger = CommandRig.start(other, directory, "x1")) {
      assertThat(stranger.run("assemble", "m", disks.get(0), disks.get(1), "--force"))
          .satisfies(run -> assertThat(run.code()).isEqualTo(4))
          .satisfies(run -> assertThat(run.err()).contains("is in use by node n1 of cluster c"));
      one.succeed("stop", "m");
      JsonNode claims = Cli.run("examine", "--json", disks.get(1)).json().get("claims");
      assertThat(claims.get(0).get("state").asString()).isEqualTo("released");
      stranger.succeed("assemble", "m", disks.get(0), disks.get(1));
    }
  }

  @Test
  void operationsThatDoNotApplyToASharedArrayAreRefused() throws IOException {
    assembleOnBoth();

    two.succeed("stop", "m");
    assertThat(two.run("assemble", "m", disks.get(0), disks.get(1), "--readonly"))
        .satisfies(run -> assertThat(run.code()).isEqualTo(2))
        .satisfies(run -> assertThat(run.err()).contains("cannot be assembled read-only"));
    assertThat(one.run("eject", "n9").err()).contains("no node n9");
    assertThat(one.run("eject", "n9", "--dry-run").err()).contains("no node n9; it has n1");
    assertThat(one.run("eject", "n1", "--dry-run").err()).contains("cannot eject itself");
    assertThat(one.run("eject", "n1").err()).contains("cannot eject itself");
  }
}

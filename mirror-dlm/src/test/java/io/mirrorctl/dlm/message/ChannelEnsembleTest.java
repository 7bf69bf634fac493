package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.message.ClusterMessage.Abort;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.message.ClusterMessage.Proposal;
import io.mirrorctl.dlm.message.ClusterMessage.Remove;
import io.mirrorctl.dlm.message.FaultyStore.Fault;
import io.mirrorctl.dlm.zookeeper.ChildJvm;
import io.mirrorctl.dlm.zookeeper.ZooKeeperEnsemble;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.io.Writer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests broadcasts between nodes with real memberships on three real servers, with the sender, a
 * receiver or a joining node failing at every step of the exchange.
 */
@Tag("slow")
class ChannelEnsembleTest {
  private static final AtomicInteger ROOTS = new AtomicInteger();
  private static final Delivery DELIVERED = new Delivery.Delivered(DiskFailureReport.NONE);
  private static final Duration TIMEOUT = TestTimeout.AFTER;
  private static final int PARALLELISM = 12;

  /**
   * The sender's commits for a message to two receivers: the message, one request per receiver, and
   * the final commit.
   */
  private static final int COMMITS_OF_SENDER = 4;

  private static final int COMMITS_OF_JOINER = 2;

  /**
   * The reduced set of faults. For the servers, a kill before a commit is equivalent to a kill
   * after the previous commit.
   */
  private static final List<Fault> QUICK =
      List.of(Fault.KILL_AFTER, Fault.EXPIRE, Fault.LOSE_REQUEST, Fault.LOSE_ANSWER);

  private static final ClusterMessage PROPOSAL = new Remove(1);
  private static final ClusterMessage FACT = new ChangeCapacity(2);
  private static final ClusterMessage LAST = new ChangeCapacity(3);

  private static ZooKeeperEnsemble ensemble;

  @BeforeAll
  static void start(@TempDir Path directory) {
    ensemble = ZooKeeperEnsemble.start(directory);
  }

  @AfterAll
  static void stop() {
    ensemble.close();
  }

  /** The nodes of one cluster, each connected to a different server. */
  private static final class Nodes implements AutoCloseable {
    final List<ZooKeeperChannelNode> all = new ArrayList<>();
    final CommitLog log = new CommitLog();
    private final String root = "/channel-" + ROOTS.incrementAndGet();
    private final Duration limit;

    Nodes(Duration limit) {
      this.limit = limit;
    }

    ZooKeeperChannelNode node() {
      int number = all.size() + 1;
      var node =
          new ZooKeeperChannelNode(ensemble.connectString(number % 3), root, number, limit, log);
      all.add(node);
      return node;
    }

    /** Asserts that all live nodes have applied all messages in the same order. */
    void assertOneOrder(String where) {
      var order = new TotalOrder();
      all.forEach(node -> order.add(where + ": " + node, node.applied, node.sent));
      all.forEach(node -> order.assertNoneMissed(where + ": " + node, node.applied, node.sent));
      for (var node : all) {
        assertThat(node.bugs()).as(where).isEmpty();
      }
    }

    @Override
    public void close() {
      all.forEach(ZooKeeperChannelNode::close);
    }
  }

  private enum Role {
    SENDER,
    RECEIVER,
    JOINER
  }

  /** A fault that hits one node at one of its commits. */
  private record Failure(Role victim, Fault fault, int commit, List<ClusterMessage> messages) {
    @Override
    public String toString() {
      return "%s of the %s at its commit %d, messages %s"
          .formatted(fault, victim, commit, messages);
    }
  }

  private static Stream<Failure> failures(
      Role victim, List<Fault> faults, List<ClusterMessage> messages) {
    int commits =
        switch (victim) {
          case SENDER -> COMMITS_OF_SENDER * messages.size();
          case RECEIVER -> messages.size();
          case JOINER -> COMMITS_OF_JOINER;
        };
    return faults.stream()
        .flatMap(fault ->
            IntStream.rangeClosed(1, commits)
                .mapToObj(commit -> new Failure(victim, fault, commit, messages)));
  }

  private static Stream<Failure> failures(List<Fault> faults, List<ClusterMessage> messages) {
    return Stream.of(Role.values()).flatMap(victim -> failures(victim, faults, messages));
  }

  @Test
  void survivorsAgreeAndContinueAfterAFaultAtAnyStep() throws InterruptedException {
    run(failures(QUICK, List.of(PROPOSAL)));
  }

  @Tag("nightly")
  @Test
  void survivorsAgreeAndContinueAfterAFaultAtAnyStepOfTwoMessages() throws InterruptedException {
    List<Failure> all =
        Stream.concat(
                failures(List.of(Fault.values()), List.of(PROPOSAL, FACT)),
                failures(List.of(Fault.values()), List.of(FACT, PROPOSAL)))
            .toList();
    run(Shard.current().of(all).stream());
  }

  private static void run(Stream<Failure> failures) throws InterruptedException {
    try (var workers = Executors.newFixedThreadPool(PARALLELISM)) {
      List<Future<?>> running = new ArrayList<>();
      failures.forEach(failure -> running.add(workers.submit(() -> exchange(failure))));
      for (Future<?> each : running) {
        try {
          each.get();
        } catch (ExecutionException e) {
          workers.shutdownNow();
          throw new AssertionError(e.getCause());
        }
      }
    }
  }

  /**
   * Runs the exchange, and retries it if an overloaded machine caused another node to lose its
   * lease.
   */
  private static void exchange(Failure failure) {
    int tries = 5;
    while (!tryExchange(failure, tries == 1)) {
      tries--;
    }
  }

  private static boolean tryExchange(Failure failure, boolean lastTry) {
    try (var nodes = new Nodes(ZooKeeperChannelNode.LIMIT)) {
      try {
        exchange(nodes, failure);
        return true;
      } catch (ZooKeeperChannelNode.JoinFailedException | AssertionError e) {
        boolean busy =
            e instanceof ZooKeeperChannelNode.JoinFailedException
                || nodes.all.stream().anyMatch(ZooKeeperChannelNode::hasLapsed);
        if (lastTry || !busy) {
          throw e;
        }
        return false;
      }
    }
  }

  /** Runs the exchange with one sender and two receivers. */
  private static void exchange(Nodes nodes, Failure failure) {
    String where = failure.toString();
    var sender = nodes.node().joined();
    var receiver = nodes.node().joined();
    var other = nodes.node().joined();
    ZooKeeperChannelNode victim =
        switch (failure.victim()) {
          case SENDER -> sender;
          case RECEIVER -> receiver;
          case JOINER -> nodes.node().enter();
        };
    // This ensures that the sender's first commit is not rejected because of an outdated cached
    // record.
    sender.sendAndAwaitIdle(new ChangeCapacity(9));
    nodes.all.forEach(node -> node.applied.clear());
    long begin = nodes.log.last();
    victim.failAt(failure.commit(), failure.fault());
    var joining =
        failure.victim() == Role.JOINER
            ? victim.joinExchange()
            : CompletableFuture.<Void>completedFuture(null);
    var deliveries = failure.messages().stream().map(sender::send).toList();
    if (failure.fault().isDeath()) {
      await().atMost(TIMEOUT).until(() -> !victim.isAlive());
    }
    if (sender.isAlive()) {
      deliveries.forEach(delivery ->
          assertThat(ZooKeeperChannelNode.wait(delivery)).as(where).isEqualTo(DELIVERED));
    }
    if (victim.isAlive()) {
      ZooKeeperChannelNode.wait(joining);
    }
    if (failure.fault().isDeath()) {
      assertFollowsTable(nodes, begin, failure);
    }
    assertThat(ZooKeeperChannelNode.wait(other.send(LAST))).as(where).isEqualTo(DELIVERED);

    if (!failure.fault().isDeath()) {
      assertFollowsTable(nodes, begin, failure);
    }
    nodes.assertOneOrder(where);
    for (var node : nodes.all) {
      assertThat(node.isAlive())
          .as("%s: %s", where, node)
          .isEqualTo(node != victim || !failure.fault().isDeath());
    }
    assertReceived(failure, receiver, other);
  }

  private static List<ClusterMessage> received(ZooKeeperChannelNode node) {
    return node.applied.stream().map(Envelope::message).toList();
  }

  private static void assertReceived(
      Failure failure, ZooKeeperChannelNode receiver, ZooKeeperChannelNode other) {
    List<ClusterMessage> received = new ArrayList<>(received(other));
    if (failure.victim() != Role.SENDER || !failure.fault().isDeath()) {
      assertThat(received).as("%s", failure).isEqualTo(failure.messages());
    } else if (failure.fault() != Fault.EXPIRE) {
      boolean done = failure.fault() == Fault.KILL_AFTER;
      assertThat(received)
          .as("%s", failure)
          .isEqualTo(
              expectedFromDeadSender(failure, failure.commit() - (done ? 0 : 1), other.applied));
    }
    if (receiver.isAlive()) {
      received.add(LAST);
      assertThat(received(receiver)).as("%s", failure).isEqualTo(received);
    }
  }

  /**
   * Returns the messages received from a sender that died after the given number of commits. A
   * proposal is rolled back.
   */
  private static List<ClusterMessage> expectedFromDeadSender(
      Failure failure, int commits, List<Envelope> applied) {
    var messages = failure.messages();
    int complete = commits / COMMITS_OF_SENDER;
    var received = new ArrayList<>(messages.subList(0, complete));
    if (commits % COMMITS_OF_SENDER != 0) {
      assertThat(applied).as("%s", failure).hasSizeGreaterThan(complete);
      received.add(messages.get(complete));
      if (messages.get(complete) instanceof Proposal) {
        received.add(new Abort(applied.get(complete).sequence()));
      }
    }
    return received;
  }

  /**
   * Asserts that each message follows the documented table step by step, until a death interrupts
   * it.
   */
  private static void assertFollowsTable(Nodes nodes, long begin, Failure failure) {
    if (failure.victim() == Role.JOINER) {
      return;
    }
    var table = ExchangeTable.ofProduct().rows();
    var expected = new ArrayList<>(table);
    for (int i = 1; i < failure.messages().size(); i++) {
      // The last step is also the first step of the next message.
      expected.addAll(table.subList(1, table.size()));
    }
    // The last commits of an expired session are reported late.
    for (int receiver = 1; receiver <= 2; receiver++) {
      int slot = receiver;
      await()
          .atMost(TIMEOUT)
          .untilAsserted(() -> {
            var rows = nodes.log.rows(0, slot, begin);
            if (failure.fault().isDeath()) {
              assertThat(rows).as("%s", failure).isEqualTo(expected.subList(0, rows.size()));
            } else {
              // Other nodes send afterwards.
              assertThat(rows)
                  .as("%s", failure)
                  .startsWith(expected.toArray(ExchangeTable.Row[]::new));
            }
          });
    }
  }

  @Test
  void messagesOfConcurrentSendersAreTotallyOrdered() {
    try (var nodes = new Nodes(ZooKeeperChannelNode.LIMIT)) {
      for (int i = 0; i < 4; i++) {
        nodes.node().joined();
      }
      var deliveries = new ArrayList<CompletableFuture<Delivery>>();
      int each = 3;
      for (int i = 1; i <= each; i++) {
        for (var node : nodes.all) {
          deliveries.add(node.send(new ChangeCapacity(100 * i + node.number)));
        }
      }
      deliveries.forEach(
          delivery -> assertThat(ZooKeeperChannelNode.wait(delivery)).isEqualTo(DELIVERED));
      nodes.assertOneOrder("many senders");
      for (var node : nodes.all) {
        assertThat(node.applied).hasSize(3 * each);
        assertThat(node.isAlive()).isTrue();
      }
    }
  }

  @Test
  void anUnresponsiveReceiverIsEjectedFromTheClusterAndTheSenderContinues() {
    try (var nodes = new Nodes(Duration.ofSeconds(3))) {
      var sender = nodes.node().joined();
      var silent = nodes.node().joined();
      var other = nodes.node().joined();
      silent.answers = _ -> new CompletableFuture<>();

      assertThat(ZooKeeperChannelNode.wait(sender.send(new Remove(1)))).isEqualTo(DELIVERED);

      assertThat(received(other)).containsExactly(new Remove(1));
      assertThat(silent.applied).hasSize(1);
      await().atMost(TIMEOUT).until(() -> silent.haltReasons.size() == 2);
      assertThat(silent.haltReasons.getFirst()).startsWith("EJECTED").contains("node 1", "3000 ms");
      assertThat(silent.membership().lease().isValid()).isFalse();
      assertThat(ZooKeeperChannelNode.wait(other.send(new Remove(2)))).isEqualTo(DELIVERED);
      var again = nodes.node().joined();
      assertThat(ZooKeeperChannelNode.wait(sender.send(new Remove(3)))).isEqualTo(DELIVERED);
      assertThat(received(again)).containsExactly(new Remove(3));
      nodes.assertOneOrder("a silent receiver");
    }
  }

  @Test
  void aNodeThatJoinsDuringABroadcastReceivesOnlyLaterMessages() {
    try (var nodes = new Nodes(ZooKeeperChannelNode.LIMIT)) {
      var sender = nodes.node().joined();
      var slow = nodes.node().joined();
      var joiner = nodes.node().enter();
      var answer = new CompletableFuture<Answer>();
      slow.answers = _ -> answer;
      var delivery = sender.send(new Remove(1));
      await().atMost(TIMEOUT).until(() -> slow.applied.size() == 1);
      var joining = joiner.joinExchange();
      var late = nodes.node().enter();
      assertThat(joining).isNotDone();
      slow.answers = _ -> ZooKeeperChannelNode.ACCEPTED;
      answer.complete(new Answer.Accepted());

      assertThat(ZooKeeperChannelNode.wait(delivery)).isEqualTo(DELIVERED);
      ZooKeeperChannelNode.wait(joining);
      ZooKeeperChannelNode.wait(late.joinExchange());
      assertThat(ZooKeeperChannelNode.wait(slow.send(new Remove(2)))).isEqualTo(DELIVERED);
      for (var each : List.of(sender, joiner, late)) {
        assertThat(received(each)).containsExactly(new Remove(2));
      }
      nodes.assertOneOrder("a joiner");
    }
  }

  /** A node in a separate process. */
  private static final class Child implements AutoCloseable {
    private final ChildJvm process;
    private final List<String> output = new CopyOnWriteArrayList<>();

    Child(Nodes nodes, int number) {
      process =
          ChildJvm.start(
              ChannelChild.class,
              List.of("-Xmx64m"),
              ensemble.connectString(number % 3),
              nodes.root,
              Integer.toString(number));
      Thread.ofPlatform().daemon(true).start(() -> process.output().lines().forEach(output::add));
      awaitOutput("joined");
    }

    void awaitOutput(String what) {
      await().atMost(TIMEOUT).until(() -> output.stream().anyMatch(l -> l.startsWith("> " + what)));
    }

    void command(String line) {
      try {
        Writer writer = process.process().outputWriter();
        writer.write(line + "\n");
        writer.flush();
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }

    @Override
    public void close() {
      process.close();
    }
  }

  @Test
  void aMessageReachesAllNodesIfItsSenderIsKilledDuringTheBroadcast() {
    try (var nodes = new Nodes(ZooKeeperChannelNode.LIMIT)) {
      var quick = nodes.node().joined();
      var slow = nodes.node().joined();
      var answer = new CompletableFuture<Answer>();
      slow.answers = _ -> answer;
      try (var child = new Child(nodes, 3)) {
        child.command("7");
        await().atMost(TIMEOUT).until(() -> slow.applied.size() == 1);
        child.process.kill();
      }
      slow.answers = _ -> ZooKeeperChannelNode.ACCEPTED;
      answer.complete(new Answer.Accepted());

      assertThat(ZooKeeperChannelNode.wait(quick.send(PROPOSAL))).isEqualTo(DELIVERED);
      assertThat(received(slow)).containsExactly(new ChangeCapacity(7), PROPOSAL);
      assertThat(received(quick)).containsExactly(new ChangeCapacity(7));
      var begun = (Begun.Open) ZooKeeperChannelNode.wait(slow.channel().begin().outcome());
      assertThat(begun.transaction().interrupted()).isTrue();
      ZooKeeperChannelNode.wait(begun.transaction().end());
      nodes.assertOneOrder("a sender that was killed");
    }
  }

  @Test
  void aReceiverWhoseProcessIsKilledInMidExchangeIsWaitedForNoLongerThanItsLease() {
    try (var nodes = new Nodes(ZooKeeperChannelNode.LIMIT)) {
      var sender = nodes.node().joined();
      var other = nodes.node().joined();
      try (var child = new Child(nodes, 3)) {
        child.command("silent");
        child.awaitOutput("silent");
        var delivery = sender.send(FACT);
        child.awaitOutput("heard " + FACT);
        assertThat(delivery).isNotDone();
        child.process.kill();
        assertThat(ZooKeeperChannelNode.wait(delivery)).isEqualTo(DELIVERED);
      }
      var again = nodes.node().joined();
      assertThat(ZooKeeperChannelNode.wait(again.send(new ChangeCapacity(8)))).isEqualTo(DELIVERED);
      assertThat(received(other)).containsExactly(FACT, new ChangeCapacity(8));
      nodes.assertOneOrder("a receiver that was killed");
    }
  }
}

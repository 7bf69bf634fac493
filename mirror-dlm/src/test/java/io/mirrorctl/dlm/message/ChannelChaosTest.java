package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.message.ClusterMessage.NewDisk;
import io.mirrorctl.dlm.message.ClusterMessage.Proposal;
import io.mirrorctl.dlm.message.FaultyStore.Fault;
import io.mirrorctl.dlm.zookeeper.ZooKeeperEnsemble;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests real nodes that all send concurrently, while one node after another fails at some commit
 * and rejoins as a new incarnation. {@code -Dmessage.seconds=N} sets the duration.
 */
@Tag("slow")
class ChannelChaosTest {
  private static final Duration TIMEOUT = TestTimeout.AFTER;
  private static final int NODES = 4;
  private static final int LATEST_COMMIT = 12;

  @TempDir private Path directory;

  @Test
  void nodesAgreeWhicheverNodeFails() throws Exception {
    run(Duration.ofSeconds(Long.getLong("message.seconds", 10)));
  }

  @Tag("nightly")
  @Test
  void nodesAgreeWhicheverNodeFailsInALongRun() throws Exception {
    run(Duration.ofSeconds(Long.getLong("message.seconds", 900)));
  }

  /** One incarnation that sends messages continuously. */
  private static final class Sender {
    final ZooKeeperChannelNode node;
    final Set<ClusterMessage> delivered = ConcurrentHashMap.newKeySet();
    private final SplittableRandom random;
    private volatile boolean sending = true;
    private volatile boolean inFlight;

    Sender(ZooKeeperChannelNode node, SplittableRandom random) {
      this.node = node;
      this.random = random;
    }

    void keepSending() {
      if (!sending || !node.isAlive()) {
        return;
      }
      ClusterMessage message =
          random.nextBoolean()
              ? new ChangeCapacity(random.nextLong(1, Long.MAX_VALUE))
              : new NewDisk(new UUID(random.nextLong(), random.nextLong()), 1);
      inFlight = true;
      var _ =
          node.send(message)
              .thenAccept(delivery -> {
                if (delivery instanceof Delivery.Delivered) {
                  delivered.add(message);
                }
                inFlight = false;
                keepSending();
              });
    }

    boolean isDone() {
      return !inFlight || !node.isAlive();
    }
  }

  private void run(Duration time) throws Exception {
    long seed = Long.getLong("message.seed", System.nanoTime());
    var random = new SplittableRandom(seed);
    List<Sender> all = new ArrayList<>();
    var log = new CommitLog();
    try (var ensemble = ZooKeeperEnsemble.start(directory)) {
      var senders = new Sender[NODES];
      for (int i = 0; i < NODES; i++) {
        senders[i] = join(ensemble, i, log, random, all);
      }
      // Messages that a node sends while it is alone have no receivers.
      List.of(senders).forEach(Sender::keepSending);
      long end = System.nanoTime() + time.toNanos();
      var faults = Fault.values();
      while (System.nanoTime() < end) {
        TimeUnit.MILLISECONDS.sleep(random.nextInt(300));
        int index = random.nextInt(NODES);
        Sender victim = senders[index];
        Fault fault = faults[random.nextInt(faults.length)];
        victim.node.failAt(1 + random.nextInt(LATEST_COMMIT), fault);
        if (fault.isDeath()) {
          await().atMost(TIMEOUT).until(() -> !victim.node.isAlive());
          senders[index] = join(ensemble, index, log, random, all);
          senders[index].keepSending();
        }
      }
      for (Sender sender : all) {
        sender.sending = false;
      }
      await().atMost(TIMEOUT).until(() -> all.stream().allMatch(Sender::isDone));
      for (int i = 0; i < NODES; i++) {
        while (!canDeliver(senders[i], seed)) {
          senders[i] = join(ensemble, i, log, random, all);
        }
      }
      verify(seed, all);
    } finally {
      all.forEach(sender -> sender.node.close());
    }
  }

  /**
   * Returns whether the other nodes receive this sender's messages. A node that was disconnected
   * for too long may have been removed.
   */
  private static boolean canDeliver(Sender sender, long seed) {
    var delivery =
        ZooKeeperChannelNode.wait(sender.node.send(new ChangeCapacity(1 + sender.node.number)));
    boolean received = delivery instanceof Delivery.Delivered;
    assertThat(received || sender.node.mayEnd())
        .as(
            "seed %d: %s of node %d, which ends: %s",
            seed, delivery, sender.node.number, sender.node.haltReasons)
        .isTrue();
    return received;
  }

  private Sender join(
      ZooKeeperEnsemble ensemble,
      int index,
      CommitLog log,
      SplittableRandom random,
      List<Sender> all) {
    while (true) {
      var node =
          new ZooKeeperChannelNode(
              ensemble.connectString(index % 3),
              "/chaos",
              index + 1,
              ZooKeeperChannelNode.LIMIT,
              log);
      try {
        var sender = new Sender(node.joined(), random.split());
        all.add(sender);
        return sender;
      } catch (ZooKeeperChannelNode.JoinFailedException e) {
        node.close();
      }
    }
  }

  private static void verify(long seed, List<Sender> all) {
    var order = new TotalOrder();
    for (Sender sender : all) {
      order.add("seed %d".formatted(seed), sender.node.applied, sender.node.sent);
    }
    var received = new HashSet<>(order.messages());
    int delivered = 0;
    for (Sender sender : all) {
      order.assertNoneMissed("seed %d".formatted(seed), sender.node.applied, sender.node.sent);
      assertThat(received)
          .as("seed %d: received by at least one node", seed)
          .containsAll(sender.delivered);
      assertThat(sender.node.bugs()).as("seed %d", seed).isEmpty();
      assertThat(sender.node.isAlive() || sender.node.mayEnd())
          .as("seed %d: node %d ends: %s", seed, sender.node.number, sender.node.haltReasons)
          .isTrue();
      delivered += sender.delivered.size();
    }
    long proposals = order.messages().stream().filter(Proposal.class::isInstance).count();
    System.out.printf(
        "seed %d: %d messages (%d proposals), %d delivered, %d incarnations%n",
        seed, order.messages().size(), proposals, delivered, all.size());
    assertThat(delivered).as("seed %d", seed).isGreaterThan(NODES);
  }
}

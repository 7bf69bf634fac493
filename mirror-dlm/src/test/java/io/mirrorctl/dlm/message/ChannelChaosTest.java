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
  void allAgreeWhoeverFails() throws Exception {
    run(Duration.ofSeconds(Long.getLong("message.seconds", 10)));
  }

  @Tag("nightly")
  @Test
  void allAgreeWhoeverFailsForALongTime() throws Exception {
    run(Duration.ofSeconds(Long.getLong("message.seconds", 900)));
  }

  /** One incarnation that sends messages continuously. */
  private static final class Talker {
    final ZooKeeperChannelNode node;
    final Set<ClusterMessage> delivered = ConcurrentHashMap.newKeySet();
    private final SplittableRandom random;
    private volatile boolean talks = true;
    private volatile boolean waits;

    Talker(ZooKeeperChannelNode node, SplittableRandom random) {
      this.node = node;
      this.random = random;
    }

    void talk() {
      if (!talks || !node.isAlive()) {
        return;
      }
      ClusterMessage message =
          random.nextBoolean()
              ? new ChangeCapacity(random.nextLong(1, Long.MAX_VALUE))
              : new NewDisk(new UUID(random.nextLong(), random.nextLong()), 1);
      waits = true;
      var _ =
          node.send(message)
              .thenAccept(delivery -> {
                if (delivery instanceof Delivery.Delivered) {
                  delivered.add(message);
                }
                waits = false;
                talk();
              });
    }

    boolean isDone() {
      return !waits || !node.isAlive();
    }
  }

  private void run(Duration time) throws Exception {
    long seed = Long.getLong("message.seed", System.nanoTime());
    var random = new SplittableRandom(seed);
    List<Talker> all = new ArrayList<>();
    var log = new CommitLog();
    try (var ensemble = ZooKeeperEnsemble.start(directory)) {
      var talkers = new Talker[NODES];
      for (int i = 0; i < NODES; i++) {
        talkers[i] = join(ensemble, i, log, random, all);
      }
      // Messages that a node sends while it is alone have no receivers.
      List.of(talkers).forEach(Talker::talk);
      long end = System.nanoTime() + time.toNanos();
      var faults = Fault.values();
      while (System.nanoTime() < end) {
        TimeUnit.MILLISECONDS.sleep(random.nextInt(300));
        int place = random.nextInt(NODES);
        Talker victim = talkers[place];
        Fault fault = faults[random.nextInt(faults.length)];
        victim.node.failAt(1 + random.nextInt(LATEST_COMMIT), fault);
        if (fault.isDeath()) {
          await().atMost(TIMEOUT).until(() -> !victim.node.isAlive());
          talkers[place] = join(ensemble, place, log, random, all);
          talkers[place].talk();
        }
      }
      for (Talker talker : all) {
        talker.talks = false;
      }
      await().atMost(TIMEOUT).until(() -> all.stream().allMatch(Talker::isDone));
      for (int i = 0; i < NODES; i++) {
        while (!isHeard(talkers[i], seed)) {
          talkers[i] = join(ensemble, i, log, random, all);
        }
      }
      judge(seed, all);
    } finally {
      all.forEach(talker -> talker.node.close());
    }
  }

  /**
   * Returns whether the other nodes receive this sender's messages. A node that was disconnected for
   * too long may have been removed.
   */
  private static boolean isHeard(Talker talker, long seed) {
    var delivery =
        ZooKeeperChannelNode.wait(talker.node.send(new ChangeCapacity(1 + talker.node.number)));
    boolean heard = delivery instanceof Delivery.Delivered;
    assertThat(heard || talker.node.mayEnd())
        .as(
            "seed %d: %s of node %d, which ends: %s",
            seed, delivery, talker.node.number, talker.node.ends)
        .isTrue();
    return heard;
  }

  private Talker join(
      ZooKeeperEnsemble ensemble,
      int place,
      CommitLog log,
      SplittableRandom random,
      List<Talker> all) {
    while (true) {
      var node =
          new ZooKeeperChannelNode(
              ensemble.connectString(place % 3),
              "/chaos",
              place + 1,
              ZooKeeperChannelNode.LIMIT,
              log);
      try {
        var talker = new Talker(node.joined(), random.split());
        all.add(talker);
        return talker;
      } catch (ZooKeeperChannelNode.JoinFailedException e) {
        node.close();
      }
    }
  }

  private static void judge(long seed, List<Talker> all) {
    var order = new TotalOrder();
    for (Talker talker : all) {
      order.add("seed %d".formatted(seed), talker.node.applied, talker.node.sent);
    }
    var heard = new HashSet<>(order.messages());
    int delivered = 0;
    for (Talker talker : all) {
      order.assertNoneMissed("seed %d".formatted(seed), talker.node.applied, talker.node.sent);
      assertThat(heard).as("seed %d: heard by somebody", seed).containsAll(talker.delivered);
      assertThat(talker.node.bugs()).as("seed %d", seed).isEmpty();
      assertThat(talker.node.isAlive() || talker.node.mayEnd())
          .as("seed %d: node %d ends: %s", seed, talker.node.number, talker.node.ends)
          .isTrue();
      delivered += talker.delivered.size();
    }
    long proposals = order.messages().stream().filter(Proposal.class::isInstance).count();
    System.out.printf(
        "seed %d: %d messages (%d proposals), %d delivered, %d incarnations%n",
        seed, order.messages().size(), proposals, delivered, all.size());
    assertThat(delivered).as("seed %d", seed).isGreaterThan(NODES);
  }
}

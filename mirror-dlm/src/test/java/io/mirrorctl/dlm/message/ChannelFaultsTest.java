package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.message.ClusterMessage.Abort;
import io.mirrorctl.dlm.message.ClusterMessage.Change;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.message.ClusterMessage.Hold;
import io.mirrorctl.dlm.message.ClusterMessage.MetadataUpdated;
import io.mirrorctl.dlm.message.ClusterMessage.Proposal;
import io.mirrorctl.dlm.message.ClusterMessage.Remove;
import io.mirrorctl.dlm.message.ClusterMessage.Resume;
import io.mirrorctl.tiers.Shard;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * Tests the exchange with nodes that die, pause, join and leave at each of its steps. {@code
 * -Dmessage.seed=N} runs one seed.
 */
class ChannelFaultsTest {
  private static final int STEPS = 30;

  static List<Long> seeds(int count) {
    Long one = Long.getLong("message.seed");
    var seeds = new ArrayList<Long>();
    for (long seed = 0; seed < count; seed++) {
      seeds.add(one == null ? Seeds.first() + seed : one);
    }
    return one == null ? seeds : seeds.subList(0, 1);
  }

  /**
   * Runs an exchange with one sender, two receivers and two messages, one of which is a proposal.
   */
  private static ChannelTestCluster exchange(long seed, int step, int victim, boolean pause) {
    var world = new InMemoryChannelTestCluster(seed);
    for (int i = 0; i < 3; i++) {
      world.joined();
    }
    var changes = new AtomicInteger();
    world.onChange(() -> {
      if (changes.getAndIncrement() == step) {
        var node = world.nodes.get(victim);
        if (pause) {
          node.process.pause();
          world.simulation.after(Duration.ofSeconds(3), node.process::resume);
        } else {
          node.kill();
        }
      }
    });
    var sender = world.nodes.getFirst();
    var _ = sender.send(new Remove(1));
    var _ = sender.send(new ChangeCapacity(2));
    world.settle();
    return world;
  }

  /** R14. */
  @Tag("slow")
  @Test
  void aMessageReachesAllSurvivorsOrNoneAfterADeathAtAnyStep() {
    for (long seed : seeds(12)) {
      for (int step = 0; step < STEPS; step++) {
        for (int victim = 0; victim < 3; victim++) {
          ChannelTestCluster world = exchange(seed, step, victim, false);
          var applied = new HashSet<List<ClusterMessage>>();
          for (var node : world.alive()) {
            if (node.slot != 0) {
              applied.add(node.applied.stream().map(Envelope::message).toList());
            }
          }
          assertThat(applied)
              .as("seed %d, n%d killed at step %d", seed, victim, step)
              .hasSizeLessThan(2);
          for (var node : world.alive()) {
            assertThat(node.halts).as("seed %d, step %d", seed, step).isEmpty();
            assertEveryOrphanIsUndone(node.applied, victim == 0, "seed %d".formatted(seed));
          }
        }
      }
    }
  }

  /**
   * Asserts that an abort occurs only if the sender died, and directly follows the proposal that it
   * aborts.
   */
  private static void assertEveryOrphanIsUndone(
      List<Envelope> applied, boolean senderDied, String seed) {
    for (int i = 0; i < applied.size(); i++) {
      boolean last = i + 1 == applied.size();
      if (applied.get(i).message() instanceof Abort(int sequence)) {
        assertThat(senderDied).as(seed).isTrue();
        assertThat(applied.get(i - 1).sequence()).as(seed).isEqualTo(sequence);
        assertThat(applied.get(i - 1).message()).as(seed).isInstanceOf(Proposal.class);
      } else if (!last) {
        assertThat(applied.get(i).sequence() + 1).as(seed).isEqualTo(applied.get(i + 1).sequence());
      }
    }
  }

  @Tag("slow")
  @Test
  void aPauseAtAnyStepDelaysButChangesNothing() {
    for (long seed : seeds(8)) {
      for (int step = 0; step < STEPS; step++) {
        for (int victim = 0; victim < 3; victim++) {
          ChannelTestCluster world = exchange(seed, step, victim, true);
          for (var node : world.nodes.subList(1, 3)) {
            assertThat(node.applied)
                .as("seed %d, n%d paused at step %d", seed, victim, step)
                .extracting(Envelope::message)
                .containsExactly(new Remove(1), new ChangeCapacity(2));
          }
        }
      }
    }
  }

  @Test
  void aDeadNodesTransactionIsReportedAsInterruptedUntilItIsSettled() {
    for (long seed : seeds(50)) {
      var world = new InMemoryChannelTestCluster(seed);
      var holder = world.joined();
      var successor = world.joined();
      var other = world.joined();
      Transaction open = begin(world, holder);
      world.awaitResult(open.send(new Hold(Change.FAILED, 8, Bits256.of(1))));
      holder.kill();

      Transaction first = begin(world, successor);
      assertThat(first.interrupted()).as("seed %d", seed).isTrue();
      world.awaitResult(first.end());
      Transaction second = begin(world, other);
      assertThat(second.interrupted()).as("seed %d", seed).isTrue();
      world.awaitResult(second.send(new MetadataUpdated(9, 0)));
      second.settled();
      world.awaitResult(second.finish(new Resume(9)));

      assertThat(begin(world, successor).interrupted()).as("seed %d", seed).isFalse();
      assertThat(successor.applied)
          .extracting(Envelope::message)
          .containsExactly(
              new Hold(Change.FAILED, 8, Bits256.of(1)), new MetadataUpdated(9, 0), new Resume(9));
    }
  }

  private static Transaction begin(ChannelTestCluster world, ChannelTestCluster.Node node) {
    return ((Begun.Open) world.awaitResult(node.channel.begin().outcome())).transaction();
  }

  @Tag("slow")
  @Test
  void invariantsHoldUnderRandomFaults() {
    runRandomSchedules(seeds(Seeds.count(3000)));
  }

  @Test
  @Tag("nightly")
  void invariantsHoldUnderRandomFaultsInALongRun() {
    runRandomSchedules(Shard.current().of(seeds(300_000)));
  }

  private static void runRandomSchedules(List<Long> seeds) {
    for (long seed : seeds) {
      var world = new InMemoryChannelTestCluster(seed);
      var random = new SplittableRandom(seed);
      int first = 2 + random.nextInt(4);
      for (int i = 0; i < first; i++) {
        world.joined().answers = randomRefusals(random);
      }
      var numbers = new AtomicInteger();
      int events = 5 + random.nextInt(40);
      for (int i = 0; i < events; i++) {
        world.simulation.after(
            Duration.ofMillis(random.nextInt(300)),
            () -> performRandomAction(world, random, numbers));
      }
      world.simulation.run(Duration.ofMillis(301));
      world.nodes.forEach(node -> node.process.resume());
      world.settle();
      for (var node : world.nodes) {
        assertThat(node.halts).as("seed %d", seed).isEmpty();
      }
    }
  }

  static Function<Envelope, Answer> randomRefusals(SplittableRandom random) {
    return envelope ->
        envelope.message() instanceof Proposal && random.nextInt(6) == 0
            ? Answer.refused("no")
            : new Answer.Accepted();
  }

  static void performRandomAction(
      ChannelTestCluster world, SplittableRandom random, AtomicInteger numbers) {
    var alive = world.alive();
    if (alive.isEmpty()) {
      return;
    }
    var node = alive.get(random.nextInt(alive.size()));
    int number = numbers.incrementAndGet();
    switch (random.nextInt(16)) {
      case 0 -> {
        if (alive.size() > 1) {
          node.kill();
        }
      }
      case 1 -> {
        node.process.pause();
        world.simulation.after(Duration.ofMillis(random.nextInt(3000)), node.process::resume);
      }
      case 2, 3 -> {
        if (world.nodes.size() < 10 && !world.starting()) {
          var joiner = world.start();
          joiner.answers = randomRefusals(random);
          var _ = joiner.join().thenCompose(Transaction::end);
        }
      }
      case 4 -> {
        if (alive.size() > 2) {
          var _ = node.close();
        }
      }
      case 5, 6 -> {
        var _ =
            node.watched(node.channel.begin().outcome())
                .thenCompose(begun -> change(begun, number));
      }
      case 7 -> {
        var pending = node.channel.send(new ChangeCapacity(number));
        var _ = node.watched(pending.outcome());
        world.simulation.after(
            Duration.ofMillis(random.nextInt(20)),
            () -> node.process.loop().execute(pending::cancel));
      }
      case 8, 9, 10 -> {
        var _ = node.send(new Remove(number % 256));
      }
      default -> {
        var _ = node.send(new ChangeCapacity(number));
      }
    }
  }

  private static CompletableFuture<?> change(Begun begun, int number) {
    if (begun instanceof Begun.Open(var transaction)) {
      return transaction
          .send(new Hold(Change.REGROUPED, number, Bits256.NONE))
          .thenCompose(_ -> transaction.send(new MetadataUpdated(number, 0)))
          .thenCompose(_ -> transaction.finish(new Resume(number)));
    }
    return CompletableFuture.completedFuture(begun);
  }

  /**
   * A11: sender and receivers deadlock when they convert {@code message}, as in the first version
   * of md-cluster: down to CR, up to EX.
   */
  @Tag("slow")
  @Test
  void theDeadlockOfTheOriginalProtocolIsDetected() {
    var world = new InMemoryChannelTestCluster(1, ChannelFaultsTest::original);
    var sender = world.joined();
    var others = List.of(world.joined(), world.joined());

    assertThatThrownBy(
            () -> {
              var _ = sender.send(new ChangeCapacity(1));
              world.settle();
              for (var node : others) {
                assertThat(node.halts).isEmpty();
              }
            })
        .isInstanceOf(AssertionError.class);
    assertThat(others)
        .anySatisfy(node ->
            assertThat(node.halts).singleElement().asString().contains("deadlock", "message"));
  }

  private static BroadcastLockProtocol original(BroadcastChannelState state) {
    return new SharedAckExchange(state, new MessageLockModePair(LockMode.CR, LockMode.EX));
  }
}

package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.message.ClusterMessage.Abort;
import io.mirrorctl.dlm.message.ClusterMessage.Change;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.message.ClusterMessage.Hold;
import io.mirrorctl.dlm.message.ClusterMessage.Remove;
import io.mirrorctl.dlm.message.Delivery.Delivered;
import io.mirrorctl.dlm.message.Delivery.Refused;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient.CommitOutcome;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests deaths and lost responses at moments that random simulation rarely hits. */
class RareFailureTimingTest {
  /**
   * The number of the commit with which an initially idle sender releases the channel, after the
   * message and two acks. A rejected commit adds one.
   */
  private static final int RELEASE_COMMIT = 4;

  @Tag("slow")
  @Test
  void aDelayedReleaseDoesNotOverwriteTheMessageOfANextHolderThatDies() {
    for (long seed : ChannelFaultsTest.seeds(40)) {
      for (int refused = 0; refused < 3; refused++) {
        killNextHolderDuringRelease(seed, RELEASE_COMMIT + refused);
      }
    }
  }

  private static void killNextHolderDuringRelease(long seed, int lost) {
    var world = new StoreChannelTestCluster(seed);
    var first = world.joined();
    var next = world.joined();
    var third = world.joined();
    var published = new AtomicBoolean();
    world.servers.onCommit(done -> {
      if (isBy(world, next, done)
          && writes(done, "/locks/" + BroadcastProtocolLocks.MESSAGE)
          && !published.getAndSet(true)) {
        long late = world.simulation.random().nextLong(20_000_000);
        world.simulation.after(Duration.ofNanos(late), next::kill);
      } else if (next.process.isKilled() && isBy(world, third, done) && writes(done, "/view")) {
        // Otherwise the third node would complete the message immediately.
        third.process.pause();
        world.simulation.after(Duration.ofSeconds(4), third.process::resume);
      }
    });

    world.members.get(first.slot).store.dropResponse(lost, CommitOutcome.DONE);
    var one = first.send(new ChangeCapacity(1));
    world.simulation.runUntil(first.channel::holdsToken, Duration.ofSeconds(5));
    var _ = next.send(new ChangeCapacity(2));
    world.awaitResult(one);
    var three = first.send(new ChangeCapacity(3));

    assertThat(world.awaitResult(three)).as("seed %d", seed).isInstanceOf(Delivered.class);
    world.settle();
    assertThat(published).as("seed %d", seed).isTrue();
  }

  private static boolean isBy(
      StoreChannelTestCluster world, ChannelTestCluster.Node node, SimulatedZooKeeper.Commit done) {
    return done.session() == world.members.get(node.slot).store.sessionId();
  }

  private static boolean writes(SimulatedZooKeeper.Commit done, String what) {
    return done.ops().stream()
        .anyMatch(op -> op instanceof StoreOp.Put && op.path().endsWith(what));
  }

  @Test
  void aProposalReportedAsDeliveredIsNotAborted() {
    for (long seed : ChannelFaultsTest.seeds(20)) {
      var world = new StoreChannelTestCluster(seed);
      var sender = world.joined();
      var receiver = world.joined();
      world.joined();
      world.members.get(sender.slot).store.dropResponse(RELEASE_COMMIT, CommitOutcome.NOT_DONE);
      var delivered = sender.send(new Remove(1)).thenRun(sender::kill);

      world.awaitResult(delivered);
      world.settle();

      assertThat(receiver.applied)
          .as("seed %d", seed)
          .extracting(Envelope::message)
          .contains(new Remove(1))
          .noneMatch(Abort.class::isInstance);
    }
  }

  @Test
  void aRefusalArrivesEvenIfTheReceiverClosesImmediately() {
    for (long seed : ChannelFaultsTest.seeds(20)) {
      var world = new StoreChannelTestCluster(seed);
      var sender = world.joined();
      var refusing = world.joined();
      refusing.answers =
          _ -> {
            sender.process.pause();
            world.simulation.after(Duration.ofSeconds(1), sender.process::resume);
            return Answer.refused("no");
          };
      var sent = sender.send(new Remove(1));
      world.simulation.runUntil(() -> !sender.process.isRunning(), Duration.ofSeconds(5));
      world.simulation.run(Duration.ofMillis(200));
      var _ = refusing.close();

      assertThat(world.awaitResult(sent)).as("seed %d", seed).isEqualTo(new Refused(1, "no"));
      world.settle();
    }
  }

  @Test
  void aReceiverGetsTheNextMessageAfterASpuriousNotification() {
    for (long seed : ChannelFaultsTest.seeds(20)) {
      var world = new StoreChannelTestCluster(seed);
      var sender = world.joined();
      var receiver = world.joined();
      var dying = world.start();
      convert(world, world.members.get(dying.slot).lockspace.lock(BroadcastProtocolLocks.MESSAGE));
      dying.kill();
      world.simulation.run(Duration.ofSeconds(20));
      var foreign = world.start();
      Lock ack = world.members.get(foreign.slot).lockspace.lock(receiver.channel.ownAck());
      var _ = ack.convert(LockMode.EX);
      world.simulation.run(Duration.ofSeconds(1));
      ack.cancel();
      world.simulation.run(Duration.ofSeconds(1));
      world.awaitResult(ack.unlock());
      foreign.kill();
      world.simulation.run(Duration.ofSeconds(20));

      assertThat(world.awaitResult(sender.send(new ChangeCapacity(1))))
          .isInstanceOf(Delivered.class);
      assertThat(sender.ejected).as("seed %d", seed).isEmpty();
      world.settle();
    }
  }

  @Test
  void aNodeThatHasClosedButNotLeftIsAssumedToHaveMissedWrites() {
    var world = new StoreChannelTestCluster(1);
    var sender = world.joined();
    var leaver = world.joined();
    var hold = new Hold(Change.OTHER, 8, Bits256.NONE);
    world.awaitResult(leaver.close());

    assertThat(world.awaitResult(sender.send(hold)))
        .isEqualTo(new Delivered(new DiskFailureReport(Bits256.NONE, true)));
    assertThat(world.awaitResult(sender.send(new ChangeCapacity(1))))
        .isEqualTo(new Delivered(DiskFailureReport.NONE));
    world.awaitResult(
        world.members.get(leaver.slot).lockspace.leave(Lockspace.Leaving.NEEDS_TAKEOVER));
    world.simulation.run(Duration.ofSeconds(1));
    assertThat(world.awaitResult(sender.send(hold)))
        .isEqualTo(new Delivered(DiskFailureReport.NONE));
  }

  private static void convert(ChannelTestCluster world, Lock lock) {
    world.awaitResult(lock.convert(LockMode.EX));
  }
}

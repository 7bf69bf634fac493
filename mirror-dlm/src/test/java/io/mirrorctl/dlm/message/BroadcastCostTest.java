package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.store.StoreCounts;
import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Counts the commits that a broadcast costs. */
class BroadcastCostTest {

  private static StoreCounts counts(StoreChannelTestCluster world, ChannelTestCluster.Node node) {
    return world.members.get(node.slot).store.counts();
  }

  /**
   * A broadcast consists of the message, one request per receiver (all concurrent), one response
   * per receiver, and a final commit. The sender therefore waits for three sequential commits,
   * regardless of the number of receivers.
   */
  @ParameterizedTest
  @ValueSource(ints = {1, 3, 7, 15})
  void aBroadcastToNReceiversCostsEachOneCommitAndTheSenderNPlusTwo(int receivers) {
    var world = new StoreChannelTestCluster(1);
    var sender = world.joined();
    for (int i = 0; i < receivers; i++) {
      world.joined();
    }
    world.awaitResult(sender.send(new ChangeCapacity(1)));
    world.settle();
    List<StoreCounts> before = world.nodes.stream().map(node -> counts(world, node)).toList();

    world.awaitResult(sender.send(new ChangeCapacity(2)));
    world.settle();

    for (var node : world.nodes) {
      StoreCounts then = before.get(node.slot);
      StoreCounts now = counts(world, node);
      assertThat(now.commits() - then.commits())
          .as("commits of n%d", node.slot)
          .isEqualTo(node == sender ? receivers + 2 : 1);
      assertThat(now.reads() - then.reads())
          .as("reads of n%d", node.slot)
          .isLessThanOrEqualTo(node == sender ? receivers : 3);
    }
  }

  @ParameterizedTest
  @ValueSource(ints = {2, 16})
  void idleMembersCauseNoTraffic(int members) {
    var world = new StoreChannelTestCluster(2);
    for (int i = 0; i < members; i++) {
      world.joined();
    }
    world.settle();
    StoreCounts before = world.servers.counts();

    world.settle();

    assertThat(world.servers.counts()).isEqualTo(before);
  }
}

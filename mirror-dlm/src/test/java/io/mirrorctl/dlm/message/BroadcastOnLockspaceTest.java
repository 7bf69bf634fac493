package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

class BroadcastOnLockspaceTest extends BroadcastContract {
  @Override
  ChannelTestCluster newCluster(long seed) {
    return new StoreChannelTestCluster(seed);
  }

  @Override
  ExchangeTable table() {
    return ExchangeTable.ofProduct();
  }

  @Override
  void assertWaits(ChannelTestCluster world, ChannelTestCluster.Node receiver) {
    assertThat(world.mode(receiver.slot, receiver.channel.ownAck())).isEqualTo("NL->CR");
  }
}

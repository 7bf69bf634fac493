package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

class BroadcastChannelTest extends BroadcastContract {
  @Override
  ChannelTestCluster newCluster(long seed) {
    return new InMemoryChannelTestCluster(seed);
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

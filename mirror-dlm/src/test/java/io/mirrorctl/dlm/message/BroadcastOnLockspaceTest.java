package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

class BroadcastOnLockspaceTest extends BroadcastContract {
  @Override
  ChannelWorld world(long seed) {
    return new StoreWorld(seed);
  }

  @Override
  ExchangeTable table() {
    return ExchangeTable.ofProduct();
  }

  @Override
  void assertWaits(ChannelWorld world, ChannelWorld.Node receiver) {
    assertThat(world.mode(receiver.slot, receiver.channel.ownAck())).isEqualTo("NL->CR");
  }
}

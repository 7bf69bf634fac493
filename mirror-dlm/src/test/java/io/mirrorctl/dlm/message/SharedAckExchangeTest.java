package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

class SharedAckExchangeTest extends BroadcastContract {
  @Override
  ChannelTestCluster newCluster(long seed) {
    return new InMemoryChannelTestCluster(
        seed, state -> new SharedAckExchange(state, MessageLockModePair.DEADLOCK_FREE));
  }

  @Override
  ExchangeTable table() {
    return ExchangeTable.withOneAck();
  }

  @Override
  void assertWaits(ChannelTestCluster world, ChannelTestCluster.Node receiver) {
    assertThat(world.mode(receiver.slot, BroadcastProtocolLocks.MESSAGE)).isEqualTo("CR->PR");
  }
}

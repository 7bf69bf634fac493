package io.mirrorctl.dlm.message;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Function;

/** A test cluster whose nodes use {@link InMemoryExchangeLocks}. */
final class InMemoryChannelTestCluster extends ChannelTestCluster {
  final InMemoryExchangeLocks locks = new InMemoryExchangeLocks(simulation);
  private final Function<BroadcastChannelState, BroadcastLockProtocol> exchange;
  private final Map<Integer, InMemoryExchangeLocks.Member> members = new HashMap<>();

  InMemoryChannelTestCluster(long seed) {
    this(seed, PerReceiverAckExchange::new);
  }

  InMemoryChannelTestCluster(
      long seed, Function<BroadcastChannelState, BroadcastLockProtocol> exchange) {
    super(seed);
    this.exchange = exchange;
  }

  @Override
  BroadcastChannel open(Node node) {
    var member = locks.join(node.process, node.slot);
    members.put(node.slot, member);
    var channel = new BroadcastChannel(member, node.process.loop(), TIMEOUT, node, exchange);
    member.listen(channel);
    return channel;
  }

  @Override
  String mode(int slot, String resource) {
    return locks.mode(slot, resource);
  }

  @Override
  boolean isMember(int slot) {
    return locks.slots().contains(slot);
  }

  @Override
  void died(Node node) {
    // The delay may be zero, so that the other nodes have not yet been notified of the node's last
    // action.
    Duration lease =
        simulation.random().nextBoolean()
            ? Duration.ofSeconds(2)
            : Duration.ofNanos(simulation.random().nextLong(6_000_000));
    simulation.after(lease, () -> locks.purge(node.slot));
  }

  @Override
  void onChange(Runnable task) {
    locks.onChange(task);
  }
}

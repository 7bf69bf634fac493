package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.Lockspace;
import java.time.Duration;

/**
 * A factory for channels with alternative exchange protocols, for comparison with the production
 * protocol in measurements.
 */
public final class AlternativeExchanges {
  private AlternativeExchanges() {}

  /** Returns a channel with one ack lock for all receivers, as in md-cluster. */
  public static BroadcastChannel sharedAck(
      Lockspace lockspace, Loop loop, Duration limit, ChannelListener listener) {
    var locks = new LockspaceMessagingLocks(lockspace);
    var channel =
        new BroadcastChannel(
            locks,
            loop,
            limit,
            listener,
            state -> new SharedAckExchange(state, MessageLockModePair.DEADLOCK_FREE));
    locks.open(channel.ownAck(), channel::onAckRequested);
    return channel;
  }
}

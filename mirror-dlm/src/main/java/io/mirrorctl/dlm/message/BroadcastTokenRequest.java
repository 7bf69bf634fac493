package io.mirrorctl.dlm.message;

import java.util.concurrent.CompletableFuture;

/**
 * A request by this node to use the {@code token} lock, which serializes senders. The request stays
 * active until this node releases the {@code token} lock.
 */
sealed interface BroadcastTokenRequest
    permits BroadcastTokenRequest.SingleMessage,
        BroadcastTokenRequest.RecoveryCheck,
        DefaultBroadcastTransaction {

  /** Reports that the request will not be executed. */
  void reject(String reason);

  /** Reports that the channel stopped while the request was being executed. */
  void onChannelStopped(String reason);

  /** A request to send one message. */
  record SingleMessage(ClusterMessage message, CompletableFuture<Delivery> delivery)
      implements BroadcastTokenRequest {
    @Override
    public void reject(String reason) {
      delivery.complete(new Delivery.NotSent(reason));
    }

    @Override
    public void onChannelStopped(String reason) {
      delivery.complete(new Delivery.Lost(reason));
    }
  }

  /**
   * A request that only checks whether a dead sender has left a partly delivered message. The
   * request sends no message of its own.
   */
  record RecoveryCheck() implements BroadcastTokenRequest {
    @Override
    public void reject(String reason) {}

    @Override
    public void onChannelStopped(String reason) {}
  }
}

package io.mirrorctl.dlm.message;

import java.util.concurrent.CompletableFuture;

/**
 * A request by this node to use the {@code token} lock, which serializes senders. It lasts until the node releases that lock.
 */
sealed interface BroadcastTokenRequest
    permits BroadcastTokenRequest.Single,
        BroadcastTokenRequest.Inspection,
        DefaultBroadcastTransaction {

  /** Reports that the request will not be executed. */
  void notBegun(String reason);

  /** Reports that the channel stopped while the request was being executed. */
  void lost(String reason);

  /** A request to send one message. */
  record Single(ClusterMessage message, CompletableFuture<Delivery> delivery)
      implements BroadcastTokenRequest {
    @Override
    public void notBegun(String reason) {
      delivery.complete(new Delivery.NotSent(reason));
    }

    @Override
    public void lost(String reason) {
      delivery.complete(new Delivery.Lost(reason));
    }
  }

  /**
   * A request that only checks whether a dead sender has left a partly delivered message. The
   * request sends no message of its own.
   */
  record Inspection() implements BroadcastTokenRequest {
    @Override
    public void notBegun(String reason) {}

    @Override
    public void lost(String reason) {}
  }
}

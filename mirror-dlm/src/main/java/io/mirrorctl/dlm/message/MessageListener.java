package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.Api;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/** A listener that applies the messages of other nodes. It is called on the event loop. */
@Api
@FunctionalInterface
public interface MessageListener {
  /**
   * Applies a message from another node, or refuses a proposal that this node cannot accept. The
   * sender waits until the returned future has completed on every receiver. If the future never
   * completes, this node is ejected. A {@link ClusterMessage.Fact} is a message that must be
   * applied. This node halts if the listener refuses such a message or if the future fails. For a
   * proposal, a failed future counts as a refusal.
   *
   * <p>Each message is delivered once and in the same order on all nodes. A message is delivered
   * only after the previous one has been applied. No message is delivered while this node has a
   * transaction open.
   */
  CompletableFuture<Answer> receive(Envelope envelope);

  /**
   * Returns a listener that applies each message immediately, without waiting, and never refuses a
   * message.
   */
  static MessageListener applying(Consumer<Envelope> action) {
    return envelope -> {
      action.accept(envelope);
      return CompletableFuture.completedFuture(new Answer.Accepted());
    };
  }
}

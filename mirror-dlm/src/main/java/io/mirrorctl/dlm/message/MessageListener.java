package io.mirrorctl.dlm.message;

import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * A listener that applies the messages of other nodes. The listener is called on the event loop.
 */
@FunctionalInterface
public interface MessageListener {
  /**
   * Applies a message from another node, or refuses a proposal. The sender continues when the
   * future has completed on every receiver. This node is ejected if its future does not complete.
   * This node halts if it refuses a {@link ClusterMessage.Fact} or if the future for a fact fails.
   * If the future for a proposal fails, the proposal is refused.
   *
   * <p>Each message is delivered once and in the same order on all nodes. The channel never
   * delivers a message before the previous one has been applied, or during a transaction of this
   * node.
   */
  CompletableFuture<Answer> receive(Envelope envelope);

  /**
   * Returns a listener that applies each message immediately, without waiting, and refuses none.
   */
  static MessageListener applying(Consumer<Envelope> action) {
    return envelope -> {
      action.accept(envelope);
      return CompletableFuture.completedFuture(new Answer.Accepted());
    };
  }
}

package io.mirrorctl.dlm.message;

import java.util.concurrent.CompletableFuture;

/**
 * A sequence of messages from one node that is not interleaved with messages from other nodes,
 * because the node holds the token throughout. Only one message may be in flight at a time. Sending
 * another message concurrently, or after the end of the transaction, fails with {@link
 * IllegalStateException}. Methods may be called from any thread; futures complete on the event
 * loop.
 */
public interface Transaction {
  /**
   * Returns whether a node died during its transaction and no node has called {@link #settled}
   * since. In that case, the dead node's transaction may be incomplete.
   */
  boolean interrupted();

  /** Records that the incomplete work of an earlier transaction has been resolved. */
  void settled();

  /**
   * Broadcasts a message. The future completes when all members have applied the message, or when a
   * refused proposal has been undone.
   */
  CompletableFuture<Delivery> send(ClusterMessage message);

  /**
   * Broadcasts the last message and ends the transaction. This method is equivalent to {@link
   * #send} followed by {@link #end}, but saves one commit.
   */
  CompletableFuture<Delivery> finish(ClusterMessage message);

  /** Releases the token once the message in flight, if any, has completed. */
  CompletableFuture<Void> end();
}

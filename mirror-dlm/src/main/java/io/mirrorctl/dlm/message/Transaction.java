package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.Api;
import java.util.concurrent.CompletableFuture;

/**
 * A sequence of messages that one node sends without any messages from other nodes in between. The
 * node holds the {@code token} lock, which serializes senders, for the whole transaction. Only one
 * message can be in flight at a time. A send fails with {@link IllegalStateException} if another
 * message is in flight or the transaction has ended. Methods may be called from any thread; futures
 * complete on the event loop.
 */
@Api
public interface Transaction {
  /**
   * Returns whether a dead node might have left an earlier transaction incomplete. The result stays
   * true until any node calls {@link #settled}.
   */
  boolean interrupted();

  /** Records that this node has cleaned up after a transaction that a dead node left incomplete. */
  void settled();

  /**
   * Broadcasts a message. The future completes when all members have applied the message. If a
   * member refuses a proposed change, the future completes once that change has been undone.
   */
  CompletableFuture<Delivery> send(ClusterMessage message);

  /**
   * Broadcasts the last message and ends the transaction. This method is equivalent to {@link
   * #send} followed by {@link #end}, but saves one commit.
   */
  CompletableFuture<Delivery> finish(ClusterMessage message);

  /**
   * Ends the transaction by releasing the {@code token} lock. If a message is in flight, the lock
   * is released after that message has completed.
   */
  CompletableFuture<Void> end();
}

package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;

/** The outcome of sending a message. */
@Api
public sealed interface Delivery {

  /**
   * Every member of the lockspace has applied the message or has left the lockspace. The receivers
   * undo a proposed change if the sender dies before making it final. Outside a transaction, the
   * sender has already made the change final by releasing the {@code token} lock. Inside a
   * transaction, the change becomes final with the next message or at the end of the transaction.
   *
   * @param losses the disk failures that receivers reported in their answers to a {@link
   *     ClusterMessage.Hold}
   */
  record Delivered(@Internal DiskFailureReport losses) implements Delivery {}

  /**
   * A member refused the proposal. All receivers have already undone the proposal, and the sender
   * must undo it locally.
   *
   * @param slot the slot of the first member that refused
   */
  record Refused(int slot, String reason) implements Delivery {}

  /**
   * No node has seen or will see the message, because the request was cancelled or the channel is
   * closed.
   */
  record NotSent(String reason) implements Delivery {}

  /**
   * This node dropped out of the lockspace before all members had answered. If any member has
   * received the message, all members will receive it. If the message proposes a change, the
   * members normally undo that change. However, the change is final if this node had already
   * released the {@code token} lock and only the confirmation of the release was lost.
   */
  record Lost(String reason) implements Delivery {}
}

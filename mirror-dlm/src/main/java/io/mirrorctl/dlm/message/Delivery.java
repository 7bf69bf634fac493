package io.mirrorctl.dlm.message;

/** The outcome of sending a message. */
public sealed interface Delivery {

  /**
   * Every member of the lockspace has applied the message or has left the lockspace. A proposal is
   * already final if the sender released the {@code token} lock after sending the proposal. Within
   * a transaction, a proposal becomes final with the next message or when the transaction ends. If
   * the sender dies before a proposal is final, the proposal is undone.
   *
   * @param losses the disk failures that receivers reported in their answers to a {@link
   *     ClusterMessage.Hold}
   */
  record Delivered(MemberFailureReport losses) implements Delivery {}

  /**
   * A member refused the proposal. All receivers have already undone the proposal, and the sender
   * must undo it locally.
   *
   * @param slot the slot of the first member that refused
   */
  record Refused(int slot, String reason) implements Delivery {}

  /**
   * No node has seen or will see the message, because the message was cancelled or the channel is
   * closed.
   */
  record NotSent(String reason) implements Delivery {}

  /**
   * This node's participation in the lockspace ended before all members had answered. If any member
   * has received the message, all members will receive it. If the message proposes a change, the
   * members normally undo that change. However, the change stays in effect if the sender had
   * already released the {@code token} lock and merely missed the confirmation.
   */
  record Lost(String reason) implements Delivery {}
}

package io.mirrorctl.dlm.message;

/** The outcome of sending a message. */
public sealed interface Delivery {

  /**
   * Every member of the lockspace has applied the message or has left the lockspace. A proposal is
   * already final if the sender released the token after it. Within a transaction, a proposal
   * becomes final with the next message or when the transaction ends. The proposal is undone if the
   * sender dies before it is final.
   *
   * @param losses the failures that the receivers of a {@link ClusterMessage.DiskOperationGate}
   *     reported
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
   * has received the message, all members will receive it. A proposal is then undone, unless the
   * sender had already released the token and only missed the confirmation.
   */
  record Lost(String reason) implements Delivery {}
}

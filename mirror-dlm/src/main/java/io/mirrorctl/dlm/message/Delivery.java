package io.mirrorctl.dlm.message;

/** The outcome of sending a message. */
public sealed interface Delivery {

  /**
   * Every member of the lockspace has applied the message or is gone. A proposal that was the
   * sender's last message under the token is final, because the token has been released. Within a
   * transaction, a proposal becomes final with the next message or with the end of the transaction;
   * it is undone if the sender dies before then.
   *
   * @param losses the failures that the receivers of a {@link ClusterMessage.Hold} reported
   */
  record Delivered(MemberReport losses) implements Delivery {}

  /**
   * A member refused the proposal. All receivers have already undone it; the sender must undo it
   * locally.
   *
   * @param slot the slot of the first member that refused
   */
  record Refused(int slot, String reason) implements Delivery {}

  /**
   * No node has seen the message or will see it, because it was cancelled or the channel is closed.
   */
  record NotSent(String reason) implements Delivery {}

  /**
   * This node's participation in the lockspace ended before all members had answered. If any member
   * saw the message, all members will. A proposal is then undone, unless only the response to the
   * release of the token is missing.
   */
  record Lost(String reason) implements Delivery {}
}

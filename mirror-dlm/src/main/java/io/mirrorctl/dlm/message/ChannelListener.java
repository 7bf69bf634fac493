package io.mirrorctl.dlm.message;

/**
 * The callbacks through which a channel delivers messages and requests ejections and halts. All
 * callbacks run on the event loop. {@link BroadcastChannelWiring} provides an implementation that
 * forwards ejections and halts to the membership.
 */
public interface ChannelListener extends MessageListener {
  /**
   * Requests the ejection of a member that does not answer or cannot apply a mandatory message
   * ({@link ClusterMessage.Fact}). This method is called repeatedly while the member does not
   * answer. The sender waits until the member is out of the lockspace.
   */
  void eject(int slot, String reason);

  /**
   * Reports that this node cannot stay consistent with the others. The node must stop its I/O and
   * leave as if it had died. No further callbacks follow.
   */
  void halt(String reason);
}

package io.mirrorctl.dlm.message;

/**
 * The callbacks that a broadcast channel uses to deliver messages, to request a member's ejection
 * and to halt this node. All callbacks run on the event loop. {@link BroadcastChannelWiring}
 * provides an implementation that forwards ejection and halt requests to the cluster membership.
 */
public interface ChannelListener extends MessageListener {
  /**
   * Requests the ejection of a member that does not answer a message, or that cannot apply a
   * mandatory message (a {@link ClusterMessage.Fact}). The channel calls this method repeatedly as
   * long as the member does not answer. The node that sent the message waits until the member has
   * been removed from the lockspace.
   */
  void eject(int slot, String reason);

  /**
   * Reports that this node cannot stay consistent with the other nodes. The node must stop its I/O
   * and leave as if it had died. No further callbacks follow.
   */
  void halt(String reason);
}

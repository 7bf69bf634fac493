package io.mirrorctl.node.targets;

/**
 * Hears what operators should know of initiators. The two arguments form a sentence; after a flood,
 * "8 more" stands in place of the initiator's name.
 *
 * <p>Threading: any thread; must not block.
 */
public interface LoginReport {

  /** An initiator was not let in. */
  void refused(String initiator, String message);

  /** A session has ended without a logout. */
  void lost(String initiator, String message);
}

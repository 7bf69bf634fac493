package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/**
 * An agent that stops a presumably dead node from writing, for example by powering the node off.
 * The agent does not rely on the node's lease.
 */
@Api
@FunctionalInterface
public interface FenceAgent {

  /** The result of a fencing attempt. */
  sealed interface Answer {
    /** The node has been fenced and can no longer write. */
    record Fenced() implements Answer {}

    /**
     * The fence is not confirmed, and the agent will be called again later. The diagnostics show
     * the reason.
     */
    record NotYet(String reason) implements Answer {}
  }

  /**
   * Fences the given node (the victim), or reports whether it is already fenced. This method is
   * called on the event loop, with at most one call in progress per victim. The returned stage may
   * be completed on any thread. An exception means that the victim is not fenced yet. Several
   * members may call their agents for the same victim.
   */
  CompletionStage<Answer> fence(Incarnation victim);

  /**
   * Returns whether this object is only a placeholder for a node that has no fence agent. If the
   * cluster requires fencing, the success that the placeholder reports does not count as
   * confirmation of a fence.
   */
  default boolean isNone() {
    return false;
  }

  /**
   * Returns the placeholder for a node without a fence agent. A node without an agent declares a
   * peer dead when the peer's lease has expired. If the cluster requires fencing, the agent of
   * another node must also confirm the fence.
   */
  static FenceAgent none() {
    return new FenceAgent() {
      @Override
      public CompletionStage<Answer> fence(Incarnation victim) {
        return CompletableFuture.completedFuture(new Answer.Fenced());
      }

      @Override
      public boolean isNone() {
        return true;
      }
    };
  }
}

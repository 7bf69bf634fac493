package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/**
 * A tie-breaker that decides whether this node keeps running. It is consulted when no more than
 * half of the previous cluster members survive, or when two survivors report each other as
 * unreachable.
 */
@Api
@FunctionalInterface
public interface Arbiter {

  /**
   * The state of the cluster on which the arbiter bases its decision.
   *
   * @param survivors the members of the next view, including this node
   * @param dead the missing nodes
   * @param accused the survivors that other nodes reported as unreachable before this question was
   *     asked
   */
  record Question(
      Incarnation self,
      Set<Incarnation> survivors,
      Set<Incarnation> dead,
      Set<Incarnation> accused,
      long epoch) {}

  /**
   * Decides whether this node wins the arbitration. If the arbiters of several nodes return true,
   * the first node to record its result in the view becomes the winner. The quorum owner, if there
   * is one, gets a head start. A losing node halts if it is cut off from the winner. If no node
   * wins, all nodes halt.
   *
   * <p>This method is called on the event loop, and the result may be completed on any thread. An
   * exception means that this node loses. If further failures occur in the cluster before the
   * arbiter has answered, this method is called again immediately, and the result of the earlier
   * call is ignored.
   */
  CompletionStage<Boolean> decide(Question question);

  /** Returns whether this arbiter is only a placeholder that lets every node win. */
  default boolean isNone() {
    return false;
  }

  /**
   * Returns an arbiter that approves every node, so that the first node to answer wins. This policy
   * is safe because only one group of ZooKeeper servers can have a majority. Every node that still
   * has a session is connected to that same group.
   */
  static Arbiter zooKeeperMajority() {
    return new Arbiter() {
      @Override
      public CompletionStage<Boolean> decide(Question question) {
        return CompletableFuture.completedFuture(true);
      }

      @Override
      public boolean isNone() {
        return true;
      }
    };
  }
}

package io.mirrorctl.dlm.member;

import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/**
 * A tie-breaker that decides whether this node keeps running. The arbiter is consulted when half or
 * less of the previous view survives, and when two survivors each report the other as unreachable.
 */
@FunctionalInterface
public interface Arbiter {

  /**
   * The situation that the arbiter has to decide.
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
   * the first of these nodes becomes the winner. If all nodes lose, they all halt. A node that
   * loses halts if it and the winner cannot reach each other.
   *
   * <p>This method is called on the event loop, and the result may be completed on any thread. An
   * exception means that this node loses. If further failures occur before a question is answered,
   * the next question is asked immediately, and the answer to the earlier question is ignored.
   */
  CompletionStage<Boolean> decide(Question question);

  /** Returns whether this arbiter is only a placeholder that lets every node win. */
  default boolean isNone() {
    return false;
  }

  /**
   * Returns an arbiter that lets every node win, so that the first node to answer becomes the
   * winner. This policy is safe because a node that still has a session can reach the majority of
   * the ZooKeeper servers, and there is only one such majority.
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

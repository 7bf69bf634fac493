package io.mirrorctl.dlm.member;

import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/**
 * Decides for this node when half or less of the previous view survives, and when two survivors
 * face each other, each reporting the other as unreachable.
 */
@FunctionalInterface
public interface Arbiter {

  /**
   * The case at hand.
   *
   * @param survivors members of the view to come, this node among them
   * @param dead the missing nodes
   * @param accused survivors that others reported as unreachable before this question
   */
  record Question(
      Incarnation self,
      Set<Incarnation> survivors,
      Set<Incarnation> dead,
      Set<Incarnation> accused,
      long epoch) {}

  /**
   * Whether this node wins. The first that does is the winner; if all lose, all halt; one that
   * loses halts if it and the winner cannot reach each other.
   *
   * <p>Called on the loop; the answer may come on any thread. An exception counts as a no. If more
   * is lost meanwhile, the next question comes before the answer to this one, which does not count
   * any more.
   */
  CompletionStage<Boolean> decide(Question question);

  /** Whether there is none in truth, as it says yes whatever has happened. */
  default boolean isNone() {
    return false;
  }

  /**
   * Everybody wins, and the first becomes the winner: a node that still has a session has the
   * majority of the ZooKeeper servers on its side, and there is only one such majority.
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

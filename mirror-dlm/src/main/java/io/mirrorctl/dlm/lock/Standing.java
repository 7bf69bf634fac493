package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.StoreOp;
import java.util.Optional;
import java.util.Set;

/**
 * The information that the lock manager needs about this node's cluster membership. The membership
 * layer provides this interface to the node's lockspaces. One instance represents one incarnation.
 */
public interface Standing {
  /** Returns the node's configured, permanent number. */
  int node();

  /**
   * Returns this node's incarnation number. Each node that joins the cluster gets a higher number
   * than any before it, so a number is never reused.
   */
  long incarnation();

  /**
   * Returns the store operation that verifies this node's membership. Every commit that changes a
   * lock record includes this check. The check fails once this incarnation has been ejected or has
   * ended.
   */
  StoreOp.Check check();

  /**
   * Returns the incarnations in this node's latest view of the cluster. An incarnation that has
   * been removed from the view can no longer affect the cluster: it has either left, or its lease
   * has certainly expired (invariant I4).
   */
  Set<Long> view();

  /**
   * Returns the incarnation number that the next node to join will get, according to {@link #view}.
   * An incarnation with this number or a higher one is absent from the view only because it joined
   * after the view was created. Its absence does not mean that it has left.
   */
  long nextIncarnation();

  /**
   * Returns whether the given node incarnation has left the cluster and can no longer affect the
   * other nodes. Once true, the result stays true.
   */
  default boolean isGone(long incarnation) {
    return incarnation < nextIncarnation() && !view().contains(incarnation);
  }

  /**
   * Returns whether this node's lease is currently valid. While the lease is invalid, other nodes
   * might have acquired this node's locks.
   */
  default boolean hasLease() {
    return true;
  }

  /**
   * Returns the reason why this incarnation has ended, or empty if it is still running. Once the
   * incarnation has ended, {@link #check} can fail.
   */
  default Optional<String> end() {
    return Optional.empty();
  }

  /**
   * Called when {@link #check} finds that this node is no longer in the cluster. The node's
   * incarnation has therefore ended, and the node halts.
   *
   * @param found a description of the evidence, which is included in the halt message
   */
  void membershipRevoked(String found);

  /**
   * Reports that this node has dropped out of a lockspace but is still in the cluster. This call
   * halts the node, because other nodes cannot purge the locks of a node that is still in the
   * cluster.
   */
  default void lockspaceFailed(String why) {}
}

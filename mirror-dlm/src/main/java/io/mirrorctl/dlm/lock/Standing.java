package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.StoreOp;
import java.util.Optional;
import java.util.Set;

/**
 * The information about this node's cluster membership that the lock manager needs. The membership
 * layer provides this interface to the node's lockspaces. One instance represents one incarnation.
 */
public interface Standing {
  /** Returns the node's configured, permanent number. */
  int node();

  /**
   * Returns the incarnation number, which increases whenever any node joins the cluster and is
   * never reused.
   */
  long incarnation();

  /**
   * Returns the store operation that verifies this node's membership. Every commit that changes a
   * lock record includes this check. The check fails once this incarnation has been ejected or has
   * ended.
   */
  StoreOp.Check check();

  /**
   * Returns the incarnations in this node's latest view of the cluster. An incarnation that is
   * missing from the view can no longer do any harm, because it has left or its lease has certainly
   * expired (invariant I4).
   */
  Set<Long> view();

  /**
   * Returns the next unassigned incarnation number, as of the cluster view that {@link #view}
   * returns. An incarnation at or above this number is not a former member; it joined after the
   * view was created.
   */
  long nextIncarnation();

  /**
   * Returns whether the given incarnation is a former member that can no longer do any harm. Once
   * true, the result stays true.
   */
  default boolean isGone(long incarnation) {
    return incarnation < nextIncarnation() && !view().contains(incarnation);
  }

  /**
   * Returns whether this node's lease is currently valid. While the lease is invalid, other nodes
   * may have acquired this node's locks.
   */
  default boolean hasLease() {
    return true;
  }

  /**
   * Returns the path of a capability entry in the store. The entry shows that the given incarnation
   * supports the deletion and recreation of lock records. The entry exists only as long as the
   * incarnation's session does. Returns empty if the path cannot be determined.
   */
  default Optional<String> awareness(int node, long incarnation) {
    return Optional.empty();
  }

  /**
   * Returns the reason why this incarnation has ended, or empty if it is still running. Once the
   * incarnation has ended, {@link #check} may fail.
   */
  default Optional<String> end() {
    return Optional.empty();
  }

  /**
   * Reports that {@link #check} has failed, which means that this incarnation has ended and the
   * node halts.
   *
   * @param found a description of the evidence, for the message
   */
  void membershipRevoked(String found);

  /**
   * Reports that this node has dropped out of a lockspace although its incarnation has not ended.
   * This call halts the node, because the node's locks in that lockspace cannot be purged until its
   * incarnation ends.
   */
  default void lockspaceFailed(String why) {}
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.StoreOp;
import java.util.Optional;
import java.util.Set;

/**
 * This node's cluster membership, as far as its locks depend on it. The membership layer provides
 * this interface to the node's lockspaces. One instance represents one incarnation.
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
   * Returns the check that is part of every commit that changes a lock record. It succeeds only
   * while this incarnation has neither been ejected nor ended.
   */
  StoreOp.Check check();

  /**
   * Returns the incarnations in the cluster's view as this node knows it. A missing incarnation can
   * no longer do any harm, because it has left or its lease has certainly expired (invariant I4).
   */
  Set<Long> view();

  /**
   * Returns the lowest incarnation that had not been assigned in the cluster view that {@link
   * #view} reflects. An incarnation at or above it belongs to a node that has joined since, not to
   * a former member.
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
   * Returns whether this node's lease is currently valid. While it is not, other nodes may have
   * acquired this node's locks.
   */
  default boolean hasLease() {
    return true;
  }

  /**
   * Returns the path of an entry that exists while the given incarnation has its session, provided
   * that the incarnation supports the deletion and recreation of lock records. Returns empty if
   * that cannot be determined.
   */
  default Optional<String> awareness(int node, long incarnation) {
    return Optional.empty();
  }

  /**
   * Returns the reason why this incarnation has ended, if it has. From then on, {@link #check} may
   * fail.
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
  void overturned(String found);

  /**
   * Reports that this node has dropped out of a lockspace although its incarnation has not ended.
   * The node halts, because only then are its locks in that lockspace purged.
   */
  default void lockspaceFailed(String why) {}
}

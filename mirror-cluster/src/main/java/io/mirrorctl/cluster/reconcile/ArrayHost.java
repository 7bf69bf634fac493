package io.mirrorctl.cluster.reconcile;

import java.io.IOException;
import java.util.List;

/**
 * The operations on disks, clients and the cluster that an {@link ArrayReconciler} needs. A host
 * executes starts and stops, but never decides when they happen.
 *
 * <p>Threading: any thread, and every method may block. Calls for different arrays are concurrent.
 * For one name, the calls that assemble, offer, withdraw and close the array never overlap.
 *
 * @param <A> the type of a started array
 */
public interface ArrayHost<A extends StartedArray> {
  /** The reason why an array is closed. */
  enum CloseCause {
    /** An operator has stopped or forgotten the array, perhaps to use its disks elsewhere. */
    OPERATOR,
    /** The array cannot be used for now, and will be restarted. */
    OFFLINE,
    /** The node is stopping, or is leaving its cluster. */
    SHUTDOWN
  }

  /**
   * Returns the disks from which an automatic start assembles the array. This method changes
   * nothing, so commands do not wait for it.
   *
   * @throws IOException if no disk is found or, for a restart, if a required disk is unreadable
   */
  List<String> findDisks(DesiredArray array) throws IOException;

  /** Returns whether two lists have a disk in common, under any of its names. */
  boolean haveCommonDisk(List<String> first, List<String> second);

  /**
   * Publishes this node's record of the array's in-sync disks, so that the cluster can prove which
   * disks are current. Returns false if {@link #proveCurrentDisks} is not worth calling.
   */
  boolean voteOnCurrentDisks(DesiredArray array) throws IOException;

  /**
   * Returns whether the cluster, or the node of an unshared array, knows any current disk. The
   * assembly repeats the proof while no other node can change the array.
   *
   * @throws IOException if there is no proof of which disks are current
   */
  boolean proveCurrentDisks(DesiredArray array) throws IOException;

  /** Assembles an array, which clients cannot reach yet. */
  A assemble(DesiredArray array, List<String> disks, StartPermission permission) throws IOException;

  /** Makes an array available to clients. If this method throws, it has closed the array. */
  void offer(A array);

  /** Throws if clients depend on the array, so that an operator must not stop it. */
  void checkUnused(A array) throws IOException;

  /** Completes the requests of the array's clients, and disconnects the clients. */
  void withdraw(A array) throws InterruptedException;

  /** Closes an array and its disks, even if this method throws. */
  void close(A array, CloseCause cause) throws IOException;

  /** Returns whether the node's current incarnation is a member of its cluster. */
  boolean isClusterMember();

  /**
   * Called after an array has started, failed to start automatically, gone offline or stopped. An
   * array that no longer runs has been closed.
   */
  void onStateChanged(String name, ArrayState<A> before, ArrayState<A> after);

  /** Called after an operator has stopped or forgotten an array that was waiting or offline. */
  void onStartCancelled(DesiredArray array);
}

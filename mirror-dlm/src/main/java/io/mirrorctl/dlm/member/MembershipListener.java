package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/**
 * A listener through which an application receives the events of a node's cluster membership. The
 * listener is called on the membership's event loop and must not block. A callback must run slow
 * work on another thread, and is allowed to complete the returned {@code CompletionStage} from any
 * thread. Every member of the cluster receives the same events in the same order. During a regroup,
 * all members complete each stage before any member enters the next.
 *
 * <p>If a callback throws an exception or its {@code CompletionStage} fails, the node halts with
 * {@link HaltCode#CALLBACK_FAILED}. However, the failure is ignored if the regroup has restarted
 * since the callback began ({@link #regroupRestarted}). A node is ejected if it takes too long to
 * complete a stage of a regroup.
 */
@Api
public interface MembershipListener {

  /** Called when a node has joined the cluster. */
  default void nodeUp(Incarnation node, long epoch) {}

  /**
   * Called when a node is down.
   *
   * @param clean true if the node left cleanly, false if it died or was ejected
   */
  default void nodeDown(Incarnation node, boolean clean, long epoch) {}

  /**
   * Reports all nodes that one membership change removed. This call follows the individual {@link
   * #nodeDown} calls.
   */
  default void nodesDown(Set<Incarnation> nodes, long epoch) {}

  /**
   * Called when a member is dead and its lease has expired, but the member has not been fenced. The
   * cluster does not act on the death until a fence agent confirms the fence or an operator ejects
   * the member with {@link Membership.Vouch#FENCED}. This method is called once for each such
   * member. The call can come before this node has finished joining.
   */
  default void unfenced(Incarnation node, String why) {}

  /**
   * Pauses all I/O, so that no further requests are submitted.
   *
   * @return a stage that completes when every submitted request has either completed or can do no
   *     harm by completing later
   */
  default CompletionStage<Void> holdIo(HoldCause cause) {
    return CompletableFuture.completedFuture(null);
  }

  /** Resumes I/O. Called when there is no longer any reason to keep I/O paused. */
  default CompletionStage<Void> resumeIo() {
    return CompletableFuture.completedFuture(null);
  }

  /**
   * Performs the first phase of message cleanup: stops accepting messages from the dead nodes.
   *
   * @param dead the nodes that went down without leaving cleanly; may be empty
   */
  default CompletionStage<Void> cleanUpFirst(Set<Incarnation> dead, long epoch) {
    return CompletableFuture.completedFuture(null);
  }

  /**
   * Ends all operations that are waiting for the dead nodes. This is the second phase of the
   * message cleanup after a node's death. Called after every member has completed the first phase.
   */
  default CompletionStage<Void> cleanUpSecond(Set<Incarnation> dead, long epoch) {
    return CompletableFuture.completedFuture(null);
  }

  /**
   * Lets the surviving nodes resolve the operations that dead nodes left unfinished. I/O is still
   * paused, but this callback is allowed to write to shared disks. The callback therefore runs only
   * after all other nodes have stopped writing under earlier membership views. If two nodes could
   * write concurrently, they might write different superblocks with the same event count.
   */
  default CompletionStage<Void> settle(ClusterInfo cluster) {
    return CompletableFuture.completedFuture(null);
  }

  /**
   * Called when a regroup (the protocol by which the nodes agree on the membership) has restarted
   * with the given epoch. A regroup restarts when a node joins or goes down, and then repeats all
   * its stages. This method is called only if a stage callback is running on this node or has just
   * finished. The stage callbacks are {@link #holdIo}, {@link #cleanUpFirst}, {@link
   * #cleanUpSecond}, {@link #settle} and {@link #resumeIo}.
   *
   * <p>A stage callback that is still running might be waiting for a member that has died. The
   * listener must complete any waiting callback immediately, because the next stage cannot begin
   * until that callback has completed. The callback can complete normally or exceptionally; a
   * failure is ignored.
   */
  default void regroupRestarted(long epoch) {}

  /**
   * Called when this incarnation has halted. The node has lost its locks and must not write
   * anything more. This is the last call to the listener.
   *
   * @return a stage that completes when all I/O has completed. If the session is still alive when
   *     the stage completes, the node leaves immediately, and the other nodes need not wait for its
   *     lease to expire
   */
  default CompletionStage<Void> halted(HaltCode code, String text) {
    return CompletableFuture.completedFuture(null);
  }

  /** Called when the join has failed. This is the last call to the listener. */
  default void joinFailed(JoinResult result) {}
}

package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * One node's membership in a cluster, for a single incarnation. Each instance can join only once.
 * To rejoin after leaving or halting, the node needs a new instance with a new session.
 *
 * <p>Threading: all methods may be called from any thread. All work runs, and all futures complete,
 * on the event loop that was supplied at creation. Callbacks on the returned futures must therefore
 * not block.
 *
 * <p>An operation that changes the cluster always acts on current state. The operation sees every
 * cluster event that preceded the call, even if this node has not been notified of the event yet.
 *
 * <p>Outcomes are returned as values ({@link ServiceResult}, {@link JoinResult}, {@link
 * QuorumResult}); no future completes exceptionally. If the ZooKeeper servers are not responding,
 * new operations return {@link ServiceResult.Transient}. Operations that are already in progress
 * wait until the servers respond or the incarnation ends, whichever happens first.
 */
@Api
public interface Membership extends AutoCloseable {

  /** Specifies whether an operation may wait for a membership change (regroup) to finish. */
  enum Wait {
    /**
     * The result is delayed until any membership change (regroup) in progress has finished, and
     * reflects the state after that change.
     */
    FOR_REGROUP,
    /**
     * The operation does not wait for a membership change (regroup) to finish, so its result
     * reflects the current state.
     */
    NO
  }

  /** Specifies whether an operator confirms that an ejected node can no longer write. */
  enum Vouch {
    /**
     * The operator confirms that the node is fenced, so no confirmation from the fence agent is
     * needed. The cluster still waits for the node's lease to expire.
     */
    FENCED,
    /** The fence agent, if there is one, must confirm that the node is fenced. */
    NO
  }

  /** Creates a membership that has not joined the cluster yet. */
  @Internal
  static Membership of(MemberSettings settings, MemberPorts ports) {
    return new ThreadSafeMembership(new MembershipStateMachine(settings, ports));
  }

  /**
   * Joins the cluster. The node announces its version and parameters, and waits until any earlier
   * incarnation of itself has been removed. The node then enters the view and takes part in the
   * regroup (membership change) that notifies all nodes.
   *
   * @param timeout the time after which the node abandons the join. This timeout should be longer
   *     than the connector's own timeout; otherwise the result cannot include the error from the
   *     servers
   */
  CompletableFuture<JoinResult> join(Duration timeout);

  /**
   * Leaves the cluster cleanly. The node pauses all I/O, waits for the requests in flight, and then
   * leaves the view in a single commit. After a clean departure, no other node has to wait for this
   * node's lease to expire. The caller must release its locks first.
   */
  CompletableFuture<ServiceResult> leave();

  /**
   * Prepares for a shutdown of the host. This method works like {@link #leave}, except that the
   * node stays in the list of cluster members (the view) until its session ends. The node stops
   * taking part in membership changes (regroups), so other nodes no longer wait for it.
   */
  CompletableFuture<ServiceResult> shutdown();

  /**
   * Ejects another node, with or without its cooperation. The ejected node can no longer renew its
   * lease. The cluster removes the ejected node from the view once its lease has certainly expired
   * and the fence agent has confirmed the fence. The returned future does not wait for the removal:
   * it completes as soon as the ejected node can no longer renew its lease. {@link
   * MembershipListener#nodeDown} reports the removal. If the node is already down, this method only
   * records the operator's confirmation of the fence, if one was given.
   *
   * @param reason the text that is shown to the ejected node and in the diagnostics
   */
  CompletableFuture<ServiceResult> eject(int node, Vouch vouch, String reason);

  /**
   * Ejects one specific incarnation of a node, and never a later one. Works like {@link #eject(int,
   * Vouch, String)}, but returns {@link ServiceResult.NotMember} if the incarnation is no longer in
   * the view.
   */
  CompletableFuture<ServiceResult> eject(Incarnation victim, Vouch vouch, String reason);

  /**
   * Halts this incarnation with {@link HaltCode#CALLBACK_FAILED}, because the application can no
   * longer stay consistent with the other nodes. Does nothing if the incarnation has already ended.
   *
   * @param reason the text to include in the halt message
   */
  void halt(String reason);

  /**
   * Reports that this node cannot reach another node, and starts a regroup to test whether the
   * other node still responds. A node that does not respond is ejected when the time limit for the
   * regroup stage expires. If the cluster consists only of this node and the unreachable node, or
   * if half of the members have been reported unreachable, the {@link Arbiter} decides which nodes
   * keep running.
   *
   * @return {@link ServiceResult.NotMember} if either node is found to have left the cluster
   */
  CompletableFuture<ServiceResult> nodeUnreachable(int node);

  /**
   * Makes the nodes agree on the membership again (a regroup), even though no node has joined or
   * left. The request is rejected with {@link ServiceResult.Transient} if a member is unreachable
   * but not yet declared dead. A regroup would have to wait for the unreachable member, and all I/O
   * would be paused during that wait.
   *
   * @return a future that completes when the regroup has finished
   */
  CompletableFuture<ServiceResult> forceRegroup(String reason);

  /**
   * Sets whether the whole cluster requires fencing. If fencing is required, no node declares a
   * peer dead until a fence agent or an operator has confirmed the fence. Nodes without a fence
   * agent also wait for the confirmation. Fencing becomes required when a node with a fence agent
   * joins, and stays required until this method disables the requirement. A request to disable the
   * requirement is rejected if any node has a fence agent.
   *
   * @return a future that completes when all nodes apply the setting
   */
  @Internal
  CompletableFuture<ServiceResult> requireFencing(boolean required);

  /**
   * Returns the reason why this node involuntarily lost its membership, or empty if that has not
   * happened. A reason is also returned if the join failed because the node lost its session or was
   * removed from the view.
   */
  Optional<HaltCode> haltCode();

  /**
   * Returns the state of the cluster as known to this node. The list of members is empty until the
   * node has joined.
   */
  CompletableFuture<ClusterInfo> clusterInfo();

  /**
   * Returns whether the given node is in the cluster and is still renewing its lease, as far as
   * this node knows.
   */
  CompletableFuture<Boolean> isNodeUp(int node);

  /**
   * Returns diagnostic information about what the membership is doing and what it is waiting for.
   */
  @Internal
  CompletableFuture<Diagnostics> diagnostics();

  /**
   * Returns the winner of the arbitration in the current or most recent regroup. The result names
   * no node if that regroup had no arbitration.
   */
  CompletableFuture<QuorumResult> arbitrationWinner(Wait wait);

  /**
   * Makes a node the quorum owner, which is the node that wins an arbitration in case of a tie. If
   * there is no owner, any member can assign ownership to itself or to another active member. Once
   * there is an owner, only the owner can transfer ownership. If an arbitration takes place while
   * this request is pending, only the arbitration winner can become the owner. In that case, a
   * request that names any other node is rejected, and the result names the winner.
   */
  CompletableFuture<QuorumResult> setQuorumOwner(int node, Wait wait);

  /**
   * Releases ownership of the quorum. Afterwards, the quorum has no owner until a member claims it.
   * If this node is not the owner, the request is rejected and the result names the owner. During a
   * membership change, the request is also rejected until arbitration has chosen a winner.
   */
  CompletableFuture<QuorumResult> giveUpQuorum(Wait wait);

  /**
   * Returns this node's lease, which controls whether the node is allowed to perform I/O. The lease
   * is invalid before the join and after the incarnation has ended.
   */
  @Internal
  Lease lease();

  /**
   * Returns this node's membership status, for use by its lockspaces. The status is available only
   * after the node has entered the cluster view.
   */
  @Internal
  Standing standing();

  /**
   * Returns the store session, for use by this node's lockspaces. Available only after the node has
   * entered the view.
   */
  @Internal
  Store store();

  /**
   * Registers a task that runs on the event loop whenever {@link Standing#view()} changes. The task
   * also runs when this incarnation ends ({@link Standing#end}). The node uses this method to
   * notify its lockspaces through {@code Lockspace::nodesGone}.
   */
  void onViewChange(Runnable task);

  /**
   * Ends the session without leaving the cluster, so the other nodes treat this node as dead. This
   * method has no effect if the node has already left the cluster. If the node has halted, it is
   * given a short time to finish its I/O before the session ends. A halted node is treated as dead
   * only if its I/O does not finish in that time.
   */
  @Override
  void close();
}

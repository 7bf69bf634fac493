package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * One node's membership in a cluster, for a single incarnation. A membership joins only once. After
 * it has left or halted, the node needs a new membership with a new session.
 *
 * <p>Threading: all methods may be called from any thread. All work runs, and all futures complete,
 * on the loop with which the membership was created, so callbacks on those futures must not block.
 *
 * <p>An operation that changes the cluster takes into account everything that happened in the
 * cluster before the call, including events of which this node has not yet been notified.
 *
 * <p>Outcomes are returned as values ({@link ServiceResult}, {@link JoinResult}, {@link
 * QuorumResult}); no future completes exceptionally. While the ZooKeeper servers do not respond,
 * new operations return {@link ServiceResult.Transient}. Operations that are already in progress
 * wait until the servers respond or the incarnation ends, whichever happens first.
 */
public interface Membership extends AutoCloseable {

  /** Specifies whether an operation may wait for the end of a regroup. */
  enum Wait {
    /** The result reflects the state after the current regroup, if there is one, has finished. */
    FOR_REGROUP,
    /** The result reflects the current state. */
    NO
  }

  /** Specifies whether an operator confirms that an ejected node can no longer write. */
  enum Vouch {
    /**
     * The operator's confirmation replaces that of the fence agent. The cluster still waits for the
     * node's lease to expire.
     */
    FENCED,
    /** The fence agent, if there is one, must confirm that the node is fenced. */
    NO
  }

  /** Creates a membership that has not joined the cluster yet. */
  static Membership of(MemberSettings settings, MemberPorts ports) {
    return new ThreadSafeMembership(new ClusterMember(settings, ports));
  }

  /**
   * Joins the cluster. The node announces its version and parameters, waits until any earlier
   * incarnation of itself has been removed, enters the view, and takes part in the regroup that
   * notifies all nodes.
   *
   * @param timeout the time after which the node either is a member or abandons the join. It should
   *     be longer than the connector's own timeout; otherwise the result cannot include the error
   *     from the servers
   */
  CompletableFuture<JoinResult> join(Duration timeout);

  /**
   * Leaves the cluster cleanly. The node pauses all I/O, waits for the requests in flight, and then
   * leaves the view in a single commit, so that no other node has to wait for its lease to expire.
   * The caller must release its locks first.
   */
  CompletableFuture<ServiceResult> leave();

  /**
   * Prepares for a shutdown of the host. This method works like {@link #leave}, except that the
   * node remains visible in the view until its session ends. The node stops taking part in
   * regroups, so other nodes no longer wait for it.
   */
  CompletableFuture<ServiceResult> shutdown();

  /**
   * Ejects another node, with or without its cooperation. The ejected node can no longer renew its
   * lease, and is removed from the view once the lease has certainly expired and the fence agent
   * has confirmed the fence. The future completes as soon as the node can no longer renew its
   * lease; {@link MembershipListener#nodeDown} reports the removal. If the node is already down,
   * this method passes on the operator's confirmation.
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
   * Halts this incarnation with {@link HaltCode#CALLBACK_FAILED}, because the application cannot
   * follow the state of the cluster. Does nothing if the incarnation has already ended.
   *
   * @param reason the text to include in the halt message
   */
  void halt(String reason);

  /**
   * Reports that this node cannot reach another node, and starts a regroup to test whether that
   * node still responds. A node that does not respond is ejected when the time limit for the stage
   * expires. If the two nodes are the only members, or half of the view has been reported
   * unreachable, the {@link Arbiter} decides which nodes keep running.
   */
  CompletableFuture<ServiceResult> nodeUnreachable(int node);

  /**
   * Forces a regroup although the view has not changed. The request is rejected with {@link
   * ServiceResult.Transient} while a member is unreachable but not yet declared dead, because all
   * I/O would be paused while the regroup waited for that member.
   *
   * @return a future that completes when the regroup has finished
   */
  CompletableFuture<ServiceResult> forceRegroup(String reason);

  /**
   * Sets whether the whole cluster requires fencing. If fencing is required, every node declares a
   * peer dead only after a fence agent or an operator has confirmed the fence. This rule also
   * applies to nodes without a fence agent. The requirement is enabled when a node with a fence
   * agent joins, and remains enabled until this method disables it. A request to disable the
   * requirement is rejected while any node has a fence agent.
   *
   * @return a future that completes when all nodes apply the setting
   */
  CompletableFuture<ServiceResult> requireFencing(boolean required);

  /**
   * Returns the reason why this incarnation ended, if the end was not requested. This includes a
   * join that failed because the node lost its session or was removed from the view.
   */
  Optional<HaltCode> haltCode();

  /**
   * Returns the state of the cluster as known to this node. The list of members is empty until the
   * node has joined.
   */
  CompletableFuture<ClusterInfo> clusterInfo();

  /**
   * Returns whether the given node is an active member that shows signs of life, as far as this
   * node knows.
   */
  CompletableFuture<Boolean> isNodeUp(int node);

  /**
   * Returns diagnostic information about what the membership is doing and what it is waiting for.
   */
  CompletableFuture<Diagnostics> diagnostics();

  /**
   * Returns the winner of the arbitration in the current or most recent regroup. The result names
   * no node if that regroup had no arbitration.
   */
  CompletableFuture<QuorumResult> arbitrationWinner(Wait wait);

  /**
   * Makes a node the quorum owner, which is the node that wins an otherwise tied arbitration. While
   * there is no owner, any member can assign ownership to itself or to another active member. Once
   * there is an owner, only the owner can transfer ownership. If a regroup with an arbitration
   * overlaps the request, only the winner of that arbitration can become the owner. A request for
   * another node is then rejected, and the result names the winner.
   */
  CompletableFuture<QuorumResult> setQuorumOwner(int node, Wait wait);

  /**
   * Releases ownership of the quorum, which then has no owner until a member claims it. The request
   * is rejected if this node is not the owner, in which case the result names the owner. The
   * request is also rejected during a regroup that has not chosen a winner yet.
   */
  CompletableFuture<QuorumResult> giveUpQuorum(Wait wait);

  /**
   * Returns this node's lease, which controls whether the node may perform I/O. The lease is
   * invalid before the join and after the incarnation has ended.
   */
  Lease lease();

  /**
   * Returns this node's membership status, for use by its lockspaces. Available only after the node
   * has entered the view.
   */
  Standing standing();

  /**
   * Returns the store session, for use by this node's lockspaces. Available only after the node has
   * entered the view.
   */
  Store store();

  /**
   * Registers a task that runs on the event loop after each future change of {@link
   * Standing#view()}, and when this incarnation ends ({@link Standing#end}). The node uses such a
   * task to notify its lockspaces through {@code Lockspace::nodesGone}.
   */
  void onViewChange(Runnable task);

  /**
   * Ends the session without leaving the cluster, so the other nodes treat this node as dead. This
   * method has no effect after a leave. After a halt, the method has no effect if all I/O has
   * completed or completes soon.
   */
  @Override
  void close();
}

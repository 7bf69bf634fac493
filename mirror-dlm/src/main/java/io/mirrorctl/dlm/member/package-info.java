/**
 * Cluster membership: joining, leaving, ejection, leases, regroups and the detection of dead nodes.
 *
 * <ul>
 *   <li>{@code MembershipStateMachine} represents this node in the cluster and connects the classes
 *       below.
 *   <li>{@code ClusterJoinProcedure} enters the cluster, and {@code LeaseRenewer} keeps the lease
 *       valid.
 *   <li>{@code ClusterView} is the agreed list of nodes. {@code ClusterViewTransitionRules}
 *       computes changes to the view, and {@code MembershipProtocolParticipant} reacts to those
 *       changes.
 *   <li>{@code PeerLivenessTracker} observes the other nodes. {@code DeathDetector}, {@code
 *       FencingPolicy} and {@code TimeLimitedArbiterClient} decide which nodes are dead.
 *   <li>{@code MembershipOperations} and {@code QuorumOperations} handle requests such as ejecting
 *       a node.
 * </ul>
 */
package io.mirrorctl.dlm.member;

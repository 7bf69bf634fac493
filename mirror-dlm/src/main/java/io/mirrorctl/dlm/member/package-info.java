/**
 * Cluster membership: joining, leaving, ejection, leases, regroups and {@code Deaths}.
 *
 * <ul>
 *   <li>{@code ClusterMember} represents this node in the cluster and connects the classes below.
 *   <li>{@code Joining} enters the cluster, and {@code Renewals} keeps the lease valid.
 *   <li>{@code View} is the agreed list of nodes. {@code Regroup} computes its changes, and {@code
 *       ViewMembership} follows them.
 *   <li>{@code Peers} observes the other nodes. {@code Deaths}, {@code Fencing} and {@code
 *       Arbitration} decide which of them are dead.
 *   <li>{@code Services} and {@code Quorum} handle requests such as ejecting a node.
 * </ul>
 *
 * <p>API: {@link Membership}, {@link MembershipListener}, {@link MemberSettings}, {@link
 * Heartbeat}, {@link Lease}, {@link Diagnostics}, {@link Incarnation}, {@link FenceAgent} and
 * {@link Arbiter}. The rest may change in any release.
 */
package io.mirrorctl.dlm.member;

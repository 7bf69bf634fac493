/**
 * A node's membership in a cluster: how the node joins, stays in and leaves the cluster.
 *
 * <p>{@link ClusterMembership} is the entry point. {@code NodeIncarnationStarter} joins and rejoins
 * (through {@code ClusterJoiner}), and {@code MembershipEventForwarder} forwards the events of one
 * incarnation. {@code NodeNumberAssignment} finds the number for a name. {@link
 * ClusterAdminOperations} provides the operator commands.
 */
package io.mirrorctl.node.cluster;

/**
 * The node's place in a cluster: how it gets it, keeps it and gives it up.
 *
 * <p>{@link ClusterMembership} is where to begin. {@code Incarnations} joins again and again
 * (through {@code ClusterEntry}), and {@code Life} passes on the events of one incarnation. {@code
 * NodeNumberAssignment} finds the number for a name. {@link Operations} is what operators can ask.
 *
 * <p>API: {@link ClusterConfig} and {@link ClusterMembers}. The rest may change in any release.
 */
package io.mirrorctl.node.cluster;

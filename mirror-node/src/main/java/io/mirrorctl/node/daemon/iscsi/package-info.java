/**
 * Connects a node's arrays to its iSCSI targets. {@link IscsiFrontEnd} is the entry point. In a
 * cluster, {@code ClusterIscsiTargetService} serves the targets, either as the single active node
 * or jointly with other nodes.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.iscsi;

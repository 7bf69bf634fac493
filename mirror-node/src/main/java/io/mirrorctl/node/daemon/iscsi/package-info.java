/**
 * Connects a node's arrays to its iSCSI targets. {@link IscsiFrontEnd} is the entry point. In a
 * cluster, {@code ClusterIscsiTargetService} serves the targets, either as the single active node
 * or jointly with other nodes.
 */
package io.mirrorctl.node.daemon.iscsi;

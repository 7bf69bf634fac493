/**
 * Connects a node's arrays to its iSCSI targets. {@link NodeIscsi} is the door. In a cluster {@code
 * Head} serves the targets, in turn or together with other nodes.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.iscsi;

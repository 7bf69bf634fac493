/**
 * Volumes on a node: starting them from their pools, executing the commands that change them, and
 * connecting the reconciliation in mirror-volumes to the node's arrays and clients.
 */
@NullMarked
package io.mirrorctl.node.daemon.volumes;

import org.jspecify.annotations.NullMarked;

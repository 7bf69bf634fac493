/**
 * The records that a node or its cluster keeps outside the configuration file. The records list the
 * arrays that start automatically, the addresses of the nodes, and the disk servers.
 */
@NullMarked
package io.mirrorctl.node.daemon.inventory;

import org.jspecify.annotations.NullMarked;

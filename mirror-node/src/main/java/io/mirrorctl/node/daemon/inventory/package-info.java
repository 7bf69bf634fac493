/**
 * What a node or its cluster remembers outside the configuration file: the arrays that start
 * automatically, the addresses of the nodes, and the disk servers.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.node.daemon.inventory;

import org.jspecify.annotations.NullMarked;

/**
 * The pools that a node can use, which {@link PoolCatalog} finds and watches.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.node.daemon.pools;

import org.jspecify.annotations.NullMarked;

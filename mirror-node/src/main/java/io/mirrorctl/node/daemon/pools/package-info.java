/** The pools that a node can use, which {@link PoolCatalog} finds and watches. */
@NullMarked
package io.mirrorctl.node.daemon.pools;

import org.jspecify.annotations.NullMarked;

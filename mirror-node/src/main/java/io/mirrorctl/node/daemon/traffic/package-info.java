/**
 * Measures the requests of each array and pool, and adds up the figures of all nodes for {@code
 * mirrorctl top} and the status page.
 */
@NullMarked
package io.mirrorctl.node.daemon.traffic;

import org.jspecify.annotations.NullMarked;

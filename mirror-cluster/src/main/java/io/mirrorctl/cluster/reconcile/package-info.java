/**
 * The decision which arrays a node runs.
 *
 * <p>{@link ArrayReconciler} keeps one table with an {@link ArrayState} for each array, and starts
 * every {@link DesiredArray} that is not running. It reaches disks, clients and the cluster only
 * through {@link ArrayHost}, so that a node and a simulated host run the same code. See
 * docs/protocols/starting.md.
 */
@NullMarked
package io.mirrorctl.cluster.reconcile;

import org.jspecify.annotations.NullMarked;

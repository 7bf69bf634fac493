/**
 * The arrays that a node has in use.
 *
 * <p>{@link RunningArrayRegistry} connects them to the reconciler, which decides when they start
 * and stop. {@link NodeArrayHost} executes those decisions. Clients reach the arrays through the
 * implementations of {@link ProtocolFrontEnd}.
 */
package io.mirrorctl.node.daemon.arrays;

/**
 * The arrays that a node has in use.
 *
 * <p>{@link RunningArrayRegistry} starts them (through {@link ArrayAssembler}), stops them and
 * reassembles them. {@link ArrayAutoAssembler} starts the configured arrays. Clients reach the
 * arrays through the implementations of {@link ProtocolFrontEnd}.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.arrays;

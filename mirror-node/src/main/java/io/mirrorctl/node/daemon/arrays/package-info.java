/**
 * The arrays that a node has in use.
 *
 * <p>{@link NodeArrays} starts them (through {@link ArrayStarter}), stops them and brings them
 * back. {@link Scans} starts those of the configuration. {@link LunClaims} offers each over NBD,
 * and decides whether NBD clients or initiators may write.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.arrays;

/**
 * The arrays that a node has in use.
 *
 * <p>{@link NodeArrays} starts them (through {@link ArrayStarter}), stops them and brings them
 * back. {@link Scans} starts those of the configuration. Clients reach the arrays through the
 * implementations of {@link FrontEnd}.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.arrays;

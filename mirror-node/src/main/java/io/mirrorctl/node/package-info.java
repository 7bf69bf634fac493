/**
 * Nodes for Java programs. {@link io.mirrorctl.node.MirrorNode} is the entry point, and {@link
 * io.mirrorctl.node.TestCluster} supports their tests.
 *
 * <p>API: all.
 */
package io.mirrorctl.node;

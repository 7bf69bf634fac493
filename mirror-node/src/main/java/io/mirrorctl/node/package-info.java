/**
 * Nodes that Java programs can embed. {@link io.mirrorctl.node.MirrorNode} is the entry point, and
 * {@link io.mirrorctl.node.TestCluster} helps to test such programs.
 */
package io.mirrorctl.node;

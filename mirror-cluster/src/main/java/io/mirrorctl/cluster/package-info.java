/**
 * Clustered arrays, which several nodes use concurrently: the work that a node does for such
 * arrays, and its coordination with the other nodes.
 */
package io.mirrorctl.cluster;

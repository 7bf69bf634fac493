/**
 * Clustered arrays, which several nodes use concurrently: the work that a node does for such
 * arrays, and its coordination with the other nodes.
 *
 * <p>API: {@link PathPolicy}. The rest may change in any release.
 */
package io.mirrorctl.dlm.cluster;

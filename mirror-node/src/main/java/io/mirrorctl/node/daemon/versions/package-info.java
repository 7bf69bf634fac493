/**
 * Finds out which build of mirrorctl each service runs, on this host and in the cluster.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.node.daemon.versions;

import org.jspecify.annotations.NullMarked;

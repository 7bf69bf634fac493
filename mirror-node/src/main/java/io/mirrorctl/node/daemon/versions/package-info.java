/** Finds out which build of mirrorctl each service runs, on this host and in the cluster. */
@NullMarked
package io.mirrorctl.node.daemon.versions;

import org.jspecify.annotations.NullMarked;

/**
 * Pools, which are directories that hold the member files of volumes and the images of their
 * snapshots; see docs/protocols/volumes.md.
 */
@NullMarked
package io.mirrorctl.core.pool;

import org.jspecify.annotations.NullMarked;

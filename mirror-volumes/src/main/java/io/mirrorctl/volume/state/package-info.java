/**
 * The records of volumes and snapshots, their stores, the inventory of the pools, and the values
 * that the other packages share.
 */
@NullMarked
package io.mirrorctl.volume.state;

import org.jspecify.annotations.NullMarked;

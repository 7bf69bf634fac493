/**
 * The logic of volumes, which are remembered arrays whose members are files in pools; see
 * docs/protocols/volumes.md.
 *
 * <p>{@link Volumes} is the entry point. It reaches the cluster or the single host only through a
 * {@link VolumeStore}, a {@link VolumeHost} and the pools, so that a simulation runs the same code
 * as a node.
 */
@NullMarked
package io.mirrorctl.dlm.volume;

import org.jspecify.annotations.NullMarked;

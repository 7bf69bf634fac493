/**
 * The logic of volumes, which are remembered arrays whose members are files in pools; see
 * docs/protocols/volumes.md.
 *
 * <p>{@link Volumes} is the entry point. It reaches the cluster or the single host only through a
 * {@code VolumeStore}, a {@code VolumeHost} and the pools, so that a simulation runs the same code
 * as a node.
 *
 * <p>Each package uses only those before it: {@code state}, {@code space}, {@code replacement},
 * {@code snapshot}, {@code lifecycle} and {@code restore}.
 */
@NullMarked
package io.mirrorctl.volume;

import org.jspecify.annotations.NullMarked;

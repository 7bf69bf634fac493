package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableListMultimap;
import io.mirrorctl.core.block.SectorRange;
import java.util.UUID;

/**
 * What late writes may have done to an array: to its data, or to what its members record about it.
 *
 * @param data sectors of the array in which its members may differ, by the UUID of the member that
 *     was written late
 * @param metadata whether a superblock, a bitmap or checksums may hold something older than was
 *     written last
 * @param takenOver whether another node has taken over from the one that wrote late: what is there
 *     may lie over data that was written since
 */
public record LateEffects(
    ImmutableListMultimap<UUID, SectorRange> data, boolean metadata, boolean takenOver) {}

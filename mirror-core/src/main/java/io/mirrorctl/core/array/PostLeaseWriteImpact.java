package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableListMultimap;
import io.mirrorctl.core.block.SectorRange;
import java.util.UUID;

/**
 * The possible effects of late writes on an array's data or metadata. A late write is a write that
 * may have reached a disk after its node was declared dead.
 *
 * @param data the sectors of the array in which the members may differ, by the UUID of the member
 *     that was written late
 * @param metadata whether a superblock, a bitmap or checksums may have been overwritten with older
 *     contents
 * @param takenOver whether another node has taken over from the node that wrote late, so that the
 *     late writes may have overwritten newer data
 */
public record PostLeaseWriteImpact(
    ImmutableListMultimap<UUID, SectorRange> data, boolean metadata, boolean takenOver) {}

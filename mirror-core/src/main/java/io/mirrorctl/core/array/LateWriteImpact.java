package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableListMultimap;
import io.mirrorctl.core.block.SectorRange;
import java.util.UUID;

/**
 * The possible effects of late writes on an array's data or metadata. A late write is a write that
 * might have reached a disk after the writing node was declared dead.
 *
 * @param data the array sectors in which the members may differ. Each key is the UUID of a member
 *     that received a late write
 * @param metadata whether a superblock, a bitmap or checksums may have been overwritten with older
 *     contents
 * @param takenOver whether another node has taken over from the writing node. After a takeover, the
 *     late writes might have overwritten newer data
 */
public record LateWriteImpact(
    ImmutableListMultimap<UUID, SectorRange> data, boolean metadata, boolean takenOver) {}

package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableListMultimap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.block.SectorRange;
import java.util.UUID;

/**
 * The possible effects of late writes on an array's data or metadata. A late write is a write that
 * might have reached a disk after the writing node was declared dead.
 *
 * @param data the array sectors in which the members may differ. Each key is the UUID of a member
 *     that received a late write
 * @param metadataDisks the UUIDs of the members on which a superblock, a bitmap or checksums may
 *     have been overwritten with older contents
 * @param takenOver whether another node has taken over from the writing node. After a takeover, the
 *     late writes might have overwritten newer data
 */
public record LateWriteImpact(
    ImmutableListMultimap<UUID, SectorRange> data,
    ImmutableSet<UUID> metadataDisks,
    boolean takenOver) {

  /** Returns whether the metadata of any member may have been overwritten. */
  public boolean metadata() {
    return !metadataDisks.isEmpty();
  }
}

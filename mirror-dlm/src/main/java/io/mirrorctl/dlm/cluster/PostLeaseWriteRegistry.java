package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.PostLeaseWriteRange;
import io.mirrorctl.core.block.SectorRange;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * A record, by array, of a node's late writes. A late write is a write of an earlier incarnation
 * that completed after that incarnation's lease had expired. The affected ranges are repaired when
 * the node starts using the array again (docs/protocols/fencing.md). The record outlives
 * incarnations, but not the process.
 *
 * <p>The following are not repaired:
 *
 * <ul>
 *   <li>Late writes of a node that does not return, or whose process has exited.
 *   <li>Newer data that a late write destroyed on all members. Data is also lost if it was
 *       destroyed on one member and another node copies from that member first, during a rebuild or
 *       a takeover.
 *   <li>Late superblock writes that the node learns of after all other nodes have left. Such a
 *       write may undo a change that was made in the meantime.
 *   <li>A late write of a bitmap page to a slot that now belongs to another node, if that node
 *       checks the disk first. The page makes the disk look like an old snapshot, so the disk is
 *       failed and has to be re-added.
 *   <li>A late write to the redo area. The written data overwrites newer data if the next node in
 *       that slot dies before its first atomic write.
 * </ul>
 *
 * <p>Threading: safe to call from any thread.
 */
public final class PostLeaseWriteRegistry {
  private static final int MAX_RANGES = 1000;

  private final Map<UUID, List<PostLeaseWriteRange>> byArray = new HashMap<>();

  synchronized void add(UUID array, String disk, SectorRange sectors) {
    List<PostLeaseWriteRange> late = byArray.computeIfAbsent(array, _ -> new ArrayList<>());
    var range = new PostLeaseWriteRange(disk, sectors);
    if (late.size() == MAX_RANGES) { // There are too many ranges to track individually.
      late.clear();
      late.add(PostLeaseWriteRange.EVERYTHING);
    }
    if (!late.contains(PostLeaseWriteRange.EVERYTHING) && !late.contains(range)) {
      late.add(range);
    }
  }

  synchronized List<PostLeaseWriteRange> of(UUID array) {
    return List.copyOf(byArray.getOrDefault(array, List.of()));
  }

  /** Removes the ranges that have been repaired. */
  synchronized void settled(UUID array, List<PostLeaseWriteRange> done) {
    List<PostLeaseWriteRange> late = byArray.get(array);
    if (late != null) {
      late.removeAll(done);
    }
  }
}

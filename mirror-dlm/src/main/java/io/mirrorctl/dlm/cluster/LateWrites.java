package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.LateRange;
import io.mirrorctl.core.block.SectorRange;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * A record, by array, of the writes of a node's earlier incarnations that completed after their
 * lease had expired. The affected ranges are repaired when the node starts using the array again
 * (docs/protocols/fencing.md). The record outlives incarnations, but not the process.
 *
 * <p>The following are not repaired:
 *
 * <ul>
 *   <li>writes of a node that does not return, or whose process has exited
 *   <li>newer data that a late write destroyed on all members, or on the member from which another
 *       node copies first while it rebuilds a disk or takes over a slot
 *   <li>late superblock writes that the node learns of after all other nodes have left; they may
 *       undo a change that was made in between
 *   <li>a late bitmap page in a slot that now belongs to another node, if that node checks the disk
 *       first. The page makes the disk look like an old snapshot, so it is failed and has to be
 *       re-added.
 *   <li>a late write to the redo area. Its data overwrites newer data if the next node in that slot
 *       dies before its first atomic write.
 * </ul>
 *
 * <p>Threading: safe to call from any thread.
 */
public final class LateWrites {
  private static final int MAX_RANGES = 1000;

  private final Map<UUID, List<LateRange>> byArray = new HashMap<>();

  synchronized void add(UUID array, String disk, SectorRange sectors) {
    List<LateRange> late = byArray.computeIfAbsent(array, _ -> new ArrayList<>());
    var range = new LateRange(disk, sectors);
    if (late.size() == MAX_RANGES) { // There are too many ranges to track individually.
      late.clear();
      late.add(LateRange.EVERYTHING);
    }
    if (!late.contains(LateRange.EVERYTHING) && !late.contains(range)) {
      late.add(range);
    }
  }

  synchronized List<LateRange> of(UUID array) {
    return List.copyOf(byArray.getOrDefault(array, List.of()));
  }

  /** Removes the ranges that have been repaired. */
  synchronized void settled(UUID array, List<LateRange> done) {
    List<LateRange> late = byArray.get(array);
    if (late != null) {
      late.removeAll(done);
    }
  }
}

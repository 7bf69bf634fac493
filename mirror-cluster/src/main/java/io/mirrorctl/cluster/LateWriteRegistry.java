package io.mirrorctl.cluster;

import io.mirrorctl.core.array.LateWriteRange;
import io.mirrorctl.core.block.SectorRange;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * A registry of a node's late writes, grouped by array. A write is late if it completes after the
 * node's lease has expired. The registry holds writes from the node's earlier periods of cluster
 * membership (incarnations). The node repairs the affected ranges when it starts using the array
 * again (docs/protocols/fencing.md). The registry survives when the node drops out of the cluster,
 * but is lost when the process exits.
 *
 * <p>Some damage from late writes is not repaired.
 *
 * <ul>
 *   <li>Late writes are not repaired if the node does not return or its process has exited.
 *   <li>Newer data is lost if a late write overwrote it on all members. Even if a late write
 *       reached only one member, data is lost when another node copies from that member before the
 *       damage is repaired. Both a rebuild and a takeover can copy from the damaged member.
 *   <li>A late superblock write may undo a more recent change. If all other nodes have left by the
 *       time the node notices the late write, the superblock is not repaired.
 *   <li>A late write of a bitmap page may hit a slot that now belongs to another node. The stale
 *       page makes the disk look as if it had been restored from an old snapshot. If the slot's new
 *       owner checks the disk before the page is repaired, the disk is marked as faulty and has to
 *       be re-added.
 *   <li>A late write to the redo area (the journal for atomic writes) is not repaired. If the
 *       slot's next owner dies before its first atomic write, the stale journal record is replayed
 *       over newer data.
 * </ul>
 *
 * <p>Threading: safe to call from any thread.
 */
public final class LateWriteRegistry {
  private static final int MAX_RANGES = 1000;

  private final Map<UUID, List<LateWriteRange>> byArray = new HashMap<>();

  synchronized void add(UUID array, String disk, SectorRange sectors) {
    List<LateWriteRange> late = byArray.computeIfAbsent(array, _ -> new ArrayList<>());
    var range = new LateWriteRange(disk, sectors);
    if (late.size() == MAX_RANGES) { // There are too many ranges to track individually.
      late.clear();
      late.add(LateWriteRange.EVERYTHING);
    }
    if (!late.contains(LateWriteRange.EVERYTHING) && !late.contains(range)) {
      late.add(range);
    }
  }

  /** Returns the late writes to the members of an array that have not been repaired yet. */
  public synchronized List<LateWriteRange> rangesOf(UUID array) {
    return List.copyOf(byArray.getOrDefault(array, List.of()));
  }

  /** Removes the ranges that have been repaired. */
  synchronized void removeRepaired(UUID array, List<LateWriteRange> repaired) {
    List<LateWriteRange> late = byArray.get(array);
    if (late != null) {
      late.removeAll(repaired);
    }
  }
}

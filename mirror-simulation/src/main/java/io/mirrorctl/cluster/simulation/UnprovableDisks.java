package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.array.LateWriteRange;
import io.mirrorctl.core.block.SectorRange;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * The disks that were out of the array when one host repaired a late write to the metadata of
 * another disk. The bitmap then no longer proves that such a disk is not a snapshot, so the nodes
 * deliberately leave its re-add to the operator (docs/protocols/array.md, Automatic re-add).
 */
final class UnprovableDisks {
  private static final SectorRange DATA =
      SectorRange.ofLength(SimulatedCluster.DATA_OFFSET / 512, SimulatedCluster.ARRAY_SECTORS);

  private final SimulatedCluster cluster;
  private final Set<String> names = new HashSet<>();

  UnprovableDisks(SimulatedCluster cluster) {
    this.cluster = cluster;
  }

  /**
   * Called before each request of the assembly in which the host repairs its late writes. A late
   * write can complete after the assembly has begun.
   *
   * @param opened the disks of the assembly. A late write to any other disk is presumed to have
   *     reached all of them, because the name of a disk can change
   */
  void onAssembling(List<LateWriteRange> lateWrites, List<String> opened) {
    for (LateWriteRange write : lateWrites) {
      if (!DATA.contains(write.sectors())) {
        cluster.disks().stream()
            .map(SimulatedSharedDisk::name)
            .filter(disk -> !disk.equals(write.disk()) || !opened.contains(disk))
            .forEach(names::add);
      }
    }
  }

  /** Forgets the disks that are in sync, because the bitmap will cover their next failure. */
  void forgetInSync() {
    cluster.bitmapChecker().inSync().forEach(disk -> names.remove(disk.name()));
  }

  boolean contains(String disk) {
    return names.contains(disk);
  }
}

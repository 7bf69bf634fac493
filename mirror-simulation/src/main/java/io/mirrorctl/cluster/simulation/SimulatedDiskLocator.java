package io.mirrorctl.cluster.simulation;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.DiskLocator;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/** A disk locator that finds and opens the simulated disks for one node's automatic re-add. */
record SimulatedDiskLocator(
    List<SimulatedSharedDisk> disks, SimulatedHost.Incarnation node, ClusterArray array)
    implements DiskLocator {
  @Override
  public Optional<DiskId> probe(DiskId wanted) {
    HostDiskConnectivity connectivity = node.host().connectivity();
    return disks.stream()
        .filter(
            disk -> !connectivity.isCut(disk) && !connectivity.isStalled(disk) && !disk.isHanging())
        .flatMap(disk -> identify(disk).stream())
        .filter(wanted::matches)
        .findFirst();
  }

  private static Optional<DiskId> identify(SimulatedSharedDisk disk) {
    try {
      return MemberMetadata.readSuperblock(disk.storage())
          .examinable()
          .map(superblock -> DiskId.of(superblock, disk.name()));
    } catch (IOException unreadable) {
      return Optional.empty();
    }
  }

  @Override
  public void open(String name, DiskLocator.Action action) throws IOException {
    SimulatedSharedDisk disk =
        disks.stream().filter(one -> one.name().equals(name)).findFirst().orElseThrow();
    array.admit(node.open(disk), action);
  }
}

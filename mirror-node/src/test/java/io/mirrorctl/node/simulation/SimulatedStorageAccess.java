package io.mirrorctl.node.simulation;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.disks.DiskConnector;
import io.mirrorctl.node.daemon.pools.PoolConnector;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;

/** Connects one node to the simulated pools and their files. */
record SimulatedStorageAccess(SimulatedVolumes world, SimulatedNodeProcess node)
    implements DiskConnector, PoolConnector {
  @Override
  public Pool pool(PoolConfig config, Optional<NodeIdentity> identity) {
    return world.poolAt(config.location()).seenBy(new PoolCaller(world, node, identity));
  }

  @Override
  public BlockDevice open(Path file, DeviceAccess access) throws IOException {
    return open(file.toString(), access, Optional.empty());
  }

  private BlockDevice open(String disk, DeviceAccess access, Optional<NodeIdentity> identity)
      throws IOException {
    int slash = disk.lastIndexOf('/');
    try {
      return world
          .poolAt(disk.substring(0, slash))
          .seenBy(new PoolCaller(world, node, identity))
          .open(MemberFileName.parse(disk.substring(slash + 1)), access);
    } catch (PoolException e) {
      throw new DeviceException(IoFailure.GONE, disk + ": " + e.getMessage(), e);
    }
  }

  @Override
  public BlockDevice connect(NbdUri export, NbdClientConfig config) throws IOException {
    return open(
        export.toString(),
        config.readOnly() ? new DeviceAccess.ReadOnly() : new DeviceAccess.Exclusive(),
        config.node());
  }
}

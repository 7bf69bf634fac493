package io.mirrorctl.node.daemon.disks;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.OpenMembers;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.file.Path;

/** A node's access to disks. {@link DiskOpener} decides which method opens a disk, and how. */
public interface DiskConnector {
  /** Reaches the files and devices of this host, and NBD servers. */
  DiskConnector HOST =
      new DiskConnector() {
        @Override
        public BlockDevice open(Path file, DeviceAccess access) throws IOException {
          return OpenMembers.open(file, access);
        }

        @Override
        public BlockDevice connect(NbdUri export, NbdClientConfig config) throws IOException {
          return NbdDevice.connect(export, config, Env.system());
        }
      };

  BlockDevice open(Path file, DeviceAccess access) throws IOException;

  BlockDevice connect(NbdUri export, NbdClientConfig config) throws IOException;
}

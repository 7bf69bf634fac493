package io.mirrorctl.core;

import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.core.resync.SyncThread;
import java.io.Closeable;
import java.io.IOException;

/** An array that this process is using, alone or with other nodes. All methods are thread-safe. */
@Api
public interface Mirror extends Closeable {

  /** Returns the interface for status queries and disk management. */
  MirrorArray array();

  /** Returns the interface for resyncs, rebuilds and scrubs. */
  SyncThread sync();

  /** Returns the array as a block device. Closing that device has no effect. */
  BlockDevice device();

  /**
   * Returns a variant of {@link #device} that also works while a rollback is incomplete. Never give
   * it to a client. This method is not part of the API.
   */
  @Internal
  default BlockDevice maintenanceDevice() {
    return array().maintenanceDevice();
  }

  /**
   * Stops the array on this node. This method waits for requests in flight, flushes the disks and
   * then closes them. The disks are closed even if the flush fails.
   */
  @Override
  void close() throws IOException;
}

package io.mirrorctl.volume.state;

import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.resync.SyncThread;
import java.io.IOException;
import java.util.List;

/** The array of a volume that is running on this node. Only the changes block. */
public interface RunningVolume {
  MirrorArray array();

  /** Returns the thread that resyncs and rebuilds the array, which has its speed limits. */
  SyncThread sync();

  /**
   * Returns the device through which a rollback reads and writes. It ignores the incomplete flag,
   * and fails permanently once the array has stopped on this node.
   */
  BlockDevice maintenanceDevice();

  /** Returns the incarnations that run the array, or an empty list on a single host. */
  List<Long> incarnations();

  /** Opens an existing file, and adds it to the array without force. */
  void add(Pool pool, MemberFileName file) throws IOException;

  /** Opens an existing file, and starts to replace an in-sync member with it, without force. */
  void replace(String oldDisk, Pool pool, MemberFileName file) throws IOException;

  /** Removes a faulty member or a spare on all nodes. */
  default void remove(String disk) throws IOException {
    array().members().remove(disk);
  }
}

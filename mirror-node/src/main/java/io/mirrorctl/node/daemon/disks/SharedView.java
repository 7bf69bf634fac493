package io.mirrorctl.node.daemon.disks;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.util.List;

/**
 * Whether several nodes can have a disk at once: what one has written must be what the others read.
 * An NBD server says so ({@code NBD_FLAG_CAN_MULTI_CONN}); one that does not may keep a cache for
 * each connection.
 */
public final class SharedView {
  private SharedView() {}

  /** Whether all nodes see the same data there, as far as its server or its name says. */
  public static boolean isPromised(BlockDevice disk) {
    return !NbdUri.looksLike(disk.name())
        || disk.features().contains(DeviceFeature.SHARED_FLUSH)
        || NbdUri.parse(disk.name()).multiConn();
  }

  /** As {@link #check(BlockDevice)}, for several. */
  public static void check(List<BlockDevice> disks) throws CommandException {
    for (BlockDevice disk : disks) {
      check(disk);
    }
  }

  /**
   * Refuses a disk for an array that nodes are to share.
   *
   * @throws CommandException if its server does not promise that
   */
  public static void check(BlockDevice disk) throws CommandException {
    if (!isPromised(disk)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          ("%s: its server does not guarantee that all connections see the same data; use"
                  + " mirrorctl serve-disk there or, if you know that the server is consistent, name"
                  + " the disk '%s'. Using --force skips this check, at the risk that nodes read"
                  + " stale data and overwrite newer data with it")
              .formatted(disk.name(), NbdUri.parse(disk.name()).withMultiConn()));
    }
  }
}

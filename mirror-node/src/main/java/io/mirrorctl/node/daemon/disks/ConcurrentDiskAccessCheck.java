package io.mirrorctl.node.daemon.disks;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.util.List;

/**
 * A check of whether several nodes can use a disk concurrently. Concurrent use requires that each
 * node can read what the other nodes have written. An NBD server that advertises {@code
 * NBD_FLAG_CAN_MULTI_CONN} guarantees consistent reads across connections. A server without {@code
 * NBD_FLAG_CAN_MULTI_CONN} might keep a separate cache for each connection.
 */
public final class ConcurrentDiskAccessCheck {
  private ConcurrentDiskAccessCheck() {}

  /**
   * Returns whether all nodes see the same data on the disk. For an NBD disk, either the server
   * must guarantee this consistency, or the operator must assert it in the disk's URL.
   */
  public static boolean isConsistent(BlockDevice disk) {
    return !NbdUri.hasNbdScheme(disk.name())
        || disk.features().contains(DeviceFeature.SHARED_FLUSH)
        || NbdUri.parse(disk.name()).multiConn();
  }

  /** Applies {@link #check(BlockDevice)} to several disks. */
  public static void check(List<BlockDevice> disks) throws CommandException {
    for (BlockDevice disk : disks) {
      check(disk);
    }
  }

  /**
   * Checks that a disk is suitable for an array that several nodes will share.
   *
   * @throws CommandException if the disk's server does not guarantee a consistent view
   */
  public static void check(BlockDevice disk) throws CommandException {
    if (!isConsistent(disk)) {
      ArrayException refusal =
          ArrayException.refused(
                  ("%s: its server does not guarantee that all connections see the same data; use"
                          + " mirrorctl serve-disk there or, if you know that the server is consistent, name"
                          + " the disk '%s'. Using --force skips this check, at the risk that nodes read"
                          + " stale data and overwrite newer data with it")
                      .formatted(disk.name(), NbdUri.parse(disk.name()).withMultiConn()))
              .offering(ArrayException.Option.FORCE);
      throw new CommandException(ExitCode.PROTECTED, refusal.getMessage(), refusal);
    }
  }
}

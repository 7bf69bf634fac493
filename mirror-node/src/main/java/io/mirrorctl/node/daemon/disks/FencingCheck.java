package io.mirrorctl.node.daemon.disks;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FenceableDevice;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterMembership;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * The rule that a disk server, reservations or a fence command must cover each member of a
 * clustered array, unless the cluster has opted out. A member that cannot be reached is checked
 * when it is added again. The methods block.
 */
public final class FencingCheck {
  private FencingCheck() {}

  /**
   * Checks disks that were opened as members of a clustered array.
   *
   * @throws CommandException if a dead node could still write to one of them
   */
  public static void check(List<BlockDevice> disks, ClusterMembership cluster) throws IOException {
    refuse(
        disks.stream()
            .filter(disk -> !(disk instanceof FenceableDevice fenced && fenced.supportsFencing()))
            .map(BlockDevice::name)
            .findFirst(),
        cluster);
  }

  /** Checks the members of an array that is about to become clustered. */
  public static void checkNames(List<String> disks, DiskOpener opener, ClusterMembership cluster)
      throws IOException {
    if (!cluster.hasReservations()) {
      refuse(firstWithoutDiskServer(disks, opener), cluster);
    }
  }

  /** Returns the first disk that is known not to be exported by a disk server. */
  public static Optional<String> firstWithoutDiskServer(List<String> disks, DiskOpener opener) {
    return disks.stream().filter(disk -> lacksDiskServer(disk, opener)).findFirst();
  }

  private static boolean lacksDiskServer(String disk, DiskOpener opener) {
    if (!NbdUri.hasNbdScheme(disk)) {
      return true;
    }
    try (BlockDevice device = opener.open(disk, new DeviceAccess.ReadOnly())) {
      return device instanceof NbdDevice export
          && !export.description().startsWith(NbdExports.FENCED_DISK);
    } catch (IOException _) {
      return false;
    }
  }

  private static void refuse(Optional<String> unfenced, ClusterMembership cluster)
      throws IOException {
    if (unfenced.isPresent()
        && !cluster.operations().fencing().required()
        && !cluster.operations().hasOptedOutOfFencing()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          ("nothing fences %s, so a node that was paused could overwrite newer data on it. Export"
                  + " it with mirrorctl serve-disk, or start the nodes with --fence reservations or"
                  + " --fence exec:CMD; see mirrorctl help fencing. To accept the risk for all of"
                  + " cluster %s, start a node with --fence none")
              .formatted(unfenced.get(), cluster.cluster()));
    }
  }
}

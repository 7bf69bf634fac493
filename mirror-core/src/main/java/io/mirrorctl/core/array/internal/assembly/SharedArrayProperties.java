package io.mirrorctl.core.array.internal.assembly;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.util.List;
import java.util.UUID;

/**
 * The array properties that all nodes must agree on before any node assembles a shared array.
 *
 * @param uuid the UUID of the array
 * @param kind the type of the array's bitmap; only arrays with a clustered bitmap can be shared
 * @param slots the number of nodes that can use the array concurrently; 0 without a clustered
 *     bitmap
 * @param maxSectorBytes the largest sector size of the members in bytes, which is also the minimum
 *     request size on a shared array
 * @param chunkBytes the number of bytes that one bit of the bitmap covers; 0 without a bitmap
 * @param sizeBytes the size of the array
 * @param keepsRedo whether the end of the array is reserved for atomic writes. Every node must know
 *     about the reservation
 * @param keepsChecksums whether the array has checksums. Every node must maintain the checksums
 */
public record SharedArrayProperties(
    UUID uuid,
    BitmapKind kind,
    int slots,
    int maxSectorBytes,
    long chunkBytes,
    long sizeBytes,
    boolean keepsRedo,
    boolean keepsChecksums) {

  /** Reads the properties from the available members, in the same way as an assembly would. */
  public static SharedArrayProperties read(List<? extends BlockDevice> devices) throws IOException {
    ArrayOptions inspectOptions =
        ArrayOptions.DEFAULT.withReadOnly(true).withRun(true).withForce(true);
    return AssembledArrayState.read(
            "", devices, inspectOptions, ClusterPort.singleNode(), DiskWatchdog.withoutTimeout())
        .sharedProperties();
  }

  /**
   * Checks that the disks form a complete array. A complete array can start without the operator's
   * permission to run degraded.
   *
   * @throws ArrayException with a message that names the missing members
   */
  public static void checkComplete(List<? extends BlockDevice> devices) throws IOException {
    AssembledArrayState _ =
        AssembledArrayState.read(
            "",
            devices,
            ArrayOptions.DEFAULT.withReadOnly(true),
            ClusterPort.singleNode(),
            DiskWatchdog.withoutTimeout());
  }
}

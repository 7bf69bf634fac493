package io.mirrorctl.core.array.internal.assembly;

import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.DiskWatch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.util.List;
import java.util.UUID;

/**
 * What the nodes that share an array must agree upon before any of them assembles it.
 *
 * @param uuid of the array
 * @param kind of its bitmap; only arrays with a clustered one can be shared
 * @param slots how many nodes can have it in use at a time; 0 without a clustered bitmap
 * @param unit bytes in the largest sector of the members: the smallest request of a shared array
 * @param chunkBytes what one bit of the bitmap stands for; 0 without one
 * @param sizeBytes of the array
 * @param keepsRedo whether its end is taken for atomic writes, which every node has to know
 * @param keepsChecksums whether it has checksums, which every node has to keep
 */
public record ArrayIdentity(
    UUID uuid,
    BitmapKind kind,
    int slots,
    int unit,
    long chunkBytes,
    long sizeBytes,
    boolean keepsRedo,
    boolean keepsChecksums) {

  /** Reads it from the members at hand, as an assembly of them would. */
  public static ArrayIdentity read(List<? extends BlockDevice> devices) throws IOException {
    ArrayOptions looking = ArrayOptions.DEFAULT.withReadOnly(true).withRun(true).withForce(true);
    return Assembly.read("", devices, looking, ClusterPort.singleNode(), DiskWatch.withoutLimit())
        .identity();
  }

  /**
   * Refuses disks that cannot be assembled without anybody's word that the missing ones may be done
   * without.
   *
   * @throws ArrayException saying which members the others count on
   */
  public static void checkWhole(List<? extends BlockDevice> devices) throws IOException {
    Assembly _ =
        Assembly.read(
            "",
            devices,
            ArrayOptions.DEFAULT.withReadOnly(true),
            ClusterPort.singleNode(),
            DiskWatch.withoutLimit());
  }
}

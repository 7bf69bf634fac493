package io.mirrorctl.core.array.internal.lifecycle;

import io.mirrorctl.core.array.internal.assembly.AssembledArrayState;
import io.mirrorctl.core.array.internal.atomic.AtomicLayer;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.io.ArrayIoPath;
import io.mirrorctl.core.array.internal.io.IoLayer;
import io.mirrorctl.core.array.internal.management.PendingMemberChange;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.array.internal.metadata.MetadataLayer;

/** The components that start and stop an array. */
public record LifecycleLayer(ArrayLifecycle lifecycle, ArrayShutdownMetadataWriter shutdownWriter) {

  /**
   * Creates the layer, and registers it with the metadata layer so that it stops the array's I/O if
   * another owner takes the disks.
   *
   * @param afterCleanStop called after the final metadata update, while the disks are still open
   */
  public static LifecycleLayer create(
      ArrayContext context,
      MembershipLayer membership,
      IoLayer io,
      MetadataLayer metadata,
      AssembledArrayState assembly,
      ArrayIoPath ioPath,
      ArrayChecksumManager checksums,
      AtomicLayer atomic,
      PendingMemberChange pendingChange,
      Runnable afterCleanStop) {
    var shutdownWriter =
        new ArrayShutdownMetadataWriter(
            context.access(),
            context.kind(),
            assembly.sectorSize(),
            membership.members(),
            io.writes(),
            metadata.bitmap(),
            metadata.superblocks(),
            context.cluster(),
            ioPath,
            atomic.redo(),
            checksums);
    var lifecycle =
        new ArrayLifecycle(
            context,
            membership,
            io,
            metadata,
            assembly,
            checksums,
            atomic.recovery(),
            pendingChange,
            shutdownWriter,
            afterCleanStop,
            ioPath::requestCount);
    metadata
        .identityMonitor()
        .setLossListeners(lifecycle::onChangedByOtherOwner, lifecycle::overruled);
    return new LifecycleLayer(lifecycle, shutdownWriter);
  }
}

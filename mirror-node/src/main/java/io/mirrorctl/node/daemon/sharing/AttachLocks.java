package io.mirrorctl.node.daemon.sharing;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.node.daemon.arrays.ClusterWideAttachmentLock;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import java.util.Optional;

/**
 * The locks that decide which hosts may attach an array.
 *
 * @param shared empty unless the array is clustered
 */
public record AttachLocks(ExclusiveClientAttachLock exclusive, Optional<SharedAttachLock> shared) {

  /** Adds shared attachments to the exclusive lock of an array, if that lock is cluster-wide. */
  public static AttachLocks start(RunningArray array, ExclusiveClientAttachLock exclusive) {
    if (!(exclusive instanceof ClusterWideAttachmentLock attached)) {
      return new AttachLocks(exclusive, Optional.empty());
    }
    ClusterArray clustered = array.shared().orElseThrow();
    var target =
        new SharedAttachments.Array(
            array.name(),
            array.uuid(),
            clustered.lockspaceContext(),
            clustered.lockspace(),
            clustered::hasWritesInDoubt);
    return new AttachLocks(exclusive, Optional.of(SharedAttachments.start(target, attached)));
  }
}

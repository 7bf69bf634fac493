package io.mirrorctl.core.array.internal.ownership;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ArrayOwnerIdentity;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.OwnershipClaimArea;
import io.mirrorctl.core.format.OwnershipClaimReadResult;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * A guard that prevents a disk from being overwritten while its ownership record shows that a node
 * is using it.
 */
public final class InUseDiskGuard {
  private InUseDiskGuard() {}

  /**
   * Checks the ownership records (claims) on a disk, if the disk is a member of a clustered array.
   * The check takes several seconds if a node holds a claim.
   *
   * @throws ArrayException if the owner is still renewing its claim; an abandoned claim is not an
   *     obstacle
   */
  public static void check(BlockDevice disk, Env env) throws IOException {
    MemberMetadata metadata = MemberMetadata.read(disk);
    Optional<OwnershipClaimArea> area = metadata.claimArea();
    if (area.isEmpty()
        || !OwnershipClaimArea.supportsDevice(disk)
        || !(metadata.superblock() instanceof SuperblockReadResult.Valid(Superblock superblock))) {
      return;
    }
    ArrayOwnerIdentity observer = ArrayOwnerIdentity.exclusive(env.randomUuid(), "");
    var liveness = new OwnerLivenessMonitor(superblock.setUuid(), observer, env::millis);
    boolean unknown = true;
    while (unknown) {
      long readStartMillis = liveness.now();
      List<OwnershipClaimReadResult> reads = area.get().read(disk);
      List<OwnerLivenessMonitor.ClaimState> states =
          liveness.observe(superblock.deviceUuid(), readStartMillis, reads);
      int liveSlot = states.indexOf(OwnerLivenessMonitor.ClaimState.LIVE);
      if (liveSlot >= 0) {
        throw ArrayException.refused(
            ("%s is in use by %s, which is still renewing its claim on the disk; stop"
                    + " the array there first")
                .formatted(disk.name(), OwnerLivenessMonitor.describeOwner(reads.get(liveSlot))));
      }
      unknown = states.contains(OwnerLivenessMonitor.ClaimState.UNKNOWN);
      if (unknown) {
        OwnerLivenessMonitor.sleepUntilNextPoll(env, disk.name() + " is in use");
      }
    }
  }
}

package io.mirrorctl.volume.restore;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * Stops a rollback before it fills an overcommitted pool, which would stall the pool's other
 * volumes too. The check before the first write cannot ensure that, because it may rest on an
 * estimate, and other volumes keep writing.
 *
 * <p>Threading: one thread.
 */
final class RollbackSpaceGuard {
  /** A pool is listed again after this fraction of its free space has been written. */
  private static final int STEPS_PER_FREE_SPACE = 8;

  /** Keeps a rollback that overwrites in place from listing a nearly full pool for every write. */
  private static final int MAX_STEPS = 1000;

  private final VolumeContext context;
  private final long minStepBytes;

  /** The free space that must remain in each overcommitted pool. */
  private final Map<UUID, Long> floors = new LinkedHashMap<>();

  private long bytesUntilCheck = Long.MAX_VALUE;

  /** Creates a guard from the listings with which a rollback of that much data was admitted. */
  RollbackSpaceGuard(
      VolumeContext context,
      VolumeRecord volume,
      MemberView members,
      PoolListings pools,
      long dataBytes) {
    this.context = context;
    this.minStepBytes = dataBytes / MAX_STEPS;
    for (VolumeFile file : volume.memberFiles()) {
      pools
          .usable(file.pool())
          .filter(
              status -> members.isInUse(file) && !status.space().backsPromises(status.files(), 0))
          .map(PoolStatus::space)
          .ifPresent(space -> {
            long free = freeBytes(space);
            long reserve = free - space.roomForRollbackBytes();
            // The other half is for metadata, and lets a rollback in place run in a fuller pool.
            floors.put(file.pool(), Math.min(reserve, free) / 2);
            checkWithinStepOf(free);
          });
    }
  }

  private static long freeBytes(PoolSpace space) {
    return Math.max(0, space.capacityBytes() - space.usedBytes());
  }

  private void checkWithinStepOf(long freeBytes) {
    bytesUntilCheck =
        Math.min(bytesUntilCheck, Math.max(minStepBytes, freeBytes / STEPS_PER_FREE_SPACE));
  }

  /**
   * Counts data that is about to be written.
   *
   * @throws DeviceException with {@link IoFailure#NO_SPACE} if the rollback must stop
   */
  void beforeWriting(long bytes) throws IOException {
    bytesUntilCheck -= bytes;
    if (bytesUntilCheck >= 0) {
      return;
    }
    bytesUntilCheck = Long.MAX_VALUE;
    for (Map.Entry<UUID, Long> floor : floors.entrySet()) {
      PoolListings pools = context.pools().refresh(floor.getKey());
      Optional<Long> free = pools.usable(floor.getKey()).map(status -> freeBytes(status.space()));
      if (free.isPresent() && free.get() < floor.getValue()) {
        throw new DeviceException(
            IoFailure.NO_SPACE,
            "%s is almost full; %s"
                .formatted(pools.label(floor.getKey()), RollbackRules.SPACE_ADVICE));
      }
      checkWithinStepOf(free.orElse(floor.getValue()));
    }
  }
}

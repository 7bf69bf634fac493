package io.mirrorctl.volume.space;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.SyncSpace;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;

/** Applies the space of the pools to the resyncs, rebuilds and re-adds of one volume. */
public final class VolumeSyncSpace implements SyncSpace {
  private final VolumeContext context;
  private final CopyAdmission admission;
  private final UUID array;

  /**
   * How much more than its estimate each file needed when its copy was short of space. Without it,
   * the file would be re-added and stopped for ever.
   */
  private final Map<VolumeFile, Long> underestimates = new ConcurrentHashMap<>();

  public VolumeSyncSpace(VolumeContext context, CopyAdmission admission, UUID array) {
    this.context = context;
    this.admission = admission;
    this.array = array;
  }

  private Optional<VolumeFile> fileOf(String disk) {
    return record().stream()
        .flatMap(VolumeRecord::claimedFiles)
        .filter(file -> file.matches(disk))
        .findFirst();
  }

  private Optional<VolumeRecord> record() {
    return context.records().cached().find(array);
  }

  private long growthBytes(VolumeFile file) {
    return record()
        .map(record -> admission.growthBytes(record, file, context.pools().cached()))
        .orElse(0L);
  }

  /**
   * Returns the storage that a returning member will take, or a negative amount if it has missed
   * more trims than writes.
   */
  private long estimateBytes(VolumeFile file) {
    boolean isUnfinished =
        record()
            .flatMap(record -> record.copy(file))
            .flatMap(VolumeRecord.Copy::replaces)
            .isPresent();
    // The meter covers the chunks that only other nodes have written.
    long dirtyBytes =
        context
            .host()
            .running(array)
            .map(running -> running.array().status())
            .map(status -> status.dirtyChunks() * status.bitmapChunkBytes())
            .orElse(Long.MAX_VALUE);
    return Math.min(growthBytes(file), isUnfinished ? Long.MAX_VALUE : dirtyBytes);
  }

  private Optional<PoolStatus> ifOvercommitted(VolumeFile file) {
    return context
        .pools()
        .lastKnown(file.pool())
        .filter(one -> !one.space().backsPromises(one.files(), 0));
  }

  @Override
  public Economy economy(String disk) {
    return fileOf(disk)
        .flatMap(this::ifOvercommitted)
        .map(status -> status.reflinks() ? Economy.HOLES_AND_SHARED_BLOCKS : Economy.HOLES)
        .orElse(Economy.NONE);
  }

  @Override
  public Optional<Meter> meter(String disk, boolean byBitmap) {
    return fileOf(disk).map(file -> new CopyMeter(context, file.pool(), target(file, byBitmap)));
  }

  private CopyMeter.Target target(VolumeFile file, boolean byBitmap) {
    underestimates.remove(file);
    return new CopyMeter.Target() {
      @Override
      public long limitBytes(PoolSpace space) {
        return byBitmap ? admission.catchUpLimitBytes(file.pool(), space) : space.copyLimitBytes();
      }

      @Override
      public long missingBytes() {
        return Math.max(0, growthBytes(file));
      }

      @Override
      public void onShortage(long neededBytes) {
        underestimates.put(file, Math.max(0, neededBytes - estimateBytes(file)));
      }
    };
  }

  private boolean fits(
      VolumeFile file, PoolSpace space, PoolListings pools, boolean ranOutOfSpace) {
    if (pools.usable(file.pool()).isEmpty()) {
      return !ranOutOfSpace;
    }
    long missing =
        Math.min(
            Math.max(0, growthBytes(file)),
            estimateBytes(file) + underestimates.getOrDefault(file, 0L));
    long others =
        admission
            .pending(
                other -> other.pool().equals(file.pool()) && !other.equals(file),
                pools,
                context.records().cached())
            .dataBytes();
    // A pool may get below its limits only after several members have applied their trims.
    if (missing < 0) {
      return true;
    }
    return space.usedBytes() + missing + others
        <= (ranOutOfSpace
            ? space.retryLimitBytes()
            : admission.catchUpLimitBytes(file.pool(), space));
  }

  @Override
  public void checkReAdd(String disk, boolean ranOutOfSpace) throws IOException {
    Optional<VolumeFile> file = fileOf(disk);
    if (file.isEmpty()) {
      return;
    }
    UUID pool = file.get().pool();
    PoolListings pools = context.pools().refresh(pool);
    if (ifOvercommitted(file.get())
        .filter(status -> !fits(file.get(), status.space(), pools, ranOutOfSpace))
        .isPresent()) {
      // The text has no amounts, because each change of it is stored and logged.
      throw ArrayException.failed(
          "%s has no room for the data that this copy lacks; delete snapshots or volumes there, trim volumes, or enlarge the pool"
              .formatted(pools.label(pool)));
    }
  }
}

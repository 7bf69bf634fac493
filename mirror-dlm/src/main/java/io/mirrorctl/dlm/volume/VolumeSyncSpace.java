package io.mirrorctl.dlm.volume;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.SyncSpace;
import io.mirrorctl.core.pool.PoolStatus;
import java.io.IOException;
import java.util.Optional;
import java.util.UUID;

/** Applies the space of the pools to the resyncs, rebuilds and re-adds of one volume. */
record VolumeSyncSpace(VolumeContext context, CopyAdmission admission, UUID array)
    implements SyncSpace {

  private Optional<VolumeFile> fileOf(String disk) {
    return record().stream()
        .flatMap(VolumeRecord::claimedFiles)
        .filter(file -> file.matches(disk))
        .findFirst();
  }

  private Optional<VolumeRecord> record() {
    return context.records().cached().find(array);
  }

  private long missingBytes(VolumeFile file, PoolListings pools) {
    return record().map(record -> admission.missingBytes(record, file, pools)).orElse(0L);
  }

  private static Optional<PoolStatus> ifOvercommitted(VolumeFile file, PoolListings pools) {
    return pools.usable(file.pool()).filter(one -> !one.space().backsPromises(one.files(), 0));
  }

  @Override
  public Economy economy(String disk) {
    return fileOf(disk)
        .flatMap(file -> ifOvercommitted(file, context.pools().cached()))
        .map(status -> status.reflinks() ? Economy.HOLES_AND_SHARED_BLOCKS : Economy.HOLES)
        .orElse(Economy.NONE);
  }

  @Override
  public Optional<Meter> meter(String disk, boolean byBitmap) {
    return fileOf(disk)
        .map(file ->
            new CopyMeter(context, file.pool(), byBitmap, pools -> missingBytes(file, pools)));
  }

  @Override
  public void checkReAdd(String disk, boolean ranOutOfSpace) throws IOException {
    Optional<VolumeFile> file = fileOf(disk);
    if (file.isEmpty()) {
      return;
    }
    UUID pool = file.get().pool();
    PoolListings pools = context.pools().refresh(pool);
    long missing = missingBytes(file.get(), pools);
    long others = admission.pending(pool, pools, context.records().cached()).dataBytes();
    if (ifOvercommitted(file.get(), pools)
        .filter(status -> !status.space().admitsCatchUp(missing + others, ranOutOfSpace))
        .isPresent()) {
      // The text has no amounts, because each change of it is stored and logged.
      throw ArrayException.failed(
          "%s has no room for the data that this copy lacks; delete snapshots or volumes there, trim volumes, or enlarge the pool"
              .formatted(pools.label(pool)));
    }
  }
}

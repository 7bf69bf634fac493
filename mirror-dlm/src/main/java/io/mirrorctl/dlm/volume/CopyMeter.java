package io.mirrorctl.dlm.volume;

import io.mirrorctl.core.array.SyncSpace;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.core.pool.PoolStatus;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.function.ToLongFunction;

/**
 * Ends a copy into one file before it fills the file's pool. Each listing of the pool allows the
 * copy a small part of the remaining room, so the listings become more frequent as the pool fills,
 * however fast the copy is.
 *
 * <p>Threading: one thread at a time.
 */
final class CopyMeter implements SyncSpace.Meter {
  /** The number of copies that can use up their allowances together without passing the limit. */
  private static final int SHARES = 16;

  /** How long an allowance lasts, because clients and other programs take space too. */
  private static final long VALID_MILLIS = 1000;

  private final VolumeContext context;
  private final UUID pool;
  private final boolean isCatchUp;
  private final ToLongFunction<PoolListings> missingBytes;

  private OptionalLong catchUpLimit = OptionalLong.empty();
  private long allowance;
  private long listedMillis;

  /**
   * Creates a meter.
   *
   * @param isCatchUp whether the file only receives the writes that it has missed
   * @param missingBytes returns the storage that the file is known to need in addition
   */
  CopyMeter(
      VolumeContext context,
      UUID pool,
      boolean isCatchUp,
      ToLongFunction<PoolListings> missingBytes) {
    this.context = context;
    this.pool = pool;
    this.isCatchUp = isCatchUp;
    this.missingBytes = missingBytes;
  }

  @Override
  public Optional<String> refusal(long bytes, long remainingBytes) throws IOException {
    if (bytes > allowance || context.env().millis() - listedMillis >= VALID_MILLIS) {
      PoolListings pools = context.pools().refresh(pool);
      listedMillis = context.env().millis();
      // If the pool cannot be listed, the writes show whether it works.
      long room = pools.usable(pool).map(this::roomIn).orElse(Long.MAX_VALUE);
      if (room < Math.min(remainingBytes, missingBytes.applyAsLong(pools))) {
        return Optional.of(
            "%s needs its remaining space for running volumes".formatted(pools.label(pool)));
      }
      allowance = room / SHARES;
    }
    allowance -= bytes;
    return Optional.empty();
  }

  /** Returns the space below the limit, which is negative if the pool has passed it. */
  private long roomIn(PoolStatus status) {
    PoolSpace space = status.space();
    if (space.backsPromises(status.files(), 0)) {
      return space.capacityBytes() - space.usedBytes();
    }
    if (isCatchUp && catchUpLimit.isEmpty()) {
      catchUpLimit = OptionalLong.of(space.catchUpLimitBytes());
    }
    return Math.max(space.copyLimitBytes(), catchUpLimit.orElse(0)) - space.usedBytes();
  }
}

package io.mirrorctl.volume.space;

import io.mirrorctl.core.array.SyncSpace;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.volume.state.VolumeContext;
import java.io.Closeable;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * Ends a copy into one file before it fills the file's pool. Each listing of the pool allows the
 * copy a small part of the remaining room, so the listings become more frequent as the pool fills,
 * however fast the copy is.
 *
 * <p>Threading: one thread at a time.
 */
public final class CopyMeter implements SyncSpace.Meter {
  /** The number of copies that can use up their allowances together without passing the limit. */
  private static final int SHARES = 16;

  /** How long an allowance lasts, because clients and other programs take space too. */
  private static final long VALID_MILLIS = 1000;

  private final VolumeContext context;
  private final UUID pool;
  private final Target target;
  private Optional<PoolStatus> listing = Optional.empty();
  private OptionalLong limit = OptionalLong.empty();

  /** The space below the limit in {@link #listing}, less the steps since. It can be negative. */
  private long room = Long.MAX_VALUE;

  private long allowance;
  private long listedMillis;

  /** The file that is written. The defaults describe a new file with an unknown amount of data. */
  public interface Target {
    Target NEW_FILE = new Target() {};

    /** Returns the use of the pool at which a copy that starts now ends. */
    default long limitBytes(PoolSpace space) {
      return space.copyLimitBytes();
    }

    /** Returns the storage that the file is known to need in addition. */
    default long missingBytes() {
      return 0;
    }

    /** Reports that the copy may end now, while it still needs the given storage. */
    default void onShortage(long neededBytes) {}
  }

  public CopyMeter(VolumeContext context, UUID pool, Target target) {
    this.context = context;
    this.pool = pool;
    this.target = target;
  }

  @Override
  public boolean isTight(long remainingBytes) throws IOException {
    boolean _ = list();
    return isLimited() && room < remainingBytes;
  }

  @Override
  public Optional<String> refusal(long bytes, long remainingBytes, Closeable windows)
      throws IOException {
    if (bytes > allowance || context.env().millis() - listedMillis >= VALID_MILLIS) {
      windows.close();
      long needed = list() ? Math.min(remainingBytes, target.missingBytes()) : bytes;
      if (isLimited() && room < needed + bytes) {
        target.onShortage(needed);
      }
      if (isLimited() && room < needed) {
        return Optional.of(
            "%s needs its remaining space for running volumes"
                .formatted(context.pools().cached().label(pool)));
      }
      allowance = room / SHARES;
    }
    allowance -= bytes;
    room -= isLimited() ? bytes : 0;
    return Optional.empty();
  }

  private boolean isLimited() {
    return listing.filter(status -> !status.space().backsPromises(status.files(), 0)).isPresent();
  }

  /** Lists the pool, and returns whether the room has been updated. A late listing counts once. */
  private boolean list() throws IOException {
    boolean isCurrent = context.pools().tryRefresh(pool);
    listedMillis = context.env().millis();
    Optional<PoolStatus> latest = context.pools().lastKnown(pool);
    if (latest.isEmpty() || (!isCurrent && latest.equals(listing))) {
      return false;
    }
    listing = latest;
    PoolSpace space = latest.get().space();
    if (isLimited() && limit.isEmpty()) {
      limit = OptionalLong.of(target.limitBytes(space));
    }
    long end =
        isLimited() ? Math.max(space.copyLimitBytes(), limit.orElseThrow()) : space.capacityBytes();
    room = end - space.usedBytes();
    return true;
  }
}

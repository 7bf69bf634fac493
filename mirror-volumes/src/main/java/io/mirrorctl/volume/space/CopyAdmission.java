package io.mirrorctl.volume.space;

import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.pool.PoolFile;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Copy;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import java.time.Duration;
import java.util.Comparator;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;

/**
 * Decides whether a pool has room for the data of a rebuild, an import or a copying clone. It
 * estimates what this copy and all others will write, and applies the limits of {@link PoolSpace}.
 * {@link CopyMeter} follows a copy once it runs.
 *
 * <p>Threading: any thread. No method blocks.
 */
public final class CopyAdmission {
  /** How long a pool keeps its limit for catch-ups. */
  private static final Duration LIMIT_LIFETIME = Duration.ofHours(1);

  private record CatchUpLimit(long bytes, long grantedMillis) {}

  private final VolumeContext context;
  private final Map<UUID, CatchUpLimit> catchUpLimits = new ConcurrentHashMap<>();

  /**
   * How far an unfinished copy of each volume has outgrown its source. Without it, a copy that is
   * larger than its estimate would be admitted and stopped for ever.
   */
  private final Map<UUID, Long> surplus = new ConcurrentHashMap<>();

  public CopyAdmission(VolumeContext context) {
    this.context = context;
  }

  /** Compares the unfinished copies of a volume with their source. */
  public void observe(VolumeRecord record, MemberView members, PoolListings pools) {
    for (Copy copy : record.files()) {
      if (copy.replaces().isPresent()
          && (members.isInUse(copy.file()) || members.ranOutOfSpace(copy.file()))) {
        sourceBytes(record, pools)
            .map(source -> allocatedBytes(copy.file(), pools) - source)
            .filter(bytes -> bytes > 0)
            .ifPresent(bytes -> surplus.merge(record.uuid(), bytes, Math::max));
      }
    }
  }

  /** Forgets what was observed of a volume that needs no copy. */
  public void forget(UUID array) {
    surplus.remove(array);
  }

  /** Returns the storage that a new copy of a volume is expected to occupy. */
  public long expectedBytes(VolumeRecord record, PoolListings pools) {
    return sourceBytes(record, pools)
        .map(bytes -> bytes + surplus.getOrDefault(record.uuid(), 0L))
        .orElse(record.sizeBytes());
  }

  /** Returns the storage that a member is known to lack, compared with its source. */
  long missingBytes(VolumeRecord record, VolumeFile file, PoolListings pools) {
    return Math.max(0, sourceBytes(record, pools).orElse(0L) - allocatedBytes(file, pools));
  }

  /**
   * Returns how much more storage the source has than a member, or 0 if one is not listed. It can
   * be negative.
   */
  long growthBytes(VolumeRecord record, VolumeFile file, PoolListings pools) {
    return pools
        .listed(file)
        .map(own -> Math.min(own.sizeBytes(), own.allocatedBytes()))
        .flatMap(own -> sourceBytes(record, pools).map(source -> source - own))
        .orElse(0L);
  }

  /**
   * Returns the use at which catch-ups end. Successive ones share it, or they would fill the pool.
   */
  long catchUpLimitBytes(UUID pool, PoolSpace space) {
    long fresh = space.catchUpLimitBytes();
    if (fresh <= space.copyLimitBytes()) {
      catchUpLimits.remove(pool);
      return fresh;
    }
    long now = context.env().millis();
    long kept =
        catchUpLimits
            .merge(
                pool,
                new CatchUpLimit(fresh, now),
                (old, next) -> now - old.grantedMillis() < LIMIT_LIFETIME.toMillis() ? old : next)
            .bytes();
    return Math.max(kept, space.copyLimitBytes());
  }

  private Optional<Long> sourceBytes(VolumeRecord record, PoolListings pools) {
    Optional<MemberView> members = membersOf(record);
    return record.memberFiles().stream()
        .filter(file -> members.map(known -> known.isInSync(file)).orElse(true))
        .flatMap(file -> pools.listed(file).stream())
        .map(file -> Math.min(file.sizeBytes(), file.allocatedBytes()))
        .max(Comparator.naturalOrder());
  }

  private Optional<MemberView> membersOf(VolumeRecord record) {
    return context.host().running(record.uuid()).map(one -> MemberView.of(one.array()));
  }

  private static Optional<PoolFile> listed(VolumeFile file, PoolListings pools) {
    return pools.listed(file).or(() -> pools.listed(file.asTemporary()));
  }

  private static long allocatedBytes(VolumeFile file, PoolListings pools) {
    return listed(file, pools).map(PoolFile::allocatedBytes).orElse(0L);
  }

  /**
   * The demands of the copies that are in progress in one pool.
   *
   * @param dataBytes what they will still write
   * @param fileBytes the size of their files that do not exist yet
   */
  record Pending(long dataBytes, long fileBytes) {}

  Pending pending(Predicate<VolumeFile> isCounted, PoolListings pools, VolumeRecords.View current) {
    long dataBytes = 0;
    long fileBytes = 0;
    for (VolumeRecord record : current.all()) {
      for (Copy copy : record.files()) {
        VolumeFile file = copy.file();
        if (isCounted.test(file) && isBeingFilled(record, copy)) {
          dataBytes +=
              record.state() == State.CREATING
                  ? Math.max(
                      0, context.records().fills().bytesOf(file) - allocatedBytes(file, pools))
                  : missingBytes(record, file, pools);
          fileBytes += listed(file, pools).isEmpty() ? record.sizeBytes() : 0;
        }
      }
    }
    return new Pending(dataBytes, fileBytes);
  }

  private boolean isBeingFilled(VolumeRecord record, Copy copy) {
    if (record.state() != State.READY) {
      return record.state() == State.CREATING && context.records().isBusy(record);
    }
    Optional<MemberState> state =
        membersOf(record)
            .flatMap(members -> members.member(copy.file()))
            .map(member -> member.state());
    return (copy.replaces().isPresent() && !copy.excluded())
        ? state.filter(MemberState.Faulty.class::isInstance).isEmpty()
        : state.filter(MemberState.Recovering.class::isInstance).isPresent();
  }

  /** Returns why an available pool has no room for the data of a new file, as a clause. */
  public Optional<String> lackOfRoom(
      PoolState pool,
      long fileBytes,
      long dataBytes,
      PoolListings pools,
      VolumeRecords.View current) {
    PoolStatus status = pool.status().orElseThrow();
    Pending others = pending(file -> file.pool().equals(pool.pool().uuid()), pools, current);
    long room = Math.max(0, status.space().roomForNewCopiesBytes() - others.dataBytes());
    if (dataBytes <= room
        || status.space().backsPromises(status.files(), fileBytes + others.fileBytes())) {
      return Optional.empty();
    }
    return Optional.of(
        "%s has room for %s of data instead of %s%s"
            .formatted(
                pool.pool().label(),
                ByteSize.format(room),
                ByteSize.format(dataBytes),
                others.dataBytes() > 0 ? " after the copies that are in progress" : ""));
  }
}

package io.mirrorctl.core.pool;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.math.LongMath;
import java.util.List;
import java.util.Optional;

/**
 * The space of a pool, and the rules that decide whether it accepts a new or larger file. Member
 * files are sparse, so a pool counts each at its full size, which it has <em>promised</em>. A
 * snapshot counts with what it can retain.
 *
 * @param capacityBytes the size of the file system, without what it reserves for other users
 * @param usedBytes the storage that member files and all other files occupy
 * @param memberBytes the part of {@code usedBytes} that members and snapshots occupy
 * @param promisedBytes the sum of the sizes of all member files, and of what snapshots can retain
 * @param overcommit the factor by which the operator has raised the limit for promises, at least 1
 */
public record PoolSpace(
    long capacityBytes, long usedBytes, long memberBytes, long promisedBytes, double overcommit) {
  /** The share of the capacity from which a pool is reported as nearly full. */
  public static final double WARNING_SHARE = 0.85;

  /** The share of the capacity that limits both the promises and the use of a growing pool. */
  public static final double LIMIT_SHARE = 0.90;

  /** What the extent maps and other metadata can occupy if every block is an extent of its own. */
  private static final double METADATA_SHARE = 0.03;

  /** The share of a pool that a rollback leaves free for extent maps and other volumes. */
  private static final double ROLLBACK_RESERVE_SHARE = 0.02;

  public PoolSpace {
    checkArgument(
        capacityBytes >= 0 && usedBytes >= 0 && memberBytes >= 0 && promisedBytes >= 0,
        "an amount of space is negative");
    checkArgument(
        overcommit >= 1 && Double.isFinite(overcommit),
        "the overcommit factor must be at least 1, but is %s",
        overcommit);
  }

  /** Returns the storage that is occupied by anything other than member files. */
  public long foreignBytes() {
    return Math.max(0, usedBytes - memberBytes);
  }

  /** Returns the largest total size of member files that the pool accepts. */
  public long promiseLimitBytes() {
    return (long) (Math.max(0, capacityBytes - foreignBytes()) * LIMIT_SHARE * overcommit);
  }

  /** Returns the size of the largest file that the pool accepts, which is 0 if it is full. */
  public long unpromisedBytes() {
    return isFull() ? 0 : Math.max(0, promiseLimitBytes() - promisedBytes);
  }

  /** Returns whether the pool would accept its present files. */
  boolean isWithinLimits() {
    return !isFull() && promisedBytes <= promiseLimitBytes();
  }

  /**
   * Returns why the pool refuses a snapshot that adds the given amount, and what helps. The text
   * continues a sentence that begins with the pool.
   */
  public Optional<String> refusalOfSnapshot(long addedBytes) {
    if (isFull()) {
      return Optional.of(
          "is at least 90% full; delete snapshots, trim volumes, or enlarge the pool");
    }
    long lack = LongMath.saturatedAdd(promisedBytes, addedBytes) - promiseLimitBytes();
    return lack <= 0
        ? Optional.empty()
        : Optional.of(
            ("lacks %d MiB to keep the snapshot while its volumes are overwritten; delete snapshots, trim"
                    + " the volume, enlarge the pool, or raise the limit with mirrorctl setup --overcommit N")
                .formatted(Math.ceilDiv(lack, 1 << 20)));
  }

  /**
   * Returns the space that is missing to overwrite all members. It is 0 for an overcommitted pool,
   * which gives no such guarantee.
   */
  public long shortfallBytes() {
    long usable = (long) (Math.max(0, capacityBytes - foreignBytes()) * (1 - METADATA_SHARE));
    return overcommit > 1 ? 0 : Math.max(0, promisedBytes - usable);
  }

  /** Returns whether the actual use calls for a warning. */
  public boolean isNearlyFull() {
    return usedBytes >= capacityBytes * WARNING_SHARE;
  }

  /** Returns whether the actual use is so high that the pool refuses new and larger files. */
  public boolean isFull() {
    return usedBytes >= capacityBytes * LIMIT_SHARE;
  }

  /** Returns whether the pool accepts that its files become larger by the given total. */
  public boolean canPromise(long additionalBytes) {
    return additionalBytes <= unpromisedBytes();
  }

  /**
   * Returns whether the file system can store everything that is promised. A copy then takes only
   * its own space, and none of the following limits applies to it.
   *
   * @param files the member files, whose holes must fit even if shared blocks hide foreign files
   * @param additionalBytes the size of the files that are about to be created
   */
  public boolean backsPromises(List<PoolFile> files, long additionalBytes) {
    long holes =
        files.stream()
            .mapToLong(file -> Math.max(0, file.sizeBytes() - file.allocatedBytes()))
            .sum();
    return promisedBytes <= capacityBytes - foreignBytes() - additionalBytes
        && holes <= capacityBytes - usedBytes - additionalBytes;
  }

  /** Returns the amount of data for which rebuilds, imports and copying clones may start. */
  public long roomForNewCopiesBytes() {
    return Math.max(0, (long) (capacityBytes * LIMIT_SHARE) - usedBytes);
  }

  /** Returns the amount of data that a rollback may add. It is negative if the pool is too full. */
  public long roomForRollbackBytes() {
    return (long) (capacityBytes * (1 - ROLLBACK_RESERVE_SHARE)) - usedBytes;
  }

  /** Returns the use at which a running copy ends, and leaves the last 5% to the volumes. */
  public long copyLimitBytes() {
    return capacityBytes - capacityBytes / 20;
  }

  /**
   * Returns the use at which a returning member that starts now stops catching up. It may take an
   * eighth of the free space, so that a reboot does not cost a full pool its copies.
   */
  public long catchUpLimitBytes() {
    return Math.max(copyLimitBytes(), usedBytes + (capacityBytes - usedBytes) / 8);
  }

  /**
   * Returns the use up to which a member that has run out of space may return. The margin of 1%
   * keeps it from failing again immediately.
   */
  public long retryLimitBytes() {
    return copyLimitBytes() - capacityBytes / 100;
  }
}

package io.mirrorctl.core.array.internal.ownership;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ArrayOwnerIdentity;
import io.mirrorctl.core.format.OwnershipClaimReadResult;
import io.mirrorctl.core.format.OwnershipRecord;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.LongSupplier;

/**
 * A monitor that determines whether another owner is still renewing its ownership record (claim) or
 * has abandoned it. A claim is live if its on-disk block has changed since the monitor first read
 * it. A claim is silent if the owner has left it unchanged for more than three renewal intervals. A
 * host or disk stall that delays the polls may also delay the owner's renewals. The monitor
 * therefore counts the time between two polls as at most one renewal interval, even if more time
 * has passed.
 *
 * <p>Threading: thread-safe.
 */
final class OwnerLivenessMonitor {
  private static final long MARGIN_MILLIS = 1000;

  static final Duration POLL_INTERVAL = Duration.ofMillis(250);

  /** The renewal interval to assume for an ownership record that cannot be decoded. */
  private static final int DEFAULT_INTERVAL_MILLIS = 10_000;

  private final UUID array;
  private final ArrayOwnerIdentity self;
  private final LongSupplier millis;
  private final Map<Key, Observation> observations = new HashMap<>();

  private record Key(UUID member, int slot) {}

  /**
   * The most recently read contents of an ownership record, and the time for which they have stayed
   * unchanged.
   *
   * @param polledAtMillis the time at which the last poll ended
   * @param silentMillis the time in milliseconds during which the owner could have renewed the
   *     claim
   */
  private record Observation(
      OwnershipClaimReadResult read, long polledAtMillis, long silentMillis) {}

  /** What the polls so far have shown about the owner named in a slot's ownership record. */
  enum ClaimState {
    /** The ownership record is not held by any node that uses another ZooKeeper ensemble. */
    NONE,
    /**
     * The ownership record (claim) belongs to a node that uses another ZooKeeper ensemble. It is
     * not known whether that node is alive.
     */
    UNKNOWN,
    /**
     * The ownership record (claim) belongs to a node that uses another ZooKeeper ensemble, and that
     * node is still renewing it.
     */
    LIVE,
    /**
     * The ownership record names an owner from another ZooKeeper ensemble. The record has not been
     * renewed for so long that its owner must be dead.
     */
    SILENT
  }

  /**
   * Creates a monitor.
   *
   * @param millis a monotonic clock
   */
  OwnerLivenessMonitor(UUID array, ArrayOwnerIdentity self, LongSupplier millis) {
    this.array = array;
    this.self = self;
    this.millis = millis;
  }

  long now() {
    return millis.getAsLong();
  }

  /**
   * Examines a member's ownership records (claims), and returns for each slot whether another owner
   * may be alive.
   *
   * @param readStartMillis the value of {@link #now} when the read of the blocks began; the blocks
   *     may not reflect later changes
   */
  synchronized List<ClaimState> observe(
      UUID member, long readStartMillis, List<OwnershipClaimReadResult> blocks) {
    ClaimState[] states = new ClaimState[blocks.size()];
    for (int slot = 0; slot < states.length; slot++) {
      states[slot] = observe(new Key(member, slot), readStartMillis, blocks.get(slot));
    }
    return List.of(states);
  }

  private ClaimState observe(Key key, long readStartMillis, OwnershipClaimReadResult read) {
    if (!isForeign(read) || !isHeld(read)) {
      observations.remove(key);
      return ClaimState.NONE;
    }
    Observation before = observations.get(key);
    if (before == null) {
      observations.put(key, new Observation(read, now(), 0));
      return ClaimState.UNKNOWN;
    }
    if (!before.read().equals(read)) {
      observations.put(key, new Observation(read, now(), 0));
      return ClaimState.LIVE;
    }
    long silentMillis =
        before.silentMillis()
            + Math.clamp(
                readStartMillis - before.polledAtMillis(), 0L, (long) intervalMillis(read));
    observations.put(key, new Observation(read, now(), silentMillis));
    return silentMillis > silenceTimeoutMillis(read) ? ClaimState.SILENT : ClaimState.UNKNOWN;
  }

  /**
   * Returns whether the ownership record names an owner that must not use the array at the same
   * time as this node.
   */
  boolean isForeign(OwnershipClaimReadResult read) {
    return switch (read) {
      case OwnershipClaimReadResult.Valid(OwnershipRecord block) ->
          block.array().equals(array) && !block.owner().ensemble().equals(self.ensemble());
      case OwnershipClaimReadResult.Unsupported _ -> true;
      case OwnershipClaimReadResult.Absent _, OwnershipClaimReadResult.Corrupt _ -> false;
    };
  }

  /**
   * Returns whether the ownership record is held by an owner that is allowed to share the array
   * with this node.
   */
  boolean isHeldByOwnEnsemble(OwnershipClaimReadResult read) {
    return read instanceof OwnershipClaimReadResult.Valid(OwnershipRecord block)
        && block.isHeld()
        && block.array().equals(array)
        && block.owner().ensemble().equals(self.ensemble());
  }

  private static boolean isHeld(OwnershipClaimReadResult read) {
    return !(read instanceof OwnershipClaimReadResult.Valid(OwnershipRecord block))
        || block.isHeld();
  }

  /**
   * Returns the time, in milliseconds, for which a claim can go without renewal before its owner is
   * considered dead.
   */
  static long silenceTimeoutMillis(OwnershipClaimReadResult read) {
    return 3L * intervalMillis(read) + MARGIN_MILLIS;
  }

  /**
   * Returns the interval at which the owner renews its claim, or a default if the interval is
   * unknown.
   */
  static int intervalMillis(OwnershipClaimReadResult read) {
    return decodedRecord(read).map(OwnershipRecord::intervalMillis).orElse(DEFAULT_INTERVAL_MILLIS);
  }

  /**
   * Sleeps until the next poll is due.
   *
   * @param condition the condition that is being checked, which the exception message names if the
   *     thread is interrupted
   */
  static void sleepUntilNextPoll(Env env, String condition) throws InterruptedIOException {
    try {
      env.sleep(POLL_INTERVAL);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while checking whether " + condition);
    }
  }

  /** Returns the ownership record that was read, or empty if it could not be decoded. */
  static Optional<OwnershipRecord> decodedRecord(OwnershipClaimReadResult read) {
    return read instanceof OwnershipClaimReadResult.Valid(OwnershipRecord block)
        ? Optional.of(block)
        : Optional.empty();
  }

  /** Returns a human-readable description of the owner. */
  static String describeOwner(OwnershipClaimReadResult read) {
    return decodedRecord(read)
        .map(block -> block.owner().toString())
        .orElse("a node with a later release of this program");
  }
}

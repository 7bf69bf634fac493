package io.mirrorctl.volume.replacement;

import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;

/**
 * Lets a member that has had I/O errors return to its volume a limited number of times, because the
 * errors may have been brief. The bitmap covers the writes that the member has lost, since a bit is
 * cleared only after a successful flush of all members.
 *
 * <p>Threading: any thread, but one at a time for each volume.
 */
final class MemberRetries {
  private static final System.Logger LOG = System.getLogger(MemberRetries.class.getName());
  private static final int MAX_RETRIES = 5;
  private static final Duration BASE_DELAY = Duration.ofSeconds(5);

  /** How long a retry may take before the member counts as defective again. */
  private static final Duration RETRY_TIME = Duration.ofMinutes(1);

  /** How long a member must work before its earlier retries are forgotten. */
  private static final Duration PROBATION = Duration.ofDays(1);

  /** How long after a member could first be retried the nodes still expect that. */
  private static final Duration EXPECTED_TIME = Duration.ofSeconds(30);

  private record Retries(int count, long lastMillis) {}

  private final VolumeContext context;
  private final Map<VolumeFile, Retries> retries = new ConcurrentHashMap<>();
  private final Map<VolumeFile, Long> eligibleSince = new ConcurrentHashMap<>();

  MemberRetries(VolumeContext context) {
    this.context = context;
  }

  /** Forgets the files that are no longer recorded. */
  void retain(VolumeRecords.View current) {
    if (!retries.isEmpty() || !eligibleSince.isEmpty()) {
      eligibleSince.keySet().retainAll(current.claimedFiles());
      retries.keySet().retainAll(current.claimedFiles());
    }
  }

  /**
   * Begins or ends the retry of a lost member if that is due.
   *
   * @param isLastResort whether no other pool is going to take the copy
   */
  void advance(
      VolumeFile file, MirrorArray array, ReplacementRules rules, BooleanSupplier isLastResort)
      throws IOException {
    Optional<String> disk = rules.members().knownDisk(file);
    PoolListings pools = context.pools().cached();
    if (disk.isEmpty()) {
      return;
    }
    long now = context.env().millis();
    long lostMillis = now - rules.lostFor().apply(file).toMillis();
    Retries past = retries.get(file);
    if (past == null || lostMillis - past.lastMillis() >= PROBATION.toMillis()) {
      past = new Retries(0, lostMillis);
    }
    long elapsed = now - past.lastMillis();
    if (!rules.members().cause(file).equals(Optional.of(DiskFailureCause.DISK_ERROR))) {
      if (now - Math.max(past.lastMillis(), lostMillis) >= RETRY_TIME.toMillis()) {
        array.reAdd().cancelRetry(disk.get());
      }
    } else if (past.count() < MAX_RETRIES
        && (past.count() == 0 || elapsed >= BASE_DELAY.toMillis() << past.count())
        && now > lostMillis
        && pools.listed(file).isPresent()
        && array.reAdd().isActive()
        && isLastResort.getAsBoolean()
        && !ReplacedFileRule.hasFlaws(array)
        && !array.reAdd().mayDiscardOnlyCopy()
        && isReadable(file)) {
      retries.put(file, new Retries(past.count() + 1, now));
      array.reAdd().beginRetry(disk.get());
      LOG.log(
          Level.INFO,
          "{0}: the copy in {1} is tried again after its I/O errors (attempt {2} of {3})",
          file.fileName().volume(),
          pools.label(file.pool()),
          past.count() + 1,
          MAX_RETRIES);
    }
  }

  /** Notes which members could be retried. This method does not block. */
  void observe(VolumeRecord record, MemberView members, PoolListings pools) {
    for (VolumeFile file : record.memberFiles()) {
      if (isEligible(file, members, pools)) {
        eligibleSince.putIfAbsent(file, context.env().millis());
      } else {
        eligibleSince.remove(file);
      }
    }
  }

  /** Returns whether a retry is likely soon. Only the maintainer knows how many remain. */
  boolean isExpected(VolumeFile file, MemberView members, PoolListings pools) {
    long now = context.env().millis();
    return isEligible(file, members, pools)
        && now - eligibleSince.getOrDefault(file, now) < EXPECTED_TIME.toMillis();
  }

  private static boolean isEligible(VolumeFile file, MemberView members, PoolListings pools) {
    return members.cause(file).equals(Optional.of(DiskFailureCause.DISK_ERROR))
        && pools.listed(file).isPresent();
  }

  private boolean isReadable(VolumeFile file) {
    try {
      return context.pools().readSuperblock(file) instanceof SuperblockReadResult.Valid;
    } catch (IOException _) {
      return false; // The member is already reported as faulty.
    }
  }
}

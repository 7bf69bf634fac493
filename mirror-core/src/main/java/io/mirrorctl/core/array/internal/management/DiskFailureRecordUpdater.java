package io.mirrorctl.core.array.internal.management;

import static com.google.common.collect.ImmutableMap.toImmutableMap;

import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.DiskFailureRecorder;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.DiskLocator;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/**
 * Keeps the {@link DiskFailureRecord} consistent with the state of the array. This class records
 * the disk events that cause no I/O error: the absence of a member at startup, its return, and its
 * replacement. It also records read errors on the last in-sync member.
 *
 * <p>Threading: one thread at a time, except that any thread may query the errors.
 */
public final class DiskFailureRecordUpdater {
  private final MemberSetManager members;
  private final DiskFailureRecorder recorder;
  private final Set<Integer> missingAtStart;
  private final long eventsAtStart;
  private final boolean firstNode;
  private final boolean forced;

  /**
   * The read error count of each in-sync member, sampled the last time that the array had
   * redundancy. The array can correct read errors only while it has redundancy.
   */
  private volatile Map<UUID, Integer> correctedErrors = Map.of();

  private boolean startRecorded;

  /**
   * Creates the updater for an array that has just started.
   *
   * @param missingAtStart the device numbers of the members that were absent when this node started
   *     the array
   * @param firstNode whether no other node was using the array
   * @param forced whether the start may have used stale disks
   */
  public DiskFailureRecordUpdater(
      MemberSetManager members, Set<Integer> missingAtStart, boolean firstNode, boolean forced) {
    this.members = members;
    this.recorder = members.failureLog();
    this.missingAtStart = missingAtStart;
    this.eventsAtStart = members.current().events();
    this.firstNode = firstNode;
    this.forced = forced;
  }

  /** Updates the disk failure record and returns it. */
  DiskFailureRecord update(MemberSet set, DiskLocator locator) throws IOException {
    if (firstNode && !startRecorded) {
      recordStart(locator);
      startRecorded = true;
    }
    return recorder.update(record -> reconciled(record, set));
  }

  private void recordStart(DiskLocator locator) throws IOException {
    // The event count decreases when an array is forced to start or is restored from a backup.
    DiskFailureRecord record =
        recorder.update(stored ->
            stored.without(entry ->
                (forced && entry.cause().isTransient())
                    || entry.failure().before() > members.current().events()));
    for (int number : missingAtStart) {
      DiskId disk = record.diskWithNumber(number);
      Optional<DiskId> excluded = locator.findExcluded(disk);
      DiskFailureCause cause =
          forced || excluded.isPresent() ? DiskFailureCause.EXCLUDED : DiskFailureCause.UNREACHABLE;
      recorder.report(
          excluded.orElse(disk), new DiskFailure(cause, eventsAtStart - 1, eventsAtStart + 1));
    }
  }

  private DiskFailureRecord reconciled(DiskFailureRecord stored, MemberSet set) {
    DiskFailureRecord record = stored;
    for (MirrorLeg leg : set.legs()) {
      record = record.withIdentity(leg.member().id());
      if (!leg.isFaulty()) {
        record = record.withDiskInUse(leg.member().id(), set.events());
      }
    }
    for (DiskFailureHistory entry : record.disks()) {
      boolean hasLeftArray =
          entry.cause() != DiskFailureCause.NONE && entry.failure().after() <= set.events();
      if (hasLeftArray && set.isComplete()) {
        record =
            set.has(entry.disk().uuid())
                ? record.update(entry, old -> old.withCause(DiskFailureCause.REPLACED))
                : record.without(entry::equals);
      } else if (entry.cause() != DiskFailureCause.NONE && hasUncorrectedErrors(set)) {
        // The record informs the other nodes, and outlasts a restart. It keeps a cause that takes
        // precedence.
        record = record.update(entry, old -> old.withCause(DiskFailureCause.SOURCE_ERRORS));
      }
    }
    return record;
  }

  /**
   * Samples the read error counters if the array has redundancy. Read errors that occur while it
   * has redundancy are harmless.
   */
  void sampleReadErrors(MemberSet set) {
    if (set.inSync().size() > 1) {
      correctedErrors =
          set.inSync().stream()
              .map(MirrorLeg::member)
              .collect(toImmutableMap(Member::uuid, member -> member.readErrors().get()));
    }
  }

  /**
   * Returns whether the only in-sync member has unreadable data. In that case, a failed disk might
   * still hold a good copy of the unreadable data.
   */
  boolean hasUncorrectedErrors(MemberSet set) {
    return set.inSync().size() == 1 && hasUncorrectedErrors(set.inSync().getFirst().member());
  }

  /**
   * Returns whether the array may have data that no in-sync member can read. A rebuild copies such
   * a gap as a bad block, and only the rebuilt member records it.
   */
  boolean mayLackData(MemberSet set) {
    return hasUncorrectedErrors(set)
        || set.inSync().stream().anyMatch(leg -> !leg.member().badBlocks().isEmpty());
  }

  private boolean hasUncorrectedErrors(Member source) {
    return source.readErrors().get() > correctedErrors.getOrDefault(source.uuid(), 0)
        || !source.badBlocks().isEmpty();
  }
}

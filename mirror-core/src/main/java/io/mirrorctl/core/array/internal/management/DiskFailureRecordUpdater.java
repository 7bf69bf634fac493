package io.mirrorctl.core.array.internal.management;

import static com.google.common.collect.ImmutableMap.toImmutableMap;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.DiskFailureRecorder;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import io.mirrorctl.core.readd.BitmapBaseline;
import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.DiskLocator;
import io.mirrorctl.core.readd.FailureRecording;
import java.io.IOException;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.function.ToLongFunction;

/**
 * Keeps the {@link DiskFailureRecord} consistent with the state of the array. This class records
 * the disk events that cause no I/O error: the absence of a member at startup, its return, and its
 * replacement. It also records read errors on the last in-sync member.
 *
 * <p>Threading: one thread at a time, except that any thread may query the errors and record
 * baselines.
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

  private volatile boolean startPrepared;
  private volatile boolean startRecorded;

  /**
   * Creates the updater for an array that is about to start.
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

  /** Returns whether the record does not show yet why members were missing at the start. */
  boolean isRecordingStart() {
    return firstNode && !startRecorded && !missingAtStart.isEmpty();
  }

  /**
   * Stores the {@link BitmapBaseline} for each member that has failed for a transient cause, and
   * returns the record. This must happen before the array is complete again and clears bits.
   */
  DiskFailureRecord recordBaselines(MemberSet set) throws IOException {
    DiskFailureRecord record = recorder.read();
    List<DiskFailureHistory> lacking =
        record.disks().stream()
            .filter(entry ->
                entry.cause().isTransient() && !entry.spare() && entry.baseline().isEmpty())
            .toList();
    if (lacking.isEmpty() || set.isComplete()) {
      return record;
    }
    Optional<BitmapBaseline> baseline = readBaseline();
    if (baseline.isEmpty() || members.current().events() != set.events()) {
      return record;
    }
    return recorder.update(stored -> {
      DiskFailureRecord next = stored;
      for (DiskFailureHistory entry : lacking) {
        next =
            next.update(entry, old -> old.baseline().isEmpty() ? old.withBaseline(baseline) : old);
      }
      return next;
    });
  }

  private Optional<BitmapBaseline> readBaseline() {
    for (MirrorLeg leg : members.readable()) {
      try {
        if (leg.member().device().isResponsive()) {
          CandidateDisk current = CandidateDisk.read(leg.member().device());
          return Optional.of(
              new BitmapBaseline(
                  current.eventsCleared(), traces(current, RollbackDetectionCounter::cleared)));
        }
      } catch (IOException e) {
        // The array handles the errors of its members, and the next member may be readable.
      }
    }
    return Optional.empty();
  }

  /** Returns one field of the trace of each bitmap slot. */
  static ImmutableList<Long> traces(
      CandidateDisk disk, ToLongFunction<RollbackDetectionCounter> field) throws IOException {
    var values = ImmutableList.<Long>builder();
    for (int slot = 0; slot < disk.metadata().bitmapHeaders().size(); slot++) {
      values.add(field.applyAsLong(disk.metadata().readTrace(disk.device(), slot)));
    }
    return values.build();
  }

  /**
   * Opens the store, and queues the identities of the members and the causes of their absence. They
   * must be stored before the start writes a superblock, because that write erases the evidence
   * that a member was missing.
   */
  public void prepareStart(FailureRecording recording, Instant now) {
    recorder.open(recording.store());
    if (firstNode) {
      MemberSet set = members.current();
      recorder.enqueue(stored ->
          withAbsences(withMembers(withoutObsolete(stored), set), recording.isWanted(), now));
      startPrepared = true;
    }
  }

  private DiskFailureRecord withoutObsolete(DiskFailureRecord stored) {
    // The event count decreases when an array is forced to start or is restored from a backup.
    long events = Math.max(members.current().events(), eventsAtStart + 1);
    return stored.without(entry ->
        (forced && entry.cause().isTransient())
            || (forced && entry.baseline().isPresent())
            || entry.failure().before() > events);
  }

  private static DiskFailureRecord withMembers(DiskFailureRecord stored, MemberSet set) {
    DiskFailureRecord record = stored;
    for (MirrorLeg leg : set.writable()) {
      DiskId disk = leg.member().id();
      record = record.withIdentity(disk).withMember(disk, set.events());
    }
    return record;
  }

  /**
   * Adds the missing members. If an operator may have left one out, its cause stays unknown until
   * {@link #recordStart} has probed the disk, which can take too long for a start.
   */
  private DiskFailureRecord withAbsences(
      DiskFailureRecord stored, Predicate<DiskId> isWanted, Instant now) {
    DiskFailureRecord record = stored;
    for (int number : missingAtStart) {
      DiskId disk = record.diskWithNumber(number);
      DiskFailureCause cause =
          isWanted.test(disk) ? DiskFailureCause.UNREACHABLE : DiskFailureCause.UNKNOWN;
      // A crash may have kept the record from showing that a spare has received a role.
      record = withAbsence(record.withSpare(disk, false), disk, absence(cause), now);
    }
    return record;
  }

  /**
   * Adds an absence. If the disk has just failed, but a crash has left it its role, the absence
   * begins with that failure. After a takeover, nothing else explains why the disk's event count is
   * far below the array's.
   */
  private DiskFailureRecord withAbsence(
      DiskFailureRecord record, DiskId disk, DiskFailure absence, Instant now) {
    long before =
        record
            .find(disk.uuid())
            .filter(entry -> entry.cause().isTransient() && !entry.refused())
            .map(DiskFailureHistory::failure)
            .filter(failure -> failure.after() >= eventsAtStart - DiskFailure.MAX_LAG)
            .orElse(absence)
            .before();
    // The first report replaces the earlier cause, and the second one only widens the range.
    return record
        .withFailure(disk, absence, now)
        .withFailure(disk, new DiskFailure(absence.cause(), before, absence.after()), now);
  }

  private DiskFailure absence(DiskFailureCause cause) {
    return new DiskFailure(
        forced ? DiskFailureCause.EXCLUDED : cause, eventsAtStart - 1, eventsAtStart + 1);
  }

  private void recordStart(DiskLocator locator) throws IOException {
    DiskFailureRecord record =
        startPrepared ? recorder.read() : recorder.update(this::withoutObsolete);
    for (int number : missingAtStart) {
      DiskId disk = record.diskWithNumber(number);
      Optional<DiskId> excluded = locator.findExcluded(disk);
      if (excluded.isPresent()) {
        recorder.enqueue(stored -> stored.withIdentity(excluded.get()));
        recorder.report(excluded.get(), absence(DiskFailureCause.EXCLUDED));
      } else {
        recorder.report(disk, absence(DiskFailureCause.UNREACHABLE));
      }
    }
  }

  private DiskFailureRecord reconciled(DiskFailureRecord stored, MemberSet set) {
    DiskFailureRecord record = stored;
    for (MirrorLeg leg : set.legs()) {
      record = record.withIdentity(leg.member().id());
      DiskId disk = leg.member().id();
      boolean isDismissed =
          leg.isSpare()
              && record.find(disk.uuid()).filter(DiskFailureHistory::isDismissedSpare).isPresent();
      if (!leg.isFaulty() && !isDismissed) {
        record = record.withDiskInUse(disk, set.events()).withSpare(disk, leg.isSpare());
      }
    }
    for (DiskFailureHistory entry : record.disks()) {
      boolean hasLeftArray =
          entry.cause() != DiskFailureCause.NONE && entry.failure().after() <= set.events();
      if (hasLeftArray && set.isComplete() && !entry.isIndependentSpare()) {
        boolean mayReturn = entry.baseline().isPresent() && entry.disk().isIdentified();
        record =
            set.has(entry.disk().uuid()) || mayReturn
                ? record.update(entry, DiskFailureRecordUpdater::replaced)
                : record.without(entry::equals);
      }
    }
    // This covers bad blocks, and the disks that have failed after a read error.
    return !set.isComplete() && hasUncorrectedErrors(set) ? record.withSourceErrors() : record;
  }

  /** A node that was ready to re-add the disk has not yet agreed to make it a spare. */
  private static DiskFailureHistory replaced(DiskFailureHistory entry) {
    return (entry.cause().isTransient() ? entry.withReadyNodes(Set.of()) : entry)
        .withCause(DiskFailureCause.REPLACED);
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

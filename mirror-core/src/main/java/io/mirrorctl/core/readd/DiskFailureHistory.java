package io.mirrorctl.core.readd;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;

/**
 * The entry that the {@link DiskFailureRecord} stores for one disk.
 *
 * @param failure the disk's current failure, with the cause {@code NONE} while the disk is in use
 * @param failureTimes the times of the disk's recent failures, in seconds since the epoch
 * @param readyNodes the incarnations of the nodes that agree to re-add the disk now
 * @param lastError why the last automatic re-add failed, or an empty string
 * @param refused whether the last re-add was refused to protect data on the disk, so that an
 *     operator must decide
 * @param returned whether the disk is in use again after a transient failure, or is being
 *     {@linkplain #isRetry retried}
 * @param spare whether the disk was a spare when it was last in use
 * @param baseline present if the disk's failure was transient, and a spare has taken its role or is
 *     about to. Only then can a former member become a spare automatically
 */
public record DiskFailureHistory(
    DiskId disk,
    DiskFailure failure,
    ImmutableList<Long> failureTimes,
    ImmutableSortedSet<Long> readyNodes,
    String lastError,
    boolean refused,
    boolean returned,
    boolean spare,
    Optional<BitmapBaseline> baseline) {
  private static final int MAX_RE_ADDS = 5;
  private static final Duration FLAPPING_WINDOW = Duration.ofMinutes(10);
  private static final Duration MIN_STABLE_TIME = Duration.ofSeconds(2);

  /** The stored refusal of a disk that needs a full rebuild. Every release reads this text. */
  public static final String NOT_COVERED_BY_BITMAP =
      "the bitmap does not cover the writes that the disk has missed, so the disk may be a backup or a snapshot";

  public DiskFailureHistory {
    lastError = DiskFailureRecord.singleLine(lastError);
    if (!failure.cause().isTransient() && failure.cause() != DiskFailureCause.REPLACED) {
      baseline = Optional.empty();
    }
  }

  DiskFailureHistory(DiskId disk, DiskFailure failure, ImmutableList<Long> failureTimes) {
    this(
        disk,
        failure,
        failureTimes,
        ImmutableSortedSet.of(),
        "",
        false,
        false,
        false,
        Optional.empty());
  }

  public DiskFailureCause cause() {
    return failure.cause();
  }

  /** Returns whether the disk becomes a spare automatically if it returns. */
  public boolean mayBecomeSpare() {
    return spare
        ? cause() == DiskFailureCause.NONE || cause().isTransient()
        : cause() == DiskFailureCause.REPLACED && baseline.isPresent();
  }

  /** Returns whether the disk is a spare whose future does not depend on the members. */
  public boolean isIndependentSpare() {
    return spare && (mayBecomeSpare() || isDismissedSpare());
  }

  /** Returns whether the disk is a spare that an operator has failed or removed. */
  public boolean isDismissedSpare() {
    return spare && (cause() == DiskFailureCause.OPERATOR || cause() == DiskFailureCause.REMOVED);
  }

  /**
   * Returns how long the disk must keep responding before a re-add. Each recent failure doubles the
   * required time.
   */
  public Duration requiredStableTime() {
    int doublings = cause() == DiskFailureCause.SHUTDOWN ? 0 : failureTimes.size() - 1;
    return MIN_STABLE_TIME.multipliedBy(1L << Math.clamp(doublings, 0, MAX_RE_ADDS));
  }

  /** Applies a failure report. The report can be late, or can duplicate another node's report. */
  DiskFailureHistory withFailureReport(DiskId reported, DiskFailure report, Instant now) {
    if (report.precedes(failure)) {
      return this;
    }
    ImmutableList<Long> times =
        report.cause() == DiskFailureCause.SHUTDOWN
            ? countedTimes()
            : timesIncluding(now.getEpochSecond());
    DiskFailureHistory next =
        cause() == DiskFailureCause.NONE || failure.precedes(report)
            ? new DiskFailureHistory(reported, report.following(failure), times).withSpare(spare)
            : with(failure.combinedWith(report));
    return next.isFlapping() ? next.withCause(DiskFailureCause.FLAPPING) : next;
  }

  /**
   * Returns whether the disk is flapping, which means that it has become unreachable too often.
   * Flapping matters because each outage stalls clients until the disk's timeout expires. A planned
   * restart or a full disk causes no timeout, so neither is treated as flapping.
   */
  private boolean isFlapping() {
    return cause() == DiskFailureCause.UNREACHABLE && failureTimes.size() > MAX_RE_ADDS;
  }

  private ImmutableList<Long> timesIncluding(long now) {
    Stream<Long> recent =
        countedTimes().stream()
            .filter(time -> Math.abs(now - time) < FLAPPING_WINDOW.toSeconds())
            .limit(MAX_RE_ADDS);
    return Stream.concat(Stream.of(now), recent).collect(toImmutableList());
  }

  /**
   * Returns the failure times that count toward flapping. Counting starts over after a failure that
   * requires an operator to re-add the disk.
   */
  private ImmutableList<Long> countedTimes() {
    return cause() == DiskFailureCause.NONE || cause().isTransient()
        ? failureTimes
        : ImmutableList.of();
  }

  /**
   * Records that the disk was back in use when the array had the given event count. The call has no
   * effect if the disk's recorded failure occurred after the array had that event count.
   */
  DiskFailureHistory withDiskInUse(DiskId current, long events) {
    boolean unchanged = cause() == DiskFailureCause.NONE && disk.number() == current.number();
    return unchanged || events < failure.after()
        ? this
        : new DiskFailureHistory(
            current,
            new DiskFailure(DiskFailureCause.NONE, events, events),
            countedTimes(),
            ImmutableSortedSet.of(),
            "",
            false,
            cause().isTransient(),
            false,
            Optional.empty());
  }

  /** Returns a copy whose current failure counts as an outage, so that the disk may be re-added. */
  public DiskFailureHistory asOutage() {
    var outage = new DiskFailure(DiskFailureCause.UNREACHABLE, failure.before(), failure.after());
    return new DiskFailureHistory(
        disk, outage, failureTimes, ImmutableSortedSet.of(), "", false, true, spare, baseline);
  }

  /** Returns whether the current outage stands for I/O errors; see {@link #asOutage}. */
  public boolean isRetry() {
    return returned && cause().isTransient();
  }

  /** Adds a cause to the current failure. */
  public DiskFailureHistory withCause(DiskFailureCause cause) {
    return with(failure.combinedWith(new DiskFailure(cause, failure.before(), failure.after())));
  }

  /**
   * Returns a copy that extends the failure's range of event counts up to {@code events}. An
   * interrupted re-add can leave this higher event count in the disk's superblock. Without the
   * wider range, the disk would appear to have been used since it failed.
   */
  public DiskFailureHistory extendedTo(long events) {
    return with(failure.combinedWith(new DiskFailure(cause(), failure.before(), events)));
  }

  private DiskFailureHistory with(DiskFailure next) {
    // Another cause can end a retry, but never begins one.
    boolean stillReturned = returned && cause().isTransient() == next.cause().isTransient();
    return new DiskFailureHistory(
        disk, next, failureTimes, readyNodes, lastError, refused, stillReturned, spare, baseline);
  }

  DiskFailureHistory withDisk(DiskId identified) {
    return new DiskFailureHistory(
        identified,
        failure,
        failureTimes,
        readyNodes,
        lastError,
        refused,
        returned,
        spare,
        baseline);
  }

  public DiskFailureHistory withReadyNodes(Set<Long> nodes) {
    return new DiskFailureHistory(
        disk,
        failure,
        failureTimes,
        ImmutableSortedSet.copyOf(nodes),
        lastError,
        refused,
        returned,
        spare,
        baseline);
  }

  public DiskFailureHistory withSpare(boolean isSpare) {
    return new DiskFailureHistory(
        disk, failure, failureTimes, readyNodes, lastError, refused, returned, isSpare, baseline);
  }

  public DiskFailureHistory withBaseline(Optional<BitmapBaseline> next) {
    return new DiskFailureHistory(
        disk, failure, failureTimes, readyNodes, lastError, refused, returned, spare, next);
  }

  public DiskFailureHistory withLastError(String error, boolean protectsData) {
    return new DiskFailureHistory(
        disk, failure, failureTimes, readyNodes, error, protectsData, returned, spare, baseline);
  }

  /** Returns whether the disk was refused because its contents have changed since it failed. */
  public boolean wasFoundChanged() {
    return refused && !lastError.equals(NOT_COVERED_BY_BITMAP);
  }
}

package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.env.Invariant;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.IntSupplier;

/**
 * A linearizability checker for a sector that all clients write concurrently. The checker records
 * the versions that clients observe, and then verifies that the requests could have taken effect
 * one at a time. Each request must take effect between its start and its response.
 *
 * <p>Because every write stores unique data, the checker needs only the times at which each write
 * was first and last observed. See Gibbons and Korach, Testing Shared Memories, SIAM Journal on
 * Computing 26 (1997), section 4.
 *
 * <p>A power cut may undo writes that are not durable. After a power cut, the sector never holds a
 * version older than the last durable write. The checker treats the version that survives a power
 * cut as if it had been written durably at that moment.
 *
 * <p>A write that is never acknowledged can disappear with a member, even after a read has returned
 * it. This is the exception to invariant I10. The checker does not know when a resync has finished,
 * so it also applies the exception after one.
 */
final class SectorLinearizabilityChecker {
  private static final long NEVER = Long.MAX_VALUE;

  /** The logical times of a request that proves that the sector held a version. */
  private record Observation(long begin, long end) {}

  /**
   * The version of the sector that one write produced. This object records the times at which the
   * version has been observed since the last power cut.
   */
  private final class Version {
    private final long begin;
    private long firstEnd = NEVER;
    private long lastBegin;
    private boolean durable;
    private boolean acknowledged;
    private final List<Observation> observations = new ArrayList<>();

    /** Whether a power cut has certainly destroyed this version. */
    private boolean destroyed;

    private Version(long begin) {
      this.begin = begin;
      lastBegin = begin;
    }

    /**
     * Returns whether the recorded reads and writes prove that the sector held this version over an
     * interval, not just at one instant.
     */
    private boolean spansInterval() {
      return firstEnd < lastBegin;
    }

    private void recordObservation(long begin, long end) {
      firstEnd = Math.min(firstEnd, end);
      lastBegin = Math.max(lastBegin, begin);
      observations.add(new Observation(begin, end));
    }

    /**
     * Returns whether the loss of a member explains every read that went back from this version to
     * the given older one.
     */
    private boolean mayVanishBefore(Version other) {
      if (acknowledged || firstEnd < other.begin) {
        return false;
      }
      for (Observation earlier : observations) {
        for (Observation later : other.observations) {
          if (earlier.end < later.begin && !hasLossBetween(earlier.begin, later.end)) {
            return false;
          }
        }
      }
      return true;
    }

    /** Returns whether the given version was certainly written after this version. */
    private boolean isBefore(Version other) {
      return firstEnd < other.lastBegin;
    }
  }

  private final int sector;
  private final IntSupplier losses;
  private List<Version> versions = new ArrayList<>();

  /**
   * The versions that have been overwritten by a read-modify-write request since the last power
   * cut.
   */
  private final Set<Integer> replaced = new HashSet<>();

  /** The first logical time after each loss of a member. */
  private final List<Long> lossTimes = new ArrayList<>();

  private long now;
  private long lastPowerCut;

  /** Creates a history in which no write may disappear with a member. */
  SectorLinearizabilityChecker(int sector) {
    this(sector, () -> 0);
  }

  /**
   * Creates the history of a sector that initially holds version 0.
   *
   * @param sector the sector number, for use in messages
   * @param losses returns the number of faults so far that may have lost data of a member
   */
  SectorLinearizabilityChecker(int sector, IntSupplier losses) {
    this.sector = sector;
    this.losses = losses;
    onWritten(beginWrite(), true);
  }

  int sector() {
    return sector;
  }

  /** Records the start of a request and returns its logical time. */
  long begin() {
    return tick();
  }

  private long tick() {
    now++;
    while (lossTimes.size() < losses.getAsInt()) {
      lossTimes.add(now);
    }
    return now;
  }

  private boolean hasLossBetween(long begin, long end) {
    return lossTimes.stream().anyMatch(time -> begin < time && time <= end);
  }

  /** Records the start of a write and returns its version, which is the next unused number. */
  int beginWrite() {
    versions.add(new Version(begin()));
    return versions.size() - 1;
  }

  /**
   * Records that a write was acknowledged. A write that is never acknowledged might have taken
   * effect already, or might take effect later.
   *
   * @param durable whether the write was requested to be durable
   */
  void onWritten(int version, boolean durable) {
    Version written = versions.get(version);
    onRead(written.begin, version);
    written.acknowledged = true;
    written.durable |= durable && written.begin > lastPowerCut;
  }

  /**
   * Records that a read-modify-write update was acknowledged. The parameter {@code before} is the
   * version that the update read.
   */
  void onUpdated(int before, int version, boolean durable) {
    long begin = versions.get(version).begin;
    onRead(begin, before);
    onWritten(version, durable);
    Invariant.check(
        begin < lastPowerCut || replaced.add(before),
        "sector %d: two updates were based on version %d, and one of them is lost",
        sector,
        before);
  }

  /** Records that a read returned the given version. The read started at the time {@code begin}. */
  void onRead(long begin, int version) {
    if (begin < lastPowerCut) {
      return; // It is unknown whether the response came before the power cut.
    }
    Version found = versions.get(version);
    Invariant.check(
        !found.destroyed,
        "sector %d: version %d reappeared after a power cut, although a durable write had"
            + " replaced it",
        sector,
        version);
    found.recordObservation(begin, tick());
  }

  /** Records that a flush was acknowledged. The flush started at the time {@code begin}. */
  void onFlushed(long begin) {
    if (begin > lastPowerCut) {
      versions.stream()
          .filter(version -> version.firstEnd < begin)
          .forEach(version -> version.durable = true);
    }
  }

  /** Records a power cut. Requests that are in flight can no longer take effect. */
  void onPowerCut() {
    check();
    List<Version> durable = versions.stream().filter(version -> version.durable).toList();
    lastPowerCut = tick();
    replaced.clear();
    versions =
        new ArrayList<>(versions.stream().map(version -> afterCut(version, durable)).toList());
  }

  private Version afterCut(Version version, List<Version> durable) {
    var left = new Version(version.begin);
    left.recordObservation(lastPowerCut, lastPowerCut);
    left.durable = true;
    left.acknowledged = true;
    left.destroyed =
        version.destroyed || durable.stream().anyMatch(later -> isReplaced(version, later));
    return left;
  }

  /**
   * Returns whether {@code later} was certainly written after {@code version}. The order is
   * established either directly or through a third version that was written between the two.
   */
  private boolean isReplaced(Version version, Version later) {
    return version != later
        && (version.isBefore(later)
            || versions.stream().anyMatch(one -> version.isBefore(one) && one.isBefore(later)));
  }

  /** Checks that all requests since the last power cut can be put in a sequential order. */
  void check() {
    for (int a = 0; a < versions.size(); a++) {
      Version one = versions.get(a);
      for (int b = 0; one.spansInterval() && b < versions.size(); b++) {
        Version other = versions.get(b);
        boolean isWithin = other.lastBegin > one.firstEnd && other.firstEnd < one.lastBegin;
        Invariant.check(
            a == b || !isWithin || one.mayVanishBefore(other) || other.mayVanishBefore(one),
            "sector %d: version %d was observed both before and after version %d",
            sector,
            a,
            b);
      }
    }
  }
}

package io.mirrorctl.core.array.internal.assembly;

import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.IntStream;

/**
 * A detector for disks that were rolled back to an older state, such as a snapshot. Event counts do
 * not reveal every rollback, because they increase only when the array starts and stops. The
 * detector therefore compares the disks' traces, which are per-slot counters that advance while the
 * array is written ({@link RollbackDetectionCounter}).
 *
 * <p>A rollback goes undetected if the snapshot was taken between the last trace update and a
 * crash. That interval lasts at most 5 s. Chunks written in that interval are dirty and are
 * resynced, but their writes since the snapshot may be lost. An array without a bitmap has no
 * traces.
 */
public final class RollbackDetection {
  private final Map<CandidateDisk, List<RollbackDetectionCounter>> bySlot = new HashMap<>();

  /** Reads the rollback-detection counters (traces) of all bitmap slots on the given disks. */
  public static RollbackDetection read(List<CandidateDisk> candidates) throws IOException {
    RollbackDetection traces = new RollbackDetection();
    for (CandidateDisk candidate : candidates) {
      traces.add(candidate);
    }
    return traces;
  }

  private void add(CandidateDisk candidate) throws IOException {
    List<RollbackDetectionCounter> found = new ArrayList<>();
    for (int slot = 0; slot < candidate.metadata().bitmapHeaders().size(); slot++) {
      found.add(read(candidate, slot));
    }
    bySlot.put(candidate, found);
  }

  /**
   * Reads the trace of one bitmap slot. An unreadable trace is treated as absent, because an array
   * can start without traces.
   */
  private static RollbackDetectionCounter read(CandidateDisk candidate, int slot)
      throws IOException {
    try {
      return candidate.metadata().readTrace(candidate.device(), slot);
    } catch (DeviceException e) {
      if (e.failure() == IoFailure.MEDIUM) {
        return RollbackDetectionCounter.NONE;
      }
      throw e;
    }
  }

  /**
   * Returns the highest rollback detection counter (trace) that any disk stores for a slot.
   * Counting resumes from this value, so that no value is ever used twice.
   */
  RollbackDetectionCounter last(int slot) {
    return bySlot.values().stream()
        .map(found -> of(found, slot))
        .reduce(RollbackDetectionCounter.NONE, RollbackDetectionCounter::max);
  }

  private static RollbackDetectionCounter of(List<RollbackDetectionCounter> found, int slot) {
    return slot < found.size() ? found.get(slot) : RollbackDetectionCounter.NONE;
  }

  /**
   * Returns a plan in which disks that were rolled back to an older state are rebuilt from the
   * up-to-date members. No node may write to the array during this call.
   */
  AssemblyPlan excludeRolledBack(AssemblyPlan plan) {
    List<AssemblyPlan.Placed> placed = new ArrayList<>();
    List<String> notices = new ArrayList<>(plan.notices());
    for (AssemblyPlan.Placed place : plan.placed()) {
      Optional<CandidateDisk> newer = newerThan(place, plan);
      if (newer.isEmpty()) {
        placed.add(place);
        continue;
      }
      boolean covered = isCovered(place.candidate(), newer.get());
      placed.add(
          new AssemblyPlan.Placed(place.candidate(), place.role(), rebuildState(place, covered)));
      notices.add(
          "rebuilding%s: %s is in an older state than %s, as if restored from a snapshot"
              .formatted(
                  covered ? " only the changed chunks" : "",
                  place.candidate().disk(),
                  newer.get().disk()));
    }
    return plan.with(placed, notices);
  }

  private Optional<CandidateDisk> newerThan(AssemblyPlan.Placed place, AssemblyPlan plan) {
    return place.state().receives()
        ? plan.placed().stream()
            .filter(AssemblyPlan.Placed::isInSync)
            .map(AssemblyPlan.Placed::candidate)
            .filter(other -> isOlder(place.candidate(), other))
            .findFirst()
        : Optional.empty();
  }

  private boolean isOlder(CandidateDisk one, CandidateDisk other) {
    long events = one.superblock().events();
    long others = other.superblock().events();
    if (!isTraced(one) && isTraced(other)) {
      // A node that starts an array writes a trace before the event count increases.
      return events < others;
    }
    return events <= others && isOlderInAnySlot(one, other) && !isOlderInAnySlot(other, one);
  }

  private boolean isTraced(CandidateDisk candidate) {
    return bySlot.get(candidate).stream().anyMatch(RollbackDetectionCounter::isKnown);
  }

  private boolean isOlderInAnySlot(CandidateDisk one, CandidateDisk other) {
    List<RollbackDetectionCounter> own = bySlot.get(one);
    List<RollbackDetectionCounter> others = bySlot.get(other);
    return IntStream.range(0, Math.min(own.size(), others.size()))
        .anyMatch(slot -> own.get(slot).isOlderThan(others.get(slot)));
  }

  private static MemberState rebuildState(AssemblyPlan.Placed place, boolean covered) {
    if (place.state() instanceof MemberState.Recovering r) {
      return covered ? r : new MemberState.Recovering(0, false, r.replacement());
    }
    return new MemberState.Recovering(0, covered, false);
  }

  /**
   * Returns whether a bitmap-based rebuild is enough to bring the older disk up to date. This requires that the current member's bitmap still marks every chunk in which the two disks differ.
   */
  private boolean isCovered(CandidateDisk older, CandidateDisk current) {
    List<RollbackDetectionCounter> own = bySlot.get(older);
    List<RollbackDetectionCounter> others = bySlot.get(current);
    boolean isTraced = isTraced(older);
    for (int slot = 0; slot < others.size(); slot++) {
      RollbackDetectionCounter mine = of(own, slot);
      if (isTraced && mine.number() < others.get(slot).cleared()) {
        return false;
      }
    }
    return older.superblock().events() >= current.eventsCleared();
  }

  /**
   * Returns whether a bitmap-based rebuild is enough for a disk that returns to a running array; see {@link #isCovered}.
   *
   * @param current an in-sync member in its current state
   */
  public boolean isCoveredNow(CandidateDisk older, CandidateDisk current) throws IOException {
    add(current);
    return isCovered(older, current);
  }
}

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
 * crash. That interval lasts at most 5 s. The chunks that were written in that interval are marked
 * dirty and are resynced. However, data that was written after the snapshot was taken might be lost
 * from these chunks. An array without a bitmap has no traces.
 */
public final class RollbackDetection {
  private final Map<CandidateDisk, List<RollbackDetectionCounter>> tracesByDisk = new HashMap<>();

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
    tracesByDisk.put(candidate, found);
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
   * Returns the highest rollback detection counter (trace) that any disk stores for a slot. The
   * counter continues from the returned value, so that no value is ever used twice.
   */
  RollbackDetectionCounter highestTrace(int slot) {
    return tracesByDisk.values().stream()
        .map(found -> traceOfSlot(found, slot))
        .reduce(RollbackDetectionCounter.NONE, RollbackDetectionCounter::max);
  }

  private static RollbackDetectionCounter traceOfSlot(
      List<RollbackDetectionCounter> found, int slot) {
    return slot < found.size() ? found.get(slot) : RollbackDetectionCounter.NONE;
  }

  /**
   * Returns a plan that rebuilds each rolled-back disk from the up-to-date members. No node may
   * write to the array during this call.
   */
  AssemblyPlan excludeRolledBack(AssemblyPlan plan) {
    List<AssemblyPlan.Placement> placements = new ArrayList<>();
    List<AssemblyNotice> notices = new ArrayList<>(plan.notices());
    for (AssemblyPlan.Placement placement : plan.placements()) {
      Optional<CandidateDisk> newer = newerThan(placement, plan);
      if (newer.isEmpty()) {
        placements.add(placement);
        continue;
      }
      boolean covered = isCoveredByBitmap(placement.candidate(), newer.get());
      placements.add(
          new AssemblyPlan.Placement(
              placement.candidate(), placement.role(), rebuildState(placement, covered)));
      notices.add(
          new AssemblyNotice.Remark(
              "rebuilding%s: %s is in an older state than %s, as if restored from a snapshot"
                  .formatted(
                      covered ? " only the changed chunks" : "",
                      placement.candidate().disk(),
                      newer.get().disk())));
    }
    return plan.with(placements, notices);
  }

  private Optional<CandidateDisk> newerThan(AssemblyPlan.Placement placement, AssemblyPlan plan) {
    return placement.state().receives()
        ? plan.placements().stream()
            .filter(AssemblyPlan.Placement::isInSync)
            .map(AssemblyPlan.Placement::candidate)
            .filter(other -> isOlder(placement.candidate(), other))
            .findFirst()
        : Optional.empty();
  }

  private boolean isOlder(CandidateDisk one, CandidateDisk other) {
    long events = one.superblock().events();
    long others = other.superblock().events();
    if (!hasTrace(one) && hasTrace(other)) {
      // A node that starts an array writes a trace before the event count increases.
      return events < others;
    }
    return events <= others && isOlderInAnySlot(one, other) && !isOlderInAnySlot(other, one);
  }

  /**
   * Returns whether each of two in-sync members is ahead of the other in some slot, and the bitmaps
   * cover the difference. No rollback causes that, but nodes that were each cut off from another
   * member do.
   */
  boolean areCrossed(AssemblyPlan plan) {
    List<CandidateDisk> inSync =
        plan.placements().stream()
            .filter(AssemblyPlan.Placement::isInSync)
            .map(AssemblyPlan.Placement::candidate)
            .toList();
    return inSync.stream().allMatch(one -> isCoveredByBitmap(one, plan))
        && inSync.stream()
            .anyMatch(one ->
                inSync.stream()
                    .anyMatch(
                        other -> isOlderInAnySlot(one, other) && isOlderInAnySlot(other, one)));
  }

  private boolean hasTrace(CandidateDisk candidate) {
    return tracesByDisk.get(candidate).stream().anyMatch(RollbackDetectionCounter::isKnown);
  }

  private boolean isOlderInAnySlot(CandidateDisk one, CandidateDisk other) {
    List<RollbackDetectionCounter> own = tracesByDisk.get(one);
    List<RollbackDetectionCounter> others = tracesByDisk.get(other);
    return IntStream.range(0, Math.min(own.size(), others.size()))
        .anyMatch(slot -> own.get(slot).isOlderThan(others.get(slot)));
  }

  private static MemberState rebuildState(AssemblyPlan.Placement placement, boolean covered) {
    if (placement.state() instanceof MemberState.Recovering r) {
      return covered ? r : new MemberState.Recovering(0, false, r.replacement());
    }
    return new MemberState.Recovering(0, covered, false);
  }

  /**
   * Returns whether a bitmap-based rebuild is enough to bring the older disk up to date. This is
   * the case only if the up-to-date member's bitmap still marks every chunk in which the two disks
   * differ.
   */
  private boolean isCoveredByBitmap(CandidateDisk older, CandidateDisk current) {
    List<RollbackDetectionCounter> own = tracesByDisk.get(older);
    List<RollbackDetectionCounter> others = tracesByDisk.get(current);
    boolean isTraced = hasTrace(older);
    for (int slot = 0; slot < others.size(); slot++) {
      RollbackDetectionCounter olderTrace = traceOfSlot(own, slot);
      if (isTraced && olderTrace.number() < others.get(slot).cleared()) {
        return false;
      }
    }
    return older.superblock().events() >= current.eventsCleared();
  }

  /** Returns whether the bitmaps of the plan's in-sync members cover the disk's missed writes. */
  boolean isCoveredByBitmap(CandidateDisk older, AssemblyPlan plan) {
    return plan.placements().stream()
        .filter(AssemblyPlan.Placement::isInSync)
        .allMatch(current -> isCoveredByBitmap(older, current.candidate()));
  }

  /**
   * Returns whether a bitmap-based rebuild is enough for a disk that returns to a running array;
   * see {@link #isCoveredByBitmap}.
   *
   * @param current an in-sync member in its current state
   */
  public boolean isCoveredByLiveBitmap(CandidateDisk older, CandidateDisk current)
      throws IOException {
    add(current);
    return isCoveredByBitmap(older, current);
  }
}

package io.mirrorctl.volume.restore;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.CopyFault;
import io.mirrorctl.core.copy.SnapshotCopy;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.copy.SnapshotVerifier;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.snapshot.PooledCopy;
import io.mirrorctl.volume.snapshot.Snapshots;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeContext;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Collectors;

/**
 * Checks the copies of snapshots, and records in their pools which of them are damaged. A check
 * holds no lock, and keeps at most two snapshots open.
 *
 * <p>Threading: any thread. The methods that throw {@link IOException} block.
 */
public final class SnapshotChecker {
  private static final System.Logger LOG = System.getLogger(SnapshotChecker.class.getName());

  /** What a check has established about a copy. */
  public enum Outcome {
    INTACT,
    DAMAGED,
    UNCHECKED
  }

  /**
   * The result for one copy.
   *
   * @param pool {@code HOST:POOL}
   * @param fault what went wrong when the copy was read
   */
  public record CopyResult(
      String pool, UUID poolUuid, Outcome outcome, Optional<CopyFault> fault) {}

  /** The result for one snapshot. */
  public record Result(SnapshotId id, SnapshotVerifier.Verdict verdict, List<CopyResult> copies) {}

  private final VolumeContext context;
  private final Snapshots snapshots;

  SnapshotChecker(VolumeContext context, Snapshots snapshots) {
    this.context = context;
    this.snapshots = snapshots;
  }

  /** Returns whether this node checks the snapshots that have no running volume. */
  public boolean isCoordinator() {
    return context.host().isCoordinator();
  }

  /** Checks one snapshot. The result is empty if it is deleted meanwhile. */
  public List<Result> checkOne(String volume, String name, VolumeCopies.Progress progress)
      throws IOException {
    return check(List.of(snapshots.ready(volume, name)), progress);
  }

  /** Checks the ready snapshots of a volume, which need not exist any longer, the oldest first. */
  public List<Result> checkAll(String volume, VolumeCopies.Progress progress) throws IOException {
    // The check of an array without snapshots must not depend on ZooKeeper or the pools.
    if (snapshots.list().stream().noneMatch(one -> one.record().volume().equals(volume))) {
      return List.of();
    }
    return check(
        snapshots.refresh().stream()
            .filter(one -> one.record().volume().equals(volume) && isReady(one))
            .toList(),
        progress);
  }

  private static boolean isReady(SnapshotInfo snapshot) {
    return snapshot.record().state() == SnapshotRecord.State.READY;
  }

  /** Snapshots are deleted and moved during a long check, so a missing file need not be a fault. */
  private List<Result> check(List<SnapshotInfo> series, VolumeCopies.Progress progress)
      throws IOException {
    Map<SnapshotId, Result> results = new LinkedHashMap<>();
    for (List<SnapshotInfo> due = series; !due.isEmpty(); ) {
      checkOnce(due, progress).forEach(result -> results.put(result.id(), result));
      List<SnapshotInfo> remaining =
          snapshots.refresh().stream().filter(SnapshotChecker::isReady).toList();
      results
          .keySet()
          .retainAll(remaining.stream().map(one -> one.record().id()).collect(Collectors.toSet()));
      due = remaining.stream().filter(one -> hasMoved(one, results)).toList();
    }
    return List.copyOf(results.values());
  }

  /**
   * Returns whether the check has found faults only in copies that the snapshot no longer has, and
   * can read others instead. A repetition then hides nothing.
   */
  private static boolean hasMoved(SnapshotInfo now, Map<SnapshotId, Result> results) {
    Result result = results.get(now.record().id());
    // Without a record, the copy in a pool that has just failed is no longer listed either.
    if (result == null || !now.recorded() || now.presentCopies().isEmpty()) {
      return false;
    }
    List<UUID> faulty =
        result.copies().stream()
            .filter(copy -> copy.fault().isPresent())
            .map(CopyResult::poolUuid)
            .toList();
    return !faulty.isEmpty()
        && now.copies().stream()
            .filter(copy -> faulty.contains(copy.pool()))
            .allMatch(copy -> copy.state() == SnapshotInfo.CopyState.MISSING);
  }

  private List<Result> checkOnce(List<SnapshotInfo> series, VolumeCopies.Progress progress)
      throws IOException {
    long total = series.stream().mapToLong(one -> one.record().sizeBytes()).sum();
    long done = 0;
    List<Result> results = new ArrayList<>();
    try (var verifier = new SnapshotVerifier()) {
      for (SnapshotInfo snapshot : series) {
        long start = done;
        progress.report(start, total);
        results.add(
            checkCopies(snapshot, verifier, offset -> progress.report(start + offset, total)));
        done += snapshot.record().sizeBytes();
      }
    }
    return results;
  }

  private Result checkCopies(
      SnapshotInfo snapshot, SnapshotVerifier verifier, SnapshotVerifier.Progress progress)
      throws IOException {
    SnapshotId id = snapshot.record().id();
    Map<UUID, SnapshotCopy> opened = new LinkedHashMap<>();
    for (SnapshotInfo.Copy copy : snapshot.presentCopies()) {
      opened.put(
          copy.pool(), new PooledCopy(id, copy, context.pools(), snapshots.damage()).forReader());
    }
    Optional<SnapshotVerifier.Verdict> verdict = Optional.empty();
    try {
      verdict =
          Optional.of(
              verifier.verify(
                  new SnapshotReader(id, List.copyOf(opened.values()), context.env()), progress));
    } catch (ArrayException e) {
      LOG.log(Level.WARNING, "{0}", e.getMessage());
    }
    List<CopyResult> copies = new ArrayList<>();
    for (SnapshotInfo.Copy copy : snapshot.copies()) {
      Optional<SnapshotCopy> read = Optional.ofNullable(opened.get(copy.pool()));
      Optional<CopyFault> fault = read.flatMap(SnapshotCopy::fault);
      Outcome outcome = Outcome.UNCHECKED;
      if (verdict.isPresent() && read.isPresent() && fault.isEmpty()) {
        outcome = Outcome.INTACT;
      } else if (copy.damaged() || read.filter(SnapshotCopy::isDamaged).isPresent()) {
        outcome = Outcome.DAMAGED;
      }
      store(id, copy, outcome);
      copies.add(new CopyResult(copy.label(), copy.pool(), outcome, fault));
    }
    return new Result(id, verdict.orElse(new SnapshotVerifier.Verdict(false, 0)), copies);
  }

  private void store(SnapshotId id, SnapshotInfo.Copy copy, Outcome outcome) {
    try {
      if (outcome == Outcome.DAMAGED) {
        snapshots.damage().store(id, copy.pool());
      } else if (outcome == Outcome.INTACT && copy.damaged()) {
        snapshots.damage().clear(id, copy.pool());
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot record the check of {0} in {1}: {2}",
          id.label(),
          copy.label(),
          e.getMessage());
    }
  }
}

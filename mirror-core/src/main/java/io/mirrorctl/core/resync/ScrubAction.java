package io.mirrorctl.core.resync;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Mismatch;
import io.mirrorctl.core.array.ScrubOutcome;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.array.internal.integrity.BackgroundChecksumUpdater;
import io.mirrorctl.core.array.internal.integrity.DamageLog;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.DamageRecord;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/** One check or repair of the whole array, or one salvage of its damaged blocks. */
final class ScrubAction implements SyncThread.Action {
  private static final long CHECKPOINT_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(30);

  private final Scrubbing scrubbing;
  private final HoleFinder holes;
  private final DamageLog damage;
  private final boolean isResumable;

  /** Whether a salvage checks the whole array, because the damaged list may have overflowed. */
  private final boolean searchesForDamage;

  private final BackgroundChecksumUpdater checksums;
  private final Scrubbing.Correction correction;
  private final SyncSpeedLimiter limiter;
  private final SyncThread thread;
  private final Env env;
  private final List<Mismatch> foundMismatches = new ArrayList<>();
  private volatile long position;
  private final AtomicLong mismatchSectors = new AtomicLong();
  private long checksumErrorSectors;
  private long provenSectors;
  private long repairedSectors;
  private long undecidedSectors;
  private long acceptedSectors;
  private long visitedSectors;
  private long lastCheckpoint;

  /**
   * The position of the first unrepaired mismatch. The saved scrub position never advances past
   * this mismatch, so that a resumed check reports it again.
   */
  private long firstUnrepairedSector = Long.MAX_VALUE;

  ScrubAction(
      MirrorArray array,
      Scrubbing.Correction correction,
      OptionalLong resumeAt,
      SyncSpeedLimiter limiter,
      SyncThread thread,
      Env env) {
    this.damage = array.damage();
    this.isResumable = resumeAt.isPresent();
    this.position = resumeAt.orElse(0);
    this.lastCheckpoint = env.ticker().read();
    this.scrubbing = array.scrubbing();
    this.holes = new HoleFinder(scrubbing);
    this.checksums = array.checksums().work();
    this.correction = correction;
    this.searchesForDamage =
        isSalvage() && damage.findings().damaged().ranges().size() == DamageRecord.MAX_RANGES;
    this.limiter = limiter;
    this.thread = thread;
    this.env = env;
  }

  String name() {
    return correction.isRepair() ? "repair" : "check";
  }

  private boolean isSalvage() {
    return correction instanceof Scrubbing.Correction.Accept;
  }

  @Override
  public SyncProgress progress(boolean paused) {
    return new SyncProgress(
        name(),
        position,
        scrubbing.sizeSectors(),
        limiter.bytesPerSecond(),
        paused,
        mismatchSectors.get());
  }

  /**
   * Runs the scrub from the current position. Returns empty if the scrub yielded to other work and
   * has to be run again.
   */
  Optional<ScrubReport> run(ClusterPort.Permit permit) throws IOException, InterruptedException {
    scrubbing.prepare(correction); // The request may have waited for other nodes.
    ResyncWindowAnnouncer windows =
        thread.newWindowAnnouncer(
            permit,
            followsList() ? (from, _) -> scrubbing.nextDamaged(from) : scrubbing::ahead,
            limiter::minStepSectors);
    try {
      Optional<ScrubReport> report = check(permit, windows);
      checkpoint();
      return report;
    } finally {
      windows.leave();
    }
  }

  /**
   * Records how far the scrub has progressed. The position is written to the array's damage record
   * within a few seconds, or when the array stops.
   */
  private void checkpoint() {
    lastCheckpoint = env.ticker().read();
    if (isResumable) {
      damage.checkPosition(
          position < scrubbing.sizeSectors() ? Math.min(position, firstUnrepairedSector) : 0);
    }
  }

  private Optional<ScrubReport> check(ClusterPort.Permit permit, ResyncWindowAnnouncer windows)
      throws IOException, InterruptedException {
    for (List<SectorRange> next = nextBatch(); !next.isEmpty(); next = nextBatch()) {
      List<SectorRange> batch = windows.enter(next);
      ParallelRangeRunner.runAll(batch, this::scrub, env).forEach(this::recordOutcome);
      visitedSectors += SyncThread.totalSectors(batch);
      position = Math.min(batch.getLast().end(), scrubbing.sizeSectors());
      checksums.checkpoint();
      if (env.ticker().read() - lastCheckpoint >= CHECKPOINT_INTERVAL_NANOS) {
        checkpoint();
      }
      SyncSpeed limits = thread.speed();
      long pauseNanos =
          limiter.pauseNanosAfter(
              batch.stream().mapToLong(HoleFinder::costBytes).sum(),
              SyncThread.totalSectors(batch) * SectorRange.SECTOR_BYTES,
              limits);
      if (!thread.throttle(windows.prepareToPause(pauseNanos, position), limits, true, permit)) {
        return Optional.of(report(false));
      }
      if (thread.isCopyWaiting() || permit.isWanted() || thread.mustYieldForPause()) {
        return Optional.empty();
      }
    }
    return Optional.of(report(true));
  }

  private boolean followsList() {
    return isSalvage() && !searchesForDamage;
  }

  private ScrubOutcome scrub(SectorRange range) throws IOException {
    if (searchesForDamage) {
      var _ = scrubbing.scrub(range, new Scrubbing.Correction.Mend());
    }
    return scrubbing.scrub(range, correction);
  }

  private ScrubReport report(boolean complete) {
    return new ScrubReport(
        name(),
        complete,
        isSalvage() ? visitedSectors : position,
        mismatchSectors.get(),
        ImmutableList.copyOf(foundMismatches),
        checksumErrorSectors,
        provenSectors,
        repairedSectors,
        undecidedSectors,
        acceptedSectors,
        damage.summary().damagedSectors());
  }

  private List<SectorRange> nextBatch() throws IOException {
    if (followsList()) {
      return scrubbing.nextDamaged(position).stream().toList();
    }
    if (HoleFinder.isAllowedBy(thread.speed()) && position < scrubbing.sizeSectors()) {
      Optional<SectorRange> hole =
          holes.stepAtStartOf(new SectorRange(position, scrubbing.sizeSectors()));
      if (hole.isPresent()) {
        return List.of(hole.get());
      }
    }
    List<SectorRange> batch = new ArrayList<>();
    SectorRange next = scrubbing.next(position);
    while (!next.isEmpty() && batch.size() < limiter.parallelism()) {
      batch.add(next);
      next = scrubbing.next(next.end());
    }
    return List.copyOf(batch);
  }

  private void recordOutcome(ScrubOutcome outcome) {
    outcome.mismatches().forEach(this::recordMismatch);
    repairedSectors += outcome.repairedSectors();
    undecidedSectors += outcome.undecidedSectors();
    acceptedSectors += outcome.acceptedSectors();
  }

  private void recordMismatch(Mismatch mismatch) {
    boolean isRepaired =
        correction instanceof Scrubbing.Correction.Mend && !mismatch.wrong().isEmpty();
    if (!isRepaired && !mismatch.isUnresolved()) {
      firstUnrepairedSector = Math.min(firstUnrepairedSector, position);
    }
    long sectors = mismatch.range().length();
    mismatchSectors.addAndGet(mismatch.differs() ? sectors : 0);
    if (mismatch.isUnresolved()) {
      checksumErrorSectors += sectors;
    } else if (!mismatch.wrong().isEmpty()) {
      provenSectors += sectors;
    }
    Optional<Mismatch> merged =
        foundMismatches.isEmpty()
            ? Optional.empty()
            : foundMismatches.getLast().joinedWith(mismatch);
    if (merged.isPresent()) {
      foundMismatches.set(foundMismatches.size() - 1, merged.get());
    } else if (foundMismatches.size() < ScrubReport.MOST_RANGES) {
      foundMismatches.add(mismatch);
    }
  }
}

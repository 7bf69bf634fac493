package io.mirrorctl.core.resync;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Mismatch;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.array.internal.integrity.BackgroundChecksumUpdater;
import io.mirrorctl.core.array.internal.integrity.DamageLog;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/** One check or repair of the whole array. */
final class ScrubAction implements SyncThread.Action {
  private static final long CHECKPOINT_NANOS = TimeUnit.SECONDS.toNanos(30);

  private final Scrubbing scrubbing;
  private final DamageLog damage;
  private final boolean isResumable;
  private final BackgroundChecksumUpdater checksums;
  private final Scrubbing.Correction correction;
  private final SyncSpeedLimiter pace;
  private final SyncThread thread;
  private final Env env;
  private final List<Mismatch> found = new ArrayList<>();
  private volatile long position;
  private final AtomicLong mismatchSectors = new AtomicLong();
  private long checksumErrorSectors;
  private long provenSectors;
  private long lastCheckpoint;

  /**
   * The position of the first unrepaired mismatch. The saved scrub position never advances past
   * this mismatch, so that a resumed check reports it again.
   */
  private long firstDifference = Long.MAX_VALUE;

  ScrubAction(
      MirrorArray array,
      Scrubbing.Correction correction,
      OptionalLong resumeAt,
      SyncSpeedLimiter pace,
      SyncThread thread,
      Env env) {
    this.damage = array.damage();
    this.isResumable = resumeAt.isPresent();
    this.position = resumeAt.orElse(0);
    this.lastCheckpoint = env.ticker().read();
    this.scrubbing = array.scrubbing();
    this.checksums = array.checksums().work();
    this.correction = correction;
    this.pace = pace;
    this.thread = thread;
    this.env = env;
  }

  String name() {
    return correction.isRepair() ? "repair" : "check";
  }

  @Override
  public SyncProgress progress(boolean paused) {
    return new SyncProgress(
        name(),
        position,
        scrubbing.sizeSectors(),
        pace.bytesPerSecond(),
        paused,
        mismatchSectors.get());
  }

  /**
   * Runs the scrub from the current position. Returns empty if the scrub yielded to other work and
   * has to be run again.
   */
  Optional<ScrubReport> run(ClusterPort.Permit permit) throws IOException, InterruptedException {
    ResyncWindowAnnouncer windows = thread.windows(permit, scrubbing::ahead);
    try {
      Optional<ScrubReport> report = check(permit, windows);
      checkpoint();
      return report;
    } finally {
      windows.leave();
    }
  }

  /**
   * Passes the scrub position to the damage log, which saves it within seconds or when
   * the array stops.
   */
  private void checkpoint() {
    lastCheckpoint = env.ticker().read();
    if (isResumable) {
      damage.checkPosition(
          position < scrubbing.sizeSectors() ? Math.min(position, firstDifference) : 0);
    }
  }

  private Optional<ScrubReport> check(ClusterPort.Permit permit, ResyncWindowAnnouncer windows)
      throws IOException, InterruptedException {
    for (List<SectorRange> next = batch(); !next.isEmpty(); next = batch()) {
      List<SectorRange> batch = windows.enter(next);
      ParallelRangeRunner.runAll(batch, range -> scrubbing.check(range, correction), env)
          .forEach(mismatches -> mismatches.forEach(this::add));
      position = Math.min(batch.getLast().end(), scrubbing.sizeSectors());
      checksums.checkpoint();
      if (env.ticker().read() - lastCheckpoint >= CHECKPOINT_NANOS) {
        checkpoint();
      }
      SyncSpeed limits = thread.speed();
      long rest =
          pace.pauseNanosAfter(SyncThread.sectors(batch) * SectorRange.SECTOR_BYTES, limits);
      if (!thread.throttle(windows.prepareToPause(rest, position), limits, true, permit)) {
        return Optional.of(report(false));
      }
      if (thread.isCopyWaiting() || permit.isWanted() || thread.mustYieldForPause()) {
        return Optional.empty();
      }
    }
    return Optional.of(report(true));
  }

  private ScrubReport report(boolean complete) {
    return new ScrubReport(
        name(),
        complete,
        position,
        mismatchSectors.get(),
        ImmutableList.copyOf(found),
        checksumErrorSectors,
        provenSectors);
  }

  private List<SectorRange> batch() {
    List<SectorRange> batch = new ArrayList<>();
    SectorRange next = scrubbing.next(position);
    while (!next.isEmpty() && batch.size() < SyncThread.PARALLEL) {
      batch.add(next);
      next = scrubbing.next(next.end());
    }
    return batch;
  }

  private void add(Mismatch mismatch) {
    boolean isRepaired =
        correction instanceof Scrubbing.Correction.Mend && !mismatch.wrong().isEmpty();
    if (!isRepaired && !mismatch.isUnresolved()) {
      firstDifference = Math.min(firstDifference, position);
    }
    long sectors = mismatch.range().length();
    mismatchSectors.addAndGet(mismatch.differs() ? sectors : 0);
    if (mismatch.isUnresolved()) {
      checksumErrorSectors += sectors;
    } else if (!mismatch.wrong().isEmpty()) {
      provenSectors += sectors;
    }
    Optional<Mismatch> both =
        found.isEmpty() ? Optional.empty() : found.getLast().joinedWith(mismatch);
    if (both.isPresent()) {
      found.set(found.size() - 1, both.get());
    } else if (found.size() < ScrubReport.MOST_RANGES) {
      found.add(mismatch);
    }
  }
}

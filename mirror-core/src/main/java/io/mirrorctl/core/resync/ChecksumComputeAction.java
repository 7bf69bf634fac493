package io.mirrorctl.core.resync;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.array.internal.integrity.BackgroundChecksumUpdater;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/**
 * The background action that computes an array's missing checksums from its data. Each pass runs
 * from the start of the array to its end. This action yields to all other actions, and later
 * resumes where it stopped.
 *
 * <p>Threading: runs on one thread. Any thread may call {@link #isDue} and {@link #progress}.
 */
final class ChecksumComputeAction implements SyncThread.Action {
  static final String NAME = "checksums";

  /**
   * The time after which this node stops computing checksums and releases the cluster's resync
   * lock, provided that it has completed a checksum page. Other nodes need the resync lock to
   * compute their own checksums, and cannot preempt this node. Without a limit, those nodes would
   * starve.
   */
  private static final long MAX_TURN_NANOS = TimeUnit.SECONDS.toNanos(10);

  /**
   * The pause after an error. On a clustered array, the same pause also separates consecutive
   * passes. Every write to such an array leaves more blocks whose checksums must be computed.
   * Without the pause, passes would run continuously.
   */
  private static final long PAUSE_NANOS = TimeUnit.SECONDS.toNanos(30);

  /** The pause between passes while a sole writer is short of memory for unstored checksums. */
  private static final long URGENT_PAUSE_NANOS = TimeUnit.SECONDS.toNanos(1);

  /**
   * The speed limiter counts every range as at least this many bytes, because even a short range
   * costs a seek.
   */
  private static final long MIN_RANGE_BYTES = 64 << 10;

  private final Scrubbing scrubbing;
  private final BackgroundChecksumUpdater updater;
  private final boolean isShared;
  private final SyncSpeedLimiter limiter;
  private final SyncThread thread;
  private final Env env;
  private volatile long position;
  private volatile long pausedUntil;
  private volatile long urgentPausedUntil;

  ChecksumComputeAction(MirrorArray array, boolean isShared, SyncThread thread, Env env) {
    this.scrubbing = array.scrubbing();
    this.updater = array.checksums().work();
    this.isShared = isShared;
    this.limiter = thread.newLimiter();
    this.thread = thread;
    this.env = env;
    this.pausedUntil = env.ticker().read();
    this.urgentPausedUntil = pausedUntil;
  }

  @Override
  public SyncProgress progress(boolean paused) {
    return new SyncProgress(
        NAME, position, scrubbing.sizeSectors(), limiter.bytesPerSecond(), paused, 0);
  }

  /** Returns whether there are checksums to compute or to store now. Does not block. */
  boolean isDue() {
    long now = env.ticker().read();
    return (now - pausedUntil >= 0
            && (updater.nextRangeToCompute(0, 1).isPresent() || updater.hasIdleNotes()))
        || (now - urgentPausedUntil >= 0 && updater.hasTooManyNotes());
  }

  /** Suspends the computation for {@link #PAUSE_NANOS}. */
  void pause() {
    pausedUntil = env.ticker().read() + PAUSE_NANOS;
    urgentPausedUntil = pausedUntil;
  }

  /**
   * Computes checksums until the pass reaches the end of the array or has to yield to other work.
   */
  void run(ClusterPort.Permit permit) throws IOException, InterruptedException {
    ResyncWindowAnnouncer windows = thread.newWindowAnnouncer(permit, this::lookAhead);
    try {
      if (computeChecksums(permit, windows)) {
        position = 0;
        if (isShared) {
          pause();
          urgentPausedUntil = env.ticker().read() + URGENT_PAUSE_NANOS;
        }
      }
    } finally {
      // A shared array discards a partly computed checksum page, so the next run resumes at the
      // start of the page.
      position = updater.startOfPage(position);
      windows.leave();
    }
  }

  private boolean computeChecksums(ClusterPort.Permit permit, ResyncWindowAnnouncer windows)
      throws IOException, InterruptedException {
    long startNanos = env.ticker().read();
    long first = updater.nextRangeToCompute(position, 1).map(SectorRange::start).orElse(position);
    var holes = new HoleFinder(scrubbing);
    for (List<SectorRange> next = nextBatch(holes); !next.isEmpty(); next = nextBatch(holes)) {
      List<SectorRange> batch = windows.enter(next);
      var _ = ParallelRangeRunner.runAll(batch, scrubbing::fill, env);
      position = Math.min(batch.getLast().end(), scrubbing.sizeSectors());
      updater.checkpoint();
      SyncSpeed limits = thread.speed();
      long bytes =
          batch.stream()
              .mapToLong(range -> Math.max(MIN_RANGE_BYTES, HoleFinder.costBytes(range)))
              .sum();
      long pauseNanos =
          limiter.pauseNanosAfter(
              bytes,
              Math.max(bytes, SyncThread.totalSectors(batch) * SectorRange.SECTOR_BYTES),
              limits);
      boolean shouldContinue =
          thread.throttle(windows.prepareToPause(pauseNanos, position), limits, false, permit);
      boolean turnExpired =
          isShared
              && env.ticker().read() - startNanos > MAX_TURN_NANOS
              && updater.startOfPage(position) > first;
      if (!shouldContinue
          || turnExpired
          || thread.isOtherWorkWaiting()
          || permit.isWanted()
          || thread.mustYieldForPause()) {
        return false;
      }
    }
    return true;
  }

  /** Returns the next batch of adjacent ranges whose checksums are missing. */
  private List<SectorRange> nextBatch(HoleFinder holes) throws IOException {
    Optional<SectorRange> ahead = updater.nextRangeToCompute(position, HoleFinder.MAX_STEP_SECTORS);
    Optional<SectorRange> hole = ahead.isEmpty() ? ahead : holes.stepAtStartOf(ahead.get());
    if (hole.isPresent()) {
      return List.of(hole.get());
    }
    List<SectorRange> batch = new ArrayList<>();
    long at = position;
    while (batch.size() < SyncThread.PARALLELISM) {
      Optional<SectorRange> missing = updater.nextRangeToCompute(at, 1);
      if (missing.isEmpty() || (!batch.isEmpty() && missing.get().start() != at)) {
        break;
      }
      SectorRange next = scrubbing.next(missing.get().start()).intersection(missing.get());
      if (next.isEmpty()) {
        break;
      }
      batch.add(next);
      at = next.end();
    }
    return batch;
  }

  private Optional<SectorRange> lookAhead(long from, long sectors) {
    return updater
        .nextRangeToCompute(from, sectors)
        .flatMap(range ->
            scrubbing
                .ahead(range.start(), Math.min(sectors, range.length()))
                .map(range::intersection));
  }
}

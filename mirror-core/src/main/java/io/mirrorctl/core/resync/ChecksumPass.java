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
 * A pass over an array that computes checksums from the data, within the speed limits. It yields to
 * all other work, and keeps its position for the next turn.
 *
 * <p>Threading: runs on one thread. Any thread may call {@link #progress}.
 */
final class ChecksumPass {
  private static final String NAME = "checksums";

  /**
   * The time after which this node stops computing checksums and releases the cluster's resync
   * lock, provided that it has completed a checksum page. Other nodes need the resync lock to
   * compute their own checksums, and cannot preempt this node. Without a limit, those nodes would
   * starve.
   */
  private static final long MAX_TURN_NANOS = TimeUnit.SECONDS.toNanos(10);

  /**
   * The speed limiter counts every range as at least this many bytes, because even a short range
   * costs a seek.
   */
  private static final long MIN_RANGE_BYTES = 64 << 10;

  /** The ranges that a pass reads. */
  interface Work {
    /** Returns the first range at or after the sector, with roughly the given maximum length. */
    Optional<SectorRange> next(long from, long sectors);
  }

  private final Scrubbing scrubbing;
  private final BackgroundChecksumUpdater updater;
  private final Work work;
  private final boolean limitsTurns;
  private final SyncSpeedLimiter limiter;
  private final SyncThread thread;
  private final Env env;
  private volatile long position;

  ChecksumPass(MirrorArray array, Work work, boolean limitsTurns, SyncThread thread, Env env) {
    this.scrubbing = array.scrubbing();
    this.updater = array.checksums().work();
    this.work = work;
    this.limitsTurns = limitsTurns;
    this.limiter = thread.newLimiter();
    this.thread = thread;
    this.env = env;
  }

  SyncProgress progress(boolean paused) {
    return new SyncProgress(
        NAME, position, scrubbing.sizeSectors(), limiter.bytesPerSecond(), paused, 0);
  }

  long position() {
    return position;
  }

  void moveTo(long sector) {
    position = sector;
  }

  /** Runs one turn, and returns whether it has reached the end of the array. */
  boolean run(ClusterPort.Permit permit) throws IOException, InterruptedException {
    ResyncWindowAnnouncer windows = thread.newWindowAnnouncer(permit, this::lookAhead, () -> 0);
    try {
      return computeChecksums(permit, windows);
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
    long first = work.next(position, 1).map(SectorRange::start).orElse(position);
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
          limitsTurns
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

  /** Returns the next batch of adjacent ranges to check. */
  private List<SectorRange> nextBatch(HoleFinder holes) throws IOException {
    Optional<SectorRange> ahead = work.next(position, HoleFinder.MAX_STEP_SECTORS);
    Optional<SectorRange> hole = ahead.isEmpty() ? ahead : holes.stepAtStartOf(ahead.get());
    if (hole.isPresent()) {
      return List.of(hole.get());
    }
    List<SectorRange> batch = new ArrayList<>();
    long at = position;
    while (batch.size() < SyncThread.PARALLELISM) {
      Optional<SectorRange> missing = work.next(at, 1);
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
    return List.copyOf(batch);
  }

  private Optional<SectorRange> lookAhead(long from, long sectors) {
    return work.next(from, sectors)
        .flatMap(range ->
            scrubbing
                .ahead(range.start(), Math.min(sectors, range.length()))
                .map(range::intersection));
  }
}

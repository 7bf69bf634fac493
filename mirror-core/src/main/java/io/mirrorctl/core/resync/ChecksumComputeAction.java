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
 * The background action that computes an array's missing checksums from its data, in passes from
 * the start of the array to its end. This action yields to all other actions, and later resumes
 * where it stopped.
 *
 * <p>Threading: runs on one thread. Any thread may call {@link #isDue} and {@link #progress}.
 */
final class ChecksumComputeAction implements SyncThread.Action {
  static final String NAME = "checksums";

  /**
   * How long this node computes checksums before it releases the cluster's resync permit (the
   * exclusive right to copy data). Without this limit, other nodes would never get to compute their checksums, because checksum work cannot preempt the permit's holder.
   */
  private static final long TURN_NANOS = TimeUnit.SECONDS.toNanos(10);

  /**
   * The pause after an error, and between two passes over a shared array. On a shared array, every
   * write creates more checksums to compute. Without the pause, passes would run continuously.
   */
  private static final long PAUSE_NANOS = TimeUnit.SECONDS.toNanos(30);

  /**
   * The minimum number of bytes that the speed limiter charges for one range. Even a short range
   * costs a seek.
   */
  private static final long MIN_RANGE_BYTES = 64 << 10;

  private final Scrubbing scrubbing;
  private final BackgroundChecksumUpdater work;
  private final boolean isShared;
  private final SyncSpeedLimiter pace;
  private final SyncThread thread;
  private final Env env;
  private volatile long position;
  private volatile long pausedUntil;

  ChecksumComputeAction(MirrorArray array, boolean isShared, SyncThread thread, Env env) {
    this.scrubbing = array.scrubbing();
    this.work = array.checksums().work();
    this.isShared = isShared;
    this.pace = new SyncSpeedLimiter(env, array::clientRequests);
    this.thread = thread;
    this.env = env;
    this.pausedUntil = env.ticker().read();
  }

  @Override
  public SyncProgress progress(boolean paused) {
    return new SyncProgress(
        NAME, position, scrubbing.sizeSectors(), pace.bytesPerSecond(), paused, 0);
  }

  /** Returns whether there are checksums to compute now. Does not block. */
  boolean isDue() {
    return env.ticker().read() - pausedUntil >= 0 && work.unfilled(0, 1).isPresent();
  }

  /** Suspends the computation for a while. */
  void pause() {
    pausedUntil = env.ticker().read() + PAUSE_NANOS;
  }

  /** Computes checksums until it reaches the end of the array or has to make way for other work. */
  void run(ClusterPort.Permit permit) throws IOException, InterruptedException {
    ResyncWindowAnnouncer windows = thread.windows(permit, this::ahead);
    try {
      if (fill(permit, windows)) {
        position = 0;
        if (isShared) {
          pause();
        }
      }
    } finally {
      // A shared array discards a partly computed checksum page, so the next run resumes at the
      // start of the page.
      position = work.startOfPage(position);
      windows.leave();
    }
  }

  private boolean fill(ClusterPort.Permit permit, ResyncWindowAnnouncer windows)
      throws IOException, InterruptedException {
    long began = env.ticker().read();
    long first = work.unfilled(position, 1).map(SectorRange::start).orElse(position);
    for (List<SectorRange> next = batch(); !next.isEmpty(); next = batch()) {
      List<SectorRange> batch = windows.enter(next);
      var _ = ParallelRangeRunner.runAll(batch, scrubbing::fill, env);
      position = Math.min(batch.getLast().end(), scrubbing.sizeSectors());
      work.checkpoint();
      SyncSpeed limits = thread.speed();
      long bytes =
          batch.stream().mapToLong(range -> Math.max(MIN_RANGE_BYTES, range.lengthBytes())).sum();
      long rest = pace.pauseNanosAfter(bytes, limits);
      boolean goesOn =
          thread.throttle(windows.prepareToPause(rest, position), limits, false, permit);
      boolean isOver =
          isShared
              && env.ticker().read() - began > TURN_NANOS
              && work.startOfPage(position) > first;
      if (!goesOn
          || isOver
          || thread.isOtherWaiting()
          || permit.isWanted()
          || thread.mustYieldForPause()) {
        return false;
      }
    }
    return true;
  }

  /** Returns the next batch of adjacent ranges whose checksums are missing. */
  private List<SectorRange> batch() {
    List<SectorRange> batch = new ArrayList<>();
    long at = position;
    while (batch.size() < SyncThread.PARALLEL) {
      Optional<SectorRange> unfilled = work.unfilled(at, 1);
      if (unfilled.isEmpty() || (!batch.isEmpty() && unfilled.get().start() != at)) {
        break;
      }
      SectorRange next = scrubbing.next(unfilled.get().start()).intersection(unfilled.get());
      if (next.isEmpty()) {
        break;
      }
      batch.add(next);
      at = next.end();
    }
    return batch;
  }

  private Optional<SectorRange> ahead(long from, long sectors) {
    return work.unfilled(from, sectors)
        .flatMap(range ->
            scrubbing
                .ahead(range.start(), Math.min(sectors, range.length()))
                .map(range::intersection));
  }
}

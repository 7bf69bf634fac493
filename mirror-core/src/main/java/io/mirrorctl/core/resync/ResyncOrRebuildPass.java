package io.mirrorctl.core.resync;

import com.google.common.primitives.Longs;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.SyncWork;
import io.mirrorctl.core.array.internal.sync.SyncCopyPass;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/** One pass of a resync or rebuild. */
final class ResyncOrRebuildPass implements SyncThread.Action {
  private static final long CHECKPOINT_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(10);
  private static final long SECOND = TimeUnit.SECONDS.toNanos(1);
  private static final int CHECKPOINTS_PER_PASS = 16;

  private final SyncCopyPass pass;
  private final HoleFinder holes;
  private final ClusterPort.Permit permit;
  private final ResyncWindowAnnouncer windows;
  private final SyncSpeedLimiter limiter;
  private final SyncThread thread;
  private final Env env;
  private final long totalSectors;
  private volatile long position;
  private long batchBytes;
  private long batchCostBytes;
  private DeviceException firstReadError;
  private int skippedChunks;

  ResyncOrRebuildPass(
      SyncCopyPass pass,
      HoleFinder holes,
      ClusterPort.Permit permit,
      SyncSpeedLimiter limiter,
      SyncThread thread,
      Env env) {
    this.pass = pass;
    this.holes = holes;
    this.permit = permit;
    this.windows = thread.newWindowAnnouncer(permit, pass::lookAhead, limiter::minStepSectors);
    this.limiter = limiter;
    this.thread = thread;
    this.env = env;
    this.totalSectors = pass.remainingSectors(0);
  }

  String name() {
    return pass.action().name().toLowerCase(Locale.ROOT);
  }

  @Override
  public SyncProgress progress(boolean paused) {
    // The estimate counts a dirty chunk in full until all of it has been copied.
    long left =
        Longs.min(totalSectors, pass.remainingSectors(position), pass.sectorsAfter(position));
    return new SyncProgress(
        name(), totalSectors - left, totalSectors, limiter.bytesPerSecond(), paused, 0);
  }

  /**
   * Runs the pass, and returns whether everything was copied. A result of false means that another
   * pass is needed.
   *
   * @throws IOException if the pass fails. Unreadable chunks also cause this exception, after all
   *     other chunks have been copied
   */
  boolean run() throws IOException, InterruptedException {
    boolean needsAbort = true;
    try {
      if (pass.isSpaceTight() && !trim()) {
        return false;
      }
      long checkpoint = 0;
      long checkpointAt = env.ticker().read();
      for (List<SectorRange> batch = nextBatch(0); !batch.isEmpty(); batch = nextBatch(position)) {
        if (!copy(batch)) {
          return false;
        }
        SyncSpeed limits = thread.speed();
        long pauseNanos =
            windows.prepareToPause(
                limiter.pauseNanosAfter(batchCostBytes, batchBytes, limits), position);
        boolean shouldContinue =
            thread.throttle(pauseNanos, limits, false, permit) && !thread.mustYieldForPause();
        long now = env.ticker().read();
        boolean farFromCheckpoint = position - checkpoint > totalSectors / CHECKPOINTS_PER_PASS;
        boolean mustYield = permit.isWanted();
        boolean due =
            !shouldContinue
                || mustYield
                || now - checkpointAt > (farFromCheckpoint ? SECOND : CHECKPOINT_INTERVAL_NANOS);
        if (due && !pass.isAtEnd(position)) {
          pass.checkpoint(position);
          checkpoint = position;
          checkpointAt = now;
        }
        if (!shouldContinue || !pass.isCurrent() || mustYield) {
          return false;
        }
      }
      windows.leave();
      while (pass.copyChecksums()) {
        if (!mayContinue()) {
          return false;
        }
      }
      needsAbort = false;
      return finish();
    } finally {
      if (needsAbort) {
        pass.abort();
      }
      windows.leave();
    }
  }

  /**
   * Applies the trims that a member has missed, because the writes that it has missed may need
   * their space. Returns false if the pass has to restart.
   */
  private boolean trim() throws IOException, InterruptedException {
    // These steps are much faster than copying, and must not determine the size of its windows.
    ResyncWindowAnnouncer trimWindows = thread.newWindowAnnouncer(permit, pass::lookAhead, () -> 0);
    Optional<SectorRange> run = pass.lookAhead(0, HoleFinder.MAX_STEP_SECTORS);
    while (run.isPresent() && mayContinue()) {
      long end = run.get().end();
      long at = pass.mayTrim(run.get()) ? run.get().start() : end;
      try (Closeable _ = trimWindows::leave) {
        while (at < end) {
          Optional<SectorRange> step = pass.lookAhead(at, 1);
          if (step.isEmpty() || !mayContinue()) {
            return false;
          }
          pass.trim(trimWindows.enter(List.of(step.get())).getFirst());
          at = step.get().end();
        }
      }
      run = pass.lookAhead(end, HoleFinder.MAX_STEP_SECTORS);
    }
    return run.isEmpty();
  }

  private boolean mayContinue() throws InterruptedException {
    return thread.throttle(0, thread.speed(), false, permit)
        && !thread.mustYieldForPause()
        && pass.isCurrent()
        && !permit.isWanted();
  }

  private boolean finish() throws IOException {
    boolean done = pass.finish();
    if (firstReadError != null) {
      throw new DeviceException(
              IoFailure.MEDIUM,
              "%d chunks could not be read; the first error was: %s"
                  .formatted(skippedChunks, firstReadError.getMessage()),
              firstReadError)
          .selfExplanatory();
    }
    return done;
  }

  private boolean copy(List<SectorRange> ranges) throws IOException {
    if (!pass.claimSpace(
        ranges.getFirst().start(),
        ranges.stream().mapToLong(HoleFinder::costBytes).sum(),
        windows::leave)) {
      return false;
    }
    List<SectorRange> batch = windows.enter(ranges);
    batchBytes = SyncThread.totalSectors(batch) * SectorRange.SECTOR_BYTES;
    batchCostBytes = batch.stream().mapToLong(HoleFinder::costBytes).sum();
    try {
      boolean done =
          ParallelRangeRunner.runAll(batch, pass::copy, env).stream().allMatch(each -> each);
      position = batch.getLast().end();
      return done;
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      if (pass.action() == SyncWork.Action.RECOVERY) {
        pass.failRebuild(e);
        throw e;
      }
      firstReadError = firstReadError == null ? e : firstReadError;
      skippedChunks++;
      position = pass.skipChunk();
      return pass.isCurrent();
    }
  }

  /** Returns the next batch of ranges to copy. The ranges are adjacent and lie within one chunk. */
  private List<SectorRange> nextBatch(long from) throws IOException {
    Optional<SectorRange> next = pass.next(from);
    if (next.isPresent() && HoleFinder.isAllowedBy(thread.speed())) {
      Optional<SectorRange> hole = holes.stepAtStartOf(pass.restOfChunk(next.get()));
      if (hole.isPresent()) {
        return List.of(hole.get());
      }
    }
    List<SectorRange> batch = new ArrayList<>();
    while (next.isPresent() && (batch.isEmpty() || batch.getLast().end() == next.get().start())) {
      batch.add(next.get());
      if (batch.size() == limiter.parallelism() || pass.endsChunk(next.get())) {
        break;
      }
      next = pass.next(next.get().end());
    }
    return List.copyOf(batch);
  }
}

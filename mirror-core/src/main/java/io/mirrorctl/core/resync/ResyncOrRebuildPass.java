package io.mirrorctl.core.resync;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.SyncWork;
import io.mirrorctl.core.array.internal.sync.FullResyncPass;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/** One pass of a resync or rebuild. */
final class ResyncOrRebuildPass implements SyncThread.Action {
  private static final long CHECKPOINT_NANOS = TimeUnit.SECONDS.toNanos(10);
  private static final long SECOND = TimeUnit.SECONDS.toNanos(1);
  private static final int CHECKPOINTS_PER_PASS = 16;

  private final FullResyncPass pass;
  private final ClusterPort.Permit permit;
  private final ResyncWindowAnnouncer windows;
  private final SyncSpeedLimiter pace;
  private final SyncThread thread;
  private final Env env;
  private final long total;
  private volatile long position;
  private long batchBytes;
  private DeviceException unreadable;
  private int skipped;

  ResyncOrRebuildPass(
      FullResyncPass pass,
      ClusterPort.Permit permit,
      SyncSpeedLimiter pace,
      SyncThread thread,
      Env env) {
    this.pass = pass;
    this.permit = permit;
    this.windows = thread.windows(permit, pass::ahead);
    this.pace = pace;
    this.thread = thread;
    this.env = env;
    this.total = pass.remainingSectors(0);
  }

  String name() {
    return pass.action().name().toLowerCase(Locale.ROOT);
  }

  @Override
  public SyncProgress progress(boolean paused) {
    long left = Math.min(total, pass.remainingSectors(position));
    return new SyncProgress(name(), total - left, total, pace.bytesPerSecond(), paused, 0);
  }

  /**
   * Runs the pass, and returns whether everything was copied. A result of false means that another
   * pass is needed.
   *
   * @throws IOException on an error, including when some chunks could not be read and the rest has
   *     been copied
   */
  boolean run() throws IOException, InterruptedException {
    boolean open = true;
    try {
      long checkpoint = 0;
      long checkpointAt = env.ticker().read();
      for (List<SectorRange> batch = batch(0); !batch.isEmpty(); batch = batch(position)) {
        if (!copy(batch)) {
          return false;
        }
        SyncSpeed limits = thread.speed();
        long rest = windows.prepareToPause(pace.pauseNanosAfter(batchBytes, limits), position);
        boolean goOn = thread.throttle(rest, limits, false, permit) && !thread.mustYieldForPause();
        long now = env.ticker().read();
        boolean far = position - checkpoint > total / CHECKPOINTS_PER_PASS;
        boolean givesWay = permit.isWanted();
        boolean due = !goOn || givesWay || now - checkpointAt > (far ? SECOND : CHECKPOINT_NANOS);
        if (due && !pass.isAtEnd(position)) {
          pass.checkpoint(position);
          checkpoint = position;
          checkpointAt = now;
        }
        if (!goOn || !pass.isCurrent() || givesWay) {
          return false;
        }
      }
      windows.leave();
      while (pass.copyChecksums()) {
        boolean goOn =
            thread.throttle(0, thread.speed(), false, permit) && !thread.mustYieldForPause();
        if (!goOn || !pass.isCurrent() || permit.isWanted()) {
          return false;
        }
      }
      open = false;
      return finish();
    } finally {
      if (open) {
        pass.abort();
      }
      windows.leave();
    }
  }

  private boolean finish() throws IOException {
    boolean done = pass.finish();
    if (unreadable != null) {
      throw new DeviceException(
          IoFailure.MEDIUM,
          "%d chunks could not be read; the first error was: %s"
              .formatted(skipped, unreadable.getMessage()),
          unreadable);
    }
    return done;
  }

  private boolean copy(List<SectorRange> ranges) throws IOException {
    List<SectorRange> batch = windows.enter(ranges);
    batchBytes = SyncThread.sectors(batch) * SectorRange.SECTOR_BYTES;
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
      unreadable = unreadable == null ? e : unreadable;
      skipped++;
      position = pass.skipChunk();
      return pass.isCurrent();
    }
  }

  /** Returns the next batch of ranges to copy. The ranges are adjacent and lie within one chunk. */
  private List<SectorRange> batch(long from) {
    List<SectorRange> batch = new ArrayList<>();
    Optional<SectorRange> next = pass.next(from);
    while (next.isPresent() && (batch.isEmpty() || batch.getLast().end() == next.get().start())) {
      batch.add(next.get());
      if (batch.size() == SyncThread.PARALLEL || pass.endsChunk(next.get())) {
        break;
      }
      next = pass.next(next.get().end());
    }
    return batch;
  }
}

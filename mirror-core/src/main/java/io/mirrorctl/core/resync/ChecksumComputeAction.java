package io.mirrorctl.core.resync;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.integrity.BackgroundChecksumUpdater;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.concurrent.TimeUnit;

/**
 * The background action that computes an array's missing checksums from its data. Each pass runs
 * from the start of the array to its end. This action yields to all other actions, and later
 * resumes where it stopped.
 *
 * <p>Threading: runs on one thread. Any thread may call {@link #isDue} and {@link #progress}.
 */
final class ChecksumComputeAction implements SyncThread.Action {
  /**
   * The pause after an error. On a clustered array, the same pause also separates consecutive
   * passes. Every write to such an array leaves more blocks whose checksums must be computed.
   * Without the pause, passes would run continuously.
   */
  private static final long PAUSE_NANOS = TimeUnit.SECONDS.toNanos(30);

  /** The pause between passes while a sole writer is short of memory for unstored checksums. */
  private static final long URGENT_PAUSE_NANOS = TimeUnit.SECONDS.toNanos(1);

  private final ChecksumPass pass;
  private final BackgroundChecksumUpdater updater;
  private final boolean isShared;
  private final Env env;
  private volatile long pausedUntil;
  private volatile long urgentPausedUntil;

  ChecksumComputeAction(MirrorArray array, boolean isShared, SyncThread thread, Env env) {
    this.updater = array.checksums().work();
    this.isShared = isShared;
    this.pass = new ChecksumPass(array, updater::nextRangeToCompute, isShared, thread, env);
    this.env = env;
    this.pausedUntil = env.ticker().read();
    this.urgentPausedUntil = pausedUntil;
  }

  @Override
  public SyncProgress progress(boolean paused) {
    return pass.progress(paused);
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
    if (pass.run(permit)) {
      pass.moveTo(0);
      if (isShared) {
        pause();
        urgentPausedUntil = env.ticker().read() + URGENT_PAUSE_NANOS;
      }
    }
  }
}

package io.mirrorctl.core.resync;

import com.google.common.collect.ImmutableSet;
import com.google.common.collect.Sets;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.integrity.AutomaticConversion;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;

/**
 * The background action that converts CRC-32C checksums. It has the lowest priority of all actions,
 * and saves its progress after each turn.
 *
 * <p>Threading: runs on one thread. Any thread may call {@link #isDue} and {@link #progress}.
 */
final class ChecksumConversionAction implements SyncThread.Action {
  /** The pause after an error. */
  private static final long RETRY_NANOS = TimeUnit.SECONDS.toNanos(30);

  /** The pause while another array is being converted, and before a turn is repeated. */
  private static final long SHORT_PAUSE_NANOS = TimeUnit.SECONDS.toNanos(1);

  /**
   * The processes in which a conversion is reading data. After an upgrade, all volumes of a pool
   * would otherwise read its disk at once, each at no less than the minimum speed. A process is
   * identified by its timer, because a simulation runs several. Concurrent simulations must share
   * no lock.
   */
  private static final AtomicReference<ImmutableSet<Executor>> READING =
      new AtomicReference<>(ImmutableSet.of());

  private final MirrorArray array;
  private final AutomaticConversion conversion;
  private final ChecksumPass pass;

  private final Env env;
  private volatile long pausedUntil;

  ChecksumConversionAction(MirrorArray array, SyncThread thread, Env env) {
    this.array = array;
    this.conversion = array.checksums().automaticConversion();
    this.pass = new ChecksumPass(array, this::rest, /* limitsTurns= */ true, thread, env);

    this.env = env;
    this.pausedUntil = env.ticker().read();
  }

  private Optional<SectorRange> rest(long from, long sectors) {
    long size = array.scrubbing().sizeSectors();
    long end = Math.max(from + sectors, array.scrubbing().next(from).end());
    return from < size ? Optional.of(new SectorRange(from, Math.min(end, size))) : Optional.empty();
  }

  @Override
  public SyncProgress progress(boolean paused) {
    return pass.progress(paused);
  }

  /** Returns whether this node should try a turn now. Does not block. */
  boolean isDue() {
    return env.ticker().read() - pausedUntil >= 0 && conversion.isDue();
  }

  /** Suspends the conversion after an error. */
  void pause() {
    pauseFor(RETRY_NANOS);
  }

  private void pauseFor(long nanos) {
    pausedUntil = env.ticker().read() + nanos;
  }

  /** Returns whether a turn is worth the resync permit. If it is not, the action pauses. */
  boolean prepare() throws IOException {
    // The beginning does not wait for other arrays, because it protects all new writes.
    if (conversion.hasBegun() && READING.get().contains(env.timer())) {
      pauseFor(SHORT_PAUSE_NANOS);
      return false;
    }
    return true;
  }

  /** Runs one turn. */
  void run(ClusterPort.Permit permit) throws IOException, InterruptedException {
    OptionalLong start = conversion.beginTurn();
    if (start.isEmpty() || !beginReading()) {
      return;
    }
    pass.moveTo(start.getAsLong());
    boolean isComplete;
    try (Closeable _ = this::endReading;
        Closeable _ = array.checksums().work()::endTurn) {
      isComplete = pass.run(permit);
    }
    if (!conversion.endTurn(isComplete ? array.scrubbing().sizeSectors() : pass.position())) {
      pauseFor(SHORT_PAUSE_NANOS);
    }
  }

  private boolean beginReading() {
    Set<Executor> own = Set.of(env.timer());
    return !READING.getAndUpdate(all -> Sets.union(all, own).immutableCopy()).containsAll(own);
  }

  private void endReading() {
    READING.updateAndGet(all -> Sets.difference(all, Set.of(env.timer())).immutableCopy());
  }
}

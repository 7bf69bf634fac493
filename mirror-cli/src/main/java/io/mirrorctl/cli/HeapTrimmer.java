package io.mirrorctl.cli;

import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.concurrent.Future;
import java.util.function.LongSupplier;

/**
 * Keeps a server's heap in proportion to its live data. The serial collector enlarges the old
 * generation up to its maximum before it collects it, and returns memory only after such a
 * collection. This class requests one when the heap has doubled, and another when it has stopped
 * growing. The burst may still be running then, so an enlarged heap is collected again after delays
 * that double. A heap that never grows causes no collection.
 *
 * <p>Threading: thread-safe.
 */
final class HeapTrimmer {
  /** The system property by which the launcher says that it has chosen the serial collector. */
  private static final String PROPERTY = "mirrorctl.trim-heap";

  private static final Duration INTERVAL = Duration.ofSeconds(1);

  /** The number of intervals without growth after which a burst has ended. */
  static final int QUIET_INTERVALS = 30;

  /** The least growth that is worth a pause. */
  private static final long MIN_GROWTH_BYTES = 16L << 20;

  private final LongSupplier heapBytes;
  private final Runnable collect;
  private final long initial;
  private long afterCollection;
  private long previous;
  private boolean inBurst;
  private long quietIntervals;
  private long delay = QUIET_INTERVALS;

  HeapTrimmer(LongSupplier heapBytes, Runnable collect) {
    this.heapBytes = heapBytes;
    this.collect = collect;
    initial = heapBytes.getAsLong();
    afterCollection = initial;
    previous = initial;
  }

  static void install(Env env) {
    if (Boolean.getBoolean(PROPERTY)) {
      var trimmer = new HeapTrimmer(Runtime.getRuntime()::totalMemory, System::gc);
      Future<?> _ = env.repeat("trim the heap", INTERVAL, trimmer::poll);
    }
  }

  /** Runs once in each interval. */
  synchronized void poll() {
    long bytes = heapBytes.getAsLong();
    quietIntervals = bytes > previous ? 0 : quietIntervals + 1;
    if (bytes - afterCollection >= MIN_GROWTH_BYTES) {
      inBurst = true;
      delay = QUIET_INTERVALS;
    }
    previous = bytes;
    boolean isQuiet = quietIntervals >= delay;
    if (inBurst && (isQuiet || bytes >= 2 * afterCollection)) {
      collect.run();
      afterCollection = heapBytes.getAsLong();
      previous = afterCollection;
      if (isQuiet) {
        inBurst = afterCollection - initial >= MIN_GROWTH_BYTES;
        delay *= 2;
      }
    }
  }
}

package io.mirrorctl.core.resync;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.ClusterPort.Permit;
import io.mirrorctl.core.array.ClusterPort.Window;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.stream.LongStream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Runs the rate limiter and the resync windows on a model of disks that have a queue. */
class BusyDiskSyncTest {
  private static final long MILLI = 1_000_000;
  private static final long RANGE = (1 << 20) / SectorRange.SECTOR_BYTES;

  private long now;
  private long sleptNanos;
  private long longestWriteDelay;

  /** The other nodes, which measure how long a window suspends their writes. */
  private final class Peers implements Permit {
    private List<Window> suspended = List.of();
    private long since;

    @Override
    public void announce(List<Window> windows) {
      now += 20 * MILLI;
      if (!suspended.isEmpty()) {
        longestWriteDelay = Math.max(longestWriteDelay, now - since);
      }
      if (windows.stream().noneMatch(suspended::contains)) {
        since = now;
      }
      suspended = windows;
    }

    @Override
    public long windowSectors() {
      return 1024 * RANGE;
    }

    @Override
    public boolean isWanted() {
      return false;
    }

    @Override
    public void close() {}
  }

  private Env env() {
    Env system = Env.system();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return now;
          }
        };
    return new Env(ticker, system.wallClock(), system.random(), Runnable::run, system.timer());
  }

  private static Optional<SectorRange> ahead(long from, long sectors) {
    return Optional.of(SectorRange.ofLength(from, Math.ceilDiv(sectors, RANGE) * RANGE));
  }

  @ParameterizedTest
  @CsvSource({
    // The milliseconds in the queue and per MiB, the minimum and maximum MiB/s, the range of the
    // expected MiB/s, and the longest delay of a write in milliseconds.
    "250, 25, 10, 0, 9.8, 10.2, 600",
    "250, 25, 200, 0, 22, 25, 700",
    "250, 25, 200, 2, 1.9, 2.1, 400",
    "600, 10, 10, 0, 9.8, 10.2, 1100",
    "50, 200, 200, 0, 4, 5, 1200"
  })
  void aCopyReachesItsMinimumIfTheDisksCan(
      long queue, long perMib, long min, long max, double low, double high, long delay)
      throws IOException {
    var limits = new SyncSpeed(min << 20, max << 20);
    var limiter = new SyncSpeedLimiter(env(), _ -> 0.1, () -> sleptNanos);
    var windows =
        new ResyncWindowAnnouncer.Clustered(
            new Peers(), BusyDiskSyncTest::ahead, limiter::minStepSectors, env());
    long position = 0;
    while (now < 200_000 * MILLI) {
      if (now < 10_000 * MILLI) {
        longestWriteDelay = 0; // The first windows are chosen without a measurement.
      }
      long start = position;
      List<SectorRange> batch =
          windows.enter(
              LongStream.range(0, limiter.parallelism())
                  .mapToObj(i -> SectorRange.ofLength(start + i * RANGE, RANGE))
                  .toList());
      now += (queue + perMib * batch.size()) * MILLI;
      position = batch.getLast().end();
      long pause =
          windows.prepareToPause(
              limiter.pauseNanosAfter((long) batch.size() << 20, limits), position);
      now += pause;
      sleptNanos += pause;
    }

    assertThat((double) position / RANGE / (now / 1e9)).isBetween(low, high);
    assertThat(longestWriteDelay).isLessThan(delay * MILLI);
  }
}

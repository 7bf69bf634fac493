package io.mirrorctl.core.array;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.internal.integrity.BackgroundChecksumUpdater;
import io.mirrorctl.core.block.SectorRange;
import java.io.Closeable;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/**
 * A final pass that recomputes out-of-date checksums before a node stops. On disk, a flag marks
 * each checksum page that contains out-of-date checksums. The flag covers the whole page, and only
 * this node knows which of the page's checksums are out of date. Without this pass, all checksums
 * in a flagged page would be lost when the node stops.
 *
 * <p>Threading: a single thread uses this class, after client I/O has stopped.
 */
final class ShutdownChecksumUpdater {
  private static final System.Logger LOG =
      System.getLogger(ShutdownChecksumUpdater.class.getName());

  /**
   * The time limit for computing checksums at shutdown. No new resync window is started after the
   * time limit. Checksum pages that are not finished in time stay marked as out of date.
   */
  private static final long TIME_LIMIT_NANOS = TimeUnit.SECONDS.toNanos(5);

  private static final int RANGES_PER_WINDOW = 16;

  private final BackgroundChecksumUpdater updater;
  private final Scrubbing scrubbing;
  private final ClusterPort cluster;
  private final Ticker ticker;

  ShutdownChecksumUpdater(
      BackgroundChecksumUpdater updater, Scrubbing scrubbing, ClusterPort cluster, Ticker ticker) {
    this.updater = updater;
    this.scrubbing = scrubbing;
    this.cluster = cluster;
    this.ticker = ticker;
  }

  /**
   * Computes as many checksums as the time limit allows. After a failure, the remaining checksum
   * pages simply stay marked as out of date.
   */
  void run() {
    if (updater.nextStaleRange(0).isEmpty() && !updater.hasNotes()) {
      return;
    }
    try (ClusterPort.Permit permit = cluster.beginRepair();
        Closeable _ = updater::endTurn;
        Closeable _ = () -> permit.announce(List.of())) {
      updater.beginTurn();
      computeChecksums(permit);
    } catch (IOException e) {
      LOG.log(
          System.Logger.Level.INFO, "some checksums will be computed later: {0}", e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private void computeChecksums(ClusterPort.Permit permit) throws IOException {
    long startNanos = ticker.read();
    List<SectorRange> batch = nextBatch(0, permit.windowSectors());
    while (!batch.isEmpty() && ticker.read() - startNanos < TIME_LIMIT_NANOS) {
      long end = batch.getLast().end();
      permit.announce(
          List.of(ClusterPort.Window.of(new SectorRange(batch.getFirst().start(), end))));
      for (SectorRange range : batch) {
        var _ = scrubbing.fill(range);
      }
      updater.checkpoint();
      batch = nextBatch(end, permit.windowSectors());
    }
  }

  private List<SectorRange> nextBatch(long from, long maxSpan) {
    List<SectorRange> batch = new ArrayList<>();
    Optional<SectorRange> next = updater.nextStaleRange(from);
    while (next.isPresent()
        && batch.size() < RANGES_PER_WINDOW
        && (batch.isEmpty() || next.get().end() - batch.getFirst().start() <= maxSpan)) {
      batch.add(scrubbing.next(next.get().start()).intersection(next.get()));
      next = updater.nextStaleRange(batch.getLast().end());
    }
    return batch;
  }
}

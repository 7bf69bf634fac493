package io.mirrorctl.node.daemon.sharing;

import com.google.common.base.Ticker;
import com.google.common.collect.Comparators;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.node.daemon.sharing.SharerRecord.Sharer;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;

/**
 * Measures for how long each sharer has not been renewed. A host that was paused together with its
 * node cannot notice that itself, because its clocks have stopped. Each node uses only its own
 * clock.
 *
 * <p>Threading: thread-safe.
 */
final class SilenceObserver {
  private static final Duration MAX_INTERVAL = Duration.ofSeconds(5);

  private final Ticker ticker;

  /** The time at which each sharer was first seen with its current renewal. */
  @GuardedBy("this")
  private final Map<Sharer, Long> firstSeen = new HashMap<>();

  SilenceObserver(Ticker ticker) {
    this.ticker = ticker;
  }

  /** Returns the interval at which a node renews a client from which it has heard. */
  static Duration renewalInterval(Duration ioTimeout) {
    return Comparators.min(MAX_INTERVAL, ioTimeout.dividedBy(12));
  }

  synchronized void observe(SharerRecord record) {
    firstSeen.keySet().retainAll(record.sharers());
    record.sharers().forEach(sharer -> firstSeen.putIfAbsent(sharer, ticker.read()));
  }

  /**
   * Returns whether a sharer has been silent for its timeout. The client's node may have heard from
   * it for one more interval after the last renewal.
   */
  synchronized boolean isSilent(Sharer sharer) {
    Long since = firstSeen.get(sharer);
    Duration limit = sharer.ioTimeout().plus(renewalInterval(sharer.ioTimeout()));
    return since != null && ticker.read() - since >= limit.toNanos();
  }
}

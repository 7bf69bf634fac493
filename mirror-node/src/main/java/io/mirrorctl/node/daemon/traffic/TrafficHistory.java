package io.mirrorctl.node.daemon.traffic;

import io.mirrorctl.node.daemon.ClusterTraffic;
import io.mirrorctl.node.daemon.IoRates;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;
import java.util.UUID;

/**
 * The recent samples of one node, with times on the clock of the node that keeps this history. Only
 * the first of several consecutive idle samples is kept, so the history of an idle node does not
 * change.
 *
 * <p>Threading: thread-safe.
 */
final class TrafficHistory {
  static final long LENGTH_MILLIS = Duration.ofMinutes(5).toMillis();

  /** The time for which a sample with requests is valid if no other sample follows it. */
  static final long VALID_MILLIS = 3 * ClusterTraffic.INTERVAL.toMillis();

  private final NavigableMap<Long, TrafficSample> samples = new TreeMap<>();

  /** The time of the newest received sample on the clock of its sender. */
  private long receivedMillis = Long.MIN_VALUE;

  /** Appends a sample, and drops those that are too old. */
  synchronized void add(TrafficSample sample) {
    if (!sample.rates().isEmpty() || isBusy()) {
      // Reports take different times to arrive, which must not reorder their samples.
      long millis =
          samples.isEmpty() ? sample.millis() : Math.max(sample.millis(), samples.lastKey() + 1);
      samples.put(millis, new TrafficSample(millis, sample.rates()));
    }
    samples.headMap(sample.millis() - LENGTH_MILLIS - VALID_MILLIS).clear();
  }

  /** Appends the new samples of a report that has just arrived. The clocks need not agree. */
  synchronized void receive(TrafficReport report, long nowMillis) {
    for (TrafficSample sample : report.samples()) {
      if (sample.millis() > receivedMillis) {
        receivedMillis = sample.millis();
        add(new TrafficSample(nowMillis - (report.millis() - sample.millis()), sample.rates()));
      }
    }
  }

  /** Returns the rates that were current at the given time. */
  synchronized Map<UUID, IoRates> at(long millis) {
    Map.Entry<Long, TrafficSample> latest = samples.floorEntry(millis);
    return latest == null || millis - latest.getKey() > VALID_MILLIS
        ? Map.of()
        : latest.getValue().rates();
  }

  /** Returns whether the node was busy, and has failed to supply the next sample. */
  synchronized boolean isOverdue(long nowMillis) {
    return isBusy() && nowMillis - samples.lastKey() > VALID_MILLIS;
  }

  /** Returns whether the history has no sample that is recent enough to be shown. */
  synchronized boolean hasExpired(long nowMillis) {
    return samples.tailMap(nowMillis - LENGTH_MILLIS - VALID_MILLIS).isEmpty();
  }

  /** Returns the samples, oldest first. */
  synchronized List<TrafficSample> samples() {
    return List.copyOf(samples.values());
  }

  private boolean isBusy() {
    return !samples.isEmpty() && !samples.lastEntry().getValue().rates().isEmpty();
  }
}

package io.mirrorctl.node.daemon.status;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.meter.LatencyHistogram;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalDouble;

/**
 * A tracker of the request rates and latencies of devices over the last few seconds. The first
 * query for a device returns no results, because a rate needs two samples.
 *
 * <p>Threading: one thread at a time.
 */
final class RequestRateTracker {
  private static final long WINDOW_MILLIS = 10_000;

  private final Env env;
  private final Map<MeteredDevice, Deque<Sample>> samples = new HashMap<>();

  private record Sample(
      long millis, MeteredDevice.Counts counts, Map<String, LatencyHistogram.Counts> latencies) {}

  /**
   * The statistics of one kind of request. The component names are JSON keys.
   *
   * @param request read, write or flush
   * @param medianSeconds the median latency
   * @param mostSeconds the 99th percentile of the latency
   */
  record Traffic(
      String request,
      double perSecond,
      double bytesPerSecond,
      OptionalDouble medianSeconds,
      OptionalDouble mostSeconds) {}

  RequestRateTracker(Env env) {
    this.env = env;
  }

  /**
   * Returns the device's recent traffic by kind of request, or an empty list if there is no data
   * yet.
   */
  List<Traffic> of(MeteredDevice device) {
    long now = env.millis();
    samples.values().removeIf(old -> now - old.getLast().millis() > WINDOW_MILLIS);
    Deque<Sample> history = samples.computeIfAbsent(device, _ -> new ArrayDeque<>());
    while (history.size() > 1 && now - history.getFirst().millis() > WINDOW_MILLIS) {
      history.removeFirst();
    }
    var sample = new Sample(now, device.counts(), device.latencies());
    history.addLast(sample);
    Sample first = history.getFirst();
    double seconds = (now - first.millis()) / 1000.0;
    if (seconds <= 0) {
      return List.of();
    }
    return List.of(
        traffic("read", first, sample, sample.counts().readBytes() - first.counts().readBytes()),
        traffic(
            "write", first, sample, sample.counts().writtenBytes() - first.counts().writtenBytes()),
        traffic("flush", first, sample, 0));
  }

  private static Traffic traffic(String request, Sample first, Sample last, long bytes) {
    double seconds = (last.millis() - first.millis()) / 1000.0;
    LatencyHistogram.Counts recent =
        last.latencies().get(request).since(first.latencies().get(request));
    return new Traffic(
        request,
        recent.requests() / seconds,
        bytes / seconds,
        recent.quantile(0.5),
        recent.quantile(0.99));
  }
}

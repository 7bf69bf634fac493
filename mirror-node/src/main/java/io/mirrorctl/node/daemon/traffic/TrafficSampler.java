package io.mirrorctl.node.daemon.traffic;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.node.daemon.IoRates;
import io.mirrorctl.node.daemon.meter.InFlightRequests;
import io.mirrorctl.node.daemon.meter.LatencyHistogram;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * Turns the counters that devices keep for the metrics into rates.
 *
 * <p>Threading: one thread at a time.
 */
final class TrafficSampler {
  private Map<MeteredDevice, Totals> previous = Map.of();
  private long previousMillis;

  private record Totals(MeteredDevice.Counts counts, long read, long write, long flush) {
    static final Totals ZERO = new Totals(new MeteredDevice.Counts(0, 0, 0, 0, 0, 0), 0, 0, 0);

    static Totals of(MeteredDevice device) {
      Map<String, LatencyHistogram.Counts> latencies = device.latencies();
      return new Totals(
          device.counts(),
          requireNonNull(latencies.get("read")).nanos(),
          requireNonNull(latencies.get("write")).nanos(),
          requireNonNull(latencies.get("flush")).nanos());
    }

    IoRates since(Totals earlier, float seconds, long inFlight) {
      return new IoRates(
          (counts.reads() - earlier.counts.reads()) / seconds,
          (counts.writes() - earlier.counts.writes()) / seconds,
          (counts.flushes() - earlier.counts.flushes()) / seconds,
          (counts.readBytes() - earlier.counts.readBytes()) / seconds,
          (counts.writtenBytes() - earlier.counts.writtenBytes()) / seconds,
          (read - earlier.read) / 1e9f / seconds,
          (write - earlier.write) / 1e9f / seconds,
          (flush - earlier.flush) / 1e9f / seconds,
          (float) inFlight);
    }
  }

  TrafficSampler(long nowMillis) {
    previousMillis = nowMillis;
  }

  /** Returns the time of the last sample, or of this sampler's creation. */
  long previousMillis() {
    return previousMillis;
  }

  /**
   * Returns the rates since the last sample. All requests of a device that the last sample lacked
   * count as new.
   *
   * @param devices each device, with the array or pool to which its requests are added, if any
   */
  TrafficSample sample(long nowMillis, Map<MeteredDevice, Optional<UUID>> devices) {
    float seconds = Math.max(1, nowMillis - previousMillis) / 1000f;
    Map<MeteredDevice, Totals> totals = new HashMap<>();
    Map<UUID, IoRates> busy = new HashMap<>();
    devices.forEach((device, owner) -> {
      Totals current = Totals.of(device);
      totals.put(device, current);
      long inFlight = device.inFlight().oldest().map(InFlightRequests.Summary::requests).orElse(0L);
      IoRates rates = current.since(previous.getOrDefault(device, Totals.ZERO), seconds, inFlight);
      if (owner.isPresent() && rates.hasRequests()) {
        busy.merge(owner.get(), rates, IoRates::plus);
      }
    });
    previous = totals;
    previousMillis = nowMillis;
    return new TrafficSample(nowMillis, busy);
  }
}

package io.mirrorctl.node.daemon.traffic;

import static java.util.Objects.requireNonNull;

import com.google.common.collect.Maps;
import io.mirrorctl.node.daemon.IoRates;
import io.mirrorctl.node.daemon.meter.InFlightRequests;
import io.mirrorctl.node.daemon.meter.LatencyHistogram;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import java.util.HashMap;
import java.util.List;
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

  /**
   * The devices of one array.
   *
   * @param syncing whether this node is copying or checking the array
   * @param members each member, with its pool if it is in one
   */
  record Source(
      UUID uuid,
      MeteredDevice clients,
      boolean syncing,
      Map<MeteredDevice, Optional<UUID>> members) {}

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
   * count as new. The members of an idle array are omitted, because the renewals of its ownership
   * records would otherwise keep every pool busy forever.
   */
  TrafficSample sample(long nowMillis, List<Source> arrays) {
    float seconds = Math.max(1, nowMillis - previousMillis) / 1000f;
    Map<MeteredDevice, Totals> totals = new HashMap<>();
    Map<UUID, IoRates> busy = new HashMap<>();
    for (Source array : arrays) {
      IoRates clients = measure(array.clients(), seconds, totals);
      busy.merge(array.uuid(), clients, IoRates::plus);
      array
          .members()
          .forEach((member, pool) -> {
            IoRates rates = measure(member, seconds, totals);
            if (pool.isPresent() && (clients.hasRequests() || array.syncing())) {
              busy.merge(pool.get(), rates, IoRates::plus);
            }
          });
    }
    previous = totals;
    previousMillis = nowMillis;
    return new TrafficSample(nowMillis, Maps.filterValues(busy, IoRates::hasRequests));
  }

  private IoRates measure(MeteredDevice device, float seconds, Map<MeteredDevice, Totals> totals) {
    Totals current = Totals.of(device);
    totals.put(device, current);
    long inFlight = device.inFlight().oldest().map(InFlightRequests.Summary::requests).orElse(0L);
    return current.since(previous.getOrDefault(device, Totals.ZERO), seconds, inFlight);
  }
}

package io.mirrorctl.node.daemon.traffic;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.google.common.collect.ImmutableMap;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * What a node publishes about its requests. The names of the components are the JSON keys.
 *
 * @param viewers the subscriptions to which the report responds, by the viewer's incarnation
 * @param millis the time of the report on the clock that its samples use
 * @param arrays the names of the node's running arrays
 * @param samples the newest samples, oldest first
 */
@JsonIgnoreProperties(ignoreUnknown = true)
record TrafficReport(
    Map<Long, Subscription> viewers,
    long millis,
    Map<UUID, String> arrays,
    List<TrafficSample> samples) {
  /** The report while there is no viewer. It distinguishes the node from one of release 0.6. */
  static final TrafficReport UNWATCHED = new TrafficReport(Map.of(), 0, Map.of(), List.of());

  static final int MAX_BYTES = 256 << 10;

  /**
   * A node's request for the reports of the others.
   *
   * @param since the time of the request on the viewer's monotonic clock, which identifies it
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Subscription(long since) {}

  TrafficReport {
    viewers = ImmutableMap.copyOf(viewers);
    arrays = ImmutableMap.copyOf(arrays);
    samples = List.copyOf(samples);
  }

  /** Returns this report without the oldest samples, if they make it too large. */
  TrafficReport shortened() {
    return samples.size() <= 1 || VersionedJsonCodec.encode(this).length() <= MAX_BYTES
        ? this
        : new TrafficReport(
                viewers, millis, arrays, samples.subList(samples.size() / 2, samples.size()))
            .shortened();
  }
}

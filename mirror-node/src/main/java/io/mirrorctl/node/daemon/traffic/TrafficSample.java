package io.mirrorctl.node.daemon.traffic;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.node.daemon.IoRates;
import java.util.Map;
import java.util.UUID;

/**
 * One measurement of one node.
 *
 * @param millis the end of the measurement on a node's monotonic clock
 * @param rates the rates of the arrays and pools that had requests, by UUID
 */
record TrafficSample(long millis, Map<UUID, IoRates> rates) {
  TrafficSample {
    rates = ImmutableMap.copyOf(rates);
  }
}

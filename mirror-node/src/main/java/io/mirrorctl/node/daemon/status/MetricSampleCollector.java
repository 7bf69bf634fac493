package io.mirrorctl.node.daemon.status;

import io.mirrorctl.node.daemon.meter.LatencyHistogram;
import io.prometheus.metrics.model.snapshots.ClassicHistogramBuckets;
import io.prometheus.metrics.model.snapshots.CounterSnapshot;
import io.prometheus.metrics.model.snapshots.CounterSnapshot.CounterDataPointSnapshot;
import io.prometheus.metrics.model.snapshots.Exemplars;
import io.prometheus.metrics.model.snapshots.GaugeSnapshot;
import io.prometheus.metrics.model.snapshots.GaugeSnapshot.GaugeDataPointSnapshot;
import io.prometheus.metrics.model.snapshots.HistogramSnapshot;
import io.prometheus.metrics.model.snapshots.HistogramSnapshot.HistogramDataPointSnapshot;
import io.prometheus.metrics.model.snapshots.Labels;
import io.prometheus.metrics.model.snapshots.MetricMetadata;
import io.prometheus.metrics.model.snapshots.MetricSnapshot;
import io.prometheus.metrics.model.snapshots.MetricSnapshots;
import java.util.LinkedHashMap;
import java.util.Map;

/** A collector that assembles metric samples into Prometheus snapshots. */
final class MetricSampleCollector {
  /**
   * The samples, keyed by metric and then by labels. An array that goes offline during collection
   * may produce two samples with the same labels. The map keeps the later one.
   */
  private final Map<Metric, Map<Labels, Double>> values = new LinkedHashMap<>();

  private final Map<Metric, Map<Labels, LatencyHistogram.Counts>> durations = new LinkedHashMap<>();

  /**
   * Adds a sample.
   *
   * @param labels the values of the metric's labels
   */
  void add(Metric metric, double value, String... labels) {
    values.computeIfAbsent(metric, _ -> new LinkedHashMap<>()).put(metric.labels(labels), value);
  }

  /** Adds an integer sample. The value is stored as a double, which is exact up to 2^53. */
  void add(Metric metric, long value, String... labels) {
    add(metric, (double) value, labels);
  }

  /** Adds a histogram sample. */
  void add(Metric metric, LatencyHistogram.Counts value, String... labels) {
    durations.computeIfAbsent(metric, _ -> new LinkedHashMap<>()).put(metric.labels(labels), value);
  }

  MetricSnapshots build() {
    MetricSnapshots.Builder builder = MetricSnapshots.builder();
    values.forEach((metric, samples) -> builder.metricSnapshot(snapshot(metric, samples)));
    durations.forEach((metric, samples) ->
        builder.metricSnapshot(
            new HistogramSnapshot(
                metadata(metric),
                samples.entrySet().stream()
                    .map(sample -> duration(sample.getValue(), sample.getKey()))
                    .toList())));
    return builder.build();
  }

  private static MetricSnapshot snapshot(Metric metric, Map<Labels, Double> samples) {
    return metric.type() == Metric.Type.COUNTER
        ? new CounterSnapshot(
            metadata(metric),
            samples.entrySet().stream()
                .map(s -> new CounterDataPointSnapshot(s.getValue(), s.getKey(), null, 0))
                .toList())
        : new GaugeSnapshot(
            metadata(metric),
            samples.entrySet().stream()
                .map(s -> new GaugeDataPointSnapshot(s.getValue(), s.getKey(), null))
                .toList());
  }

  private static MetricMetadata metadata(Metric metric) {
    return new MetricMetadata(metric.family(), metric.help());
  }

  private static HistogramDataPointSnapshot duration(LatencyHistogram.Counts value, Labels labels) {
    return new HistogramDataPointSnapshot(
        ClassicHistogramBuckets.of(LatencyHistogram.bounds(), value.counts().toArray()),
        value.nanos() / 1e9,
        labels,
        Exemplars.EMPTY,
        0);
  }
}

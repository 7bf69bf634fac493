package io.mirrorctl.node.daemon.status;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.meter.LatencyHistogram;
import io.prometheus.metrics.expositionformats.PrometheusTextFormatWriter;
import io.prometheus.metrics.model.snapshots.GaugeSnapshot;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import org.junit.jupiter.api.Test;

class MetricSampleCollectorTest {
  @Test
  void anArrayThatStopsDuringAScrapeIsReportedOnceInItsLastState() {
    var families = new MetricSampleCollector();
    families.add(Metric.ARRAY_STATE, 1, "m", "clean");
    families.add(Metric.ARRAY_STATE, 0, "m", "clean");

    var gauge = (GaugeSnapshot) families.build().get(0);

    assertThat(gauge.getDataPoints())
        .singleElement()
        .satisfies(sample -> assertThat(sample.getValue()).isZero());
  }

  @Test
  void latenciesAreExportedInPrometheusFormat() throws IOException {
    var latencies = new LatencyHistogram();
    latencies.add(10_000); // The upper bound of a bucket is inclusive.
    latencies.add(10_001);
    latencies.add(60_000_000_000L);
    var families = new MetricSampleCollector();
    families.add(Metric.ARRAY_REQUESTS.duration, latencies.counts(), "m", "read");
    var text = new ByteArrayOutputStream();

    PrometheusTextFormatWriter.create().write(text, families.build());

    assertThat(text.toString(UTF_8).lines())
        .contains(
            "# TYPE mirrorctl_array_request_duration_seconds histogram",
            "mirrorctl_array_request_duration_seconds_bucket{array=\"m\",request=\"read\",le=\"1.0E-5\"} 1",
            "mirrorctl_array_request_duration_seconds_bucket{array=\"m\",request=\"read\",le=\"2.0E-5\"} 2",
            "mirrorctl_array_request_duration_seconds_bucket{array=\"m\",request=\"read\",le=\"20.0\"} 2",
            "mirrorctl_array_request_duration_seconds_bucket{array=\"m\",request=\"read\",le=\"+Inf\"} 3",
            "mirrorctl_array_request_duration_seconds_count{array=\"m\",request=\"read\"} 3",
            "mirrorctl_array_request_duration_seconds_sum{array=\"m\",request=\"read\"} 60.000020001");
  }
}

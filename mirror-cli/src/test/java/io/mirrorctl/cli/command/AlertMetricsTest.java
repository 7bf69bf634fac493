package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Verifies that the alerts and the Grafana dashboard query only metrics that exist. */
class AlertMetricsTest {
  private static final Pattern NAME = Pattern.compile("mirrorctl_[a-z_]+");

  @ParameterizedTest
  @ValueSource(strings = {"prometheus/alerts.yml", "grafana/mirrorctl.json"})
  void everyMetricIsDocumented(String file) throws IOException {
    assertThat(NAME.matcher(Files.readString(Path.of("../packaging", file))).results())
        .extracting(found -> found.group().replaceFirst("_bucket$", ""))
        .hasSizeGreaterThan(10)
        .isSubsetOf(Http.documented("mirrorctl_"));
  }

  /** {@code LocksAndWhyCommandsTest} performs the same check against a running node. */
  @Test
  void aMetricThatANodeDoesNotExportIsReportedAsMissing() throws IOException {
    String metrics = "mirrorctl_array_state{array=\"m\",state=\"failed\"} 1.0\n";

    assertThat(MetricQueries.missing(metrics))
        .contains("mirrorctl_cluster_joined", "mirrorctl_array_state with state=\"halted\"")
        .doesNotContain("mirrorctl_array_state", "mirrorctl_array_state with state=\"failed\"");
  }
}

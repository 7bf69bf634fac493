package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.output.ReportFormat;
import io.mirrorctl.core.Manual;
import io.mirrorctl.node.daemon.ClusterTraffic;
import io.mirrorctl.node.daemon.ClusterTraffic.Device;
import io.mirrorctl.node.daemon.ClusterTraffic.MissingNode;
import io.mirrorctl.node.daemon.IoRates;
import java.time.Instant;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

class TrafficFormatterTest {
  private static final IoRates BUSY =
      new IoRates(400, 1200, 100, 400 * 8192, 1200 * 8192, 0.124f, 0.96f, 0.25f, 2);

  private static Device device(String name, IoRates rates) {
    return new Device(name, rates.hasRequests() ? List.of("h2") : List.of(), rates, List.of());
  }

  private static String text(ClusterTraffic traffic, int lines) {
    return ReportFormat.TEXT.render(
        List.of(TrafficFormatter.report(traffic, Instant.parse("2027-01-05T09:30:00Z"), lines)));
  }

  @Test
  void theManualShowsWhatTheCommandPrints() {
    var traffic =
        new ClusterTraffic(
            List.of(device("archive", IoRates.IDLE), device("db", BUSY)),
            List.of(
                device("h1:sdb", new IoRates(0, 1210, 100, 0, 1210 * 8192, 0, 0.85f, 0.23f, 1)),
                device(
                    "h2:sdb",
                    new IoRates(400, 1210, 100, 400 * 8192, 1210 * 8192, 0.1f, 0.5f, 0.2f, 1))),
            List.of(),
            true);

    assertThat(text(traffic, 24).strip())
        .isEqualTo(Manual.block("monitoring.md", "Written/s").strip());
  }

  @Test
  void anArrayDoesNotLookIdleWhileANodeIsMissingOrItsRequestsHang() {
    var traffic =
        new ClusterTraffic(
            List.of(
                device("unknown", IoRates.IDLE),
                device("hung", new IoRates(0, 0, 0, 0, 0, 0, 0, 0, 3))),
            List.of(),
            List.of(new MissingNode("h3", "no-response", "Node h3 does not respond.")),
            false);

    assertThat(text(traffic, 24))
        .contains("Node h3 does not respond.")
        .containsPattern("hung +waiting .*\nunknown( +\\?){7}\n");
  }

  @Test
  void aSmallScreenShowsTheBusiestRows() {
    List<Device> many =
        IntStream.range(0, 50)
            .mapToObj(i -> device("v" + i, i == 49 ? BUSY : IoRates.IDLE))
            .toList();
    var traffic = new ClusterTraffic(many, List.of(device("h1:p", BUSY)), List.of(), true);

    assertThat(text(traffic, 24)).hasLineCount(23).contains("v49 ", "h1:p ", "and 34 more");
    assertThat(text(traffic, Integer.MAX_VALUE)).contains("v48 ").doesNotContain("more");
  }
}
